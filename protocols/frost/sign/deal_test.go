package sign

import (
	"encoding/binary"
	"fmt"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// dealBitcoin shares a random key with a trusted dealer. Of the n members, only the participants get shares.
func dealBitcoin(seed uint64, t, n int, participants []int) []Key {
	var s [32]byte
	binary.BigEndian.PutUint64(s[:], ^seed)
	rng := rand.NewChaCha8(s)
	order := btcec.S256().N
	poly := make([]*big.Int, t)
	for i := range poly {
		var b [32]byte
		rng.Read(b[:])
		poly[i] = new(big.Int).Mod(new(big.Int).SetBytes(b[:]), order)
	}

	at := func(x int) []byte {
		y := new(big.Int)
		for i := len(poly) - 1; i >= 0; i-- {
			y.Mod(y.Add(y.Mul(y, big.NewInt(int64(x))), poly[i]), order)
		}
		return y.FillBytes(make([]byte, 32))
	}
	public := func(secret []byte) [33]byte {
		_, pub := btcec.PrivKeyFromBytes(secret)
		return [33]byte(pub.SerializeCompressed())
	}

	k := Key{ID: [32]byte{7}}
	share := BitcoinShare{T: t, ThreshPK: public(at(0))}
	for place, member := range participants {
		k.Participants = append(k.Participants, name(member))
		share.PubShares = append(share.PubShares, public(at(place+1)))
	}

	keys := make([]Key, n)
	for place, member := range participants {
		share.SecShare = at(place + 1)
		keys[member] = k
		keys[member].Share = share
	}
	return keys
}

var generated = make(map[string][]Key)

// dealSuite runs a key generation in a suite of RFC 9591, and caches the result for all tests.
func dealSuite(tb testing.TB, suite rfc9591.Suite, t, n int) []Key {
	tb.Helper()
	id := fmt.Sprint(suite, t, n)
	if generated[id] != nil {
		return generated[id]
	}

	seed := func(what string, i int) []byte { return fmt.Appendf(nil, "%-28s%04d", what, i) }
	var pubs, dealings [][]byte
	for i := range n {
		pub := must.Get(chilldkg.HostPubkeyGen(seed("host", i)))
		pubs = append(pubs, pub[:])
	}

	hosts := must.Get(chilldkg.NewSessionParams(pubs, t))
	params := must.Get(rfc9591.NewParams(suite, hosts))
	session := params.SessionID([32]byte{1}, 0)
	for i := range n {
		d := must.Get(params.Deal(seed("host", i), session, seed("random", i)))
		dealings = append(dealings, d)
	}

	opened := must.Get(dealtest.OpenAll(rfc9591.OpenDealing, params, session, dealings))
	round := must.Get(rfc9591.Combine(opened))
	data := round.EqInput()
	k := Key{ID: [32]byte{9}}
	for i := range n {
		sig := must.Get(round.Certify(seed("host", i), dealings[i], seed("aux", i)))
		data = append(data, sig[:]...)
		k.Participants = append(k.Participants, name(i))
	}

	keys := make([]Key, n)
	for i := range n {
		out, _, err := rfc9591.Recover(seed("host", i), data)
		must.Do(tb, err)
		keys[i] = k
		keys[i].Share = SuiteShare{out.Key, out.Share}
	}
	generated[id] = keys
	return keys
}

func publicKey(k Key) []byte {
	if share, ok := k.Share.(BitcoinShare); ok {
		return share.ThreshPK[:]
	}
	return k.Share.(SuiteShare).Key.PublicKey()
}

// valid verifies a signature independently of the machine, with btcec or with the verifier of the suite.
func valid(k Key, it Item, sig []byte) bool {
	if share, ok := k.Share.(SuiteShare); ok {
		return rfc9591.Verify(share.Key.Suite(), share.Key.PublicKey(), it.Message, sig)
	}
	pub, err := btcec.ParsePubKey(publicKey(k))
	if err != nil {
		return false
	}
	if len(it.Tweaks) > 0 { // these tests only use the BIP 86 tweak
		pub = txscript.ComputeTaprootKeyNoScript(pub)
	}
	s, err := schnorr.ParseSignature(sig)
	return err == nil && s.Verify(it.Message, pub)
}

// makeItems returns k items. For a Bitcoin key, every second item uses the BIP 86 output key.
func makeItems(keys []Key, rng *rand.ChaCha8, k int) []Item {
	out := make([]Item, k)
	for i := range out {
		out[i].Message = make([]byte, 32)
		rng.Read(out[i].Message)
		for _, key := range keys {
			if share, ok := key.Share.(BitcoinShare); ok && i%2 == 1 {
				tweak := chainhash.TaggedHash(chainhash.TagTapTweak, share.ThreshPK[1:])
				out[i].Tweaks = [][32]byte{*tweak}
				out[i].XOnly = []bool{true}
				break
			}
		}
	}
	return out
}
