package signer

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

// appSecret and appPublic are the Bitcoin key "app", which is shared by every committee in a test.
var appSecret, appPublic = btcec.PrivKeyFromBytes([]byte("the secret of the key called app"))

var appChainCode = [32]byte{2}

// testKeys returns the keys initially in a node's log. The treasury key is "app" under another name, so only its kind
// keeps it from signing.
func testKeys() map[string]keys.Key {
	app := keys.Key{
		Name:      "app",
		Kind:      keys.Application,
		Public:    appPublic.SerializeCompressed(),
		ChainCode: appChainCode,
		Usable:    true,
	}
	treasury := app
	treasury.Name, treasury.Kind = "treasury/1", keys.Treasury
	return map[string]keys.Key{app.Name: app, treasury.Name: treasury}
}

// bitcoinShare returns a member's Shamir share of the key "app". Each committee has its own polynomial.
func bitcoinShare(committee module.Committee, self module.MemberID) sign.Key {
	share := sign.BitcoinShare{T: committee.Threshold(), ThreshPK: [33]byte(appPublic.SerializeCompressed())}
	for i, member := range committee.Members {
		var x, y, coefficient btcec.ModNScalar
		x.SetInt(uint32(i + 1))
		for degree := 1; degree < share.T; degree++ {
			hash := sha256.Sum256(fmt.Append(nil, committee.ID, degree))
			coefficient.SetBytes(&hash)
			y.Add(&coefficient).Mul(&x)
		}
		secret := btcec.PrivKeyFromScalar(y.Add(&appSecret.Key))
		share.PubShares = append(share.PubShares, [33]byte(secret.PubKey().SerializeCompressed()))
		if member == self {
			share.SecShare = secret.Serialize()
		}
	}
	return sign.Key{ID: sha256.Sum256(share.ThreshPK[:]), Participants: committee.Members, Share: share}
}

// addSuiteKey generates an RFC 9591 key among all nodes, names it after its suite, and returns its public key.
func (c *cluster) addSuiteKey(suite rfc9591.Suite) (public []byte) {
	committee := c.nodes[0].committee
	seed := func(use string, n *node) []byte { return fmt.Appendf(nil, "%-16s%16s", use, n.id) }
	var hostKeys, dealings [][]byte
	for _, n := range c.nodes {
		key := must.Get(chilldkg.HostPubkeyGen(seed("host", n)))
		hostKeys = append(hostKeys, key[:])
	}

	params := must.Get(rfc9591.NewParams(suite, must.Get(chilldkg.NewSessionParams(hostKeys, committee.Threshold()))))
	session := params.SessionID(committee.ID, 0)
	for _, n := range c.nodes {
		dealings = append(dealings, must.Get(params.Deal(seed("host", n), session, seed("random", n))))
	}

	opened := must.Get(dealtest.OpenAll(rfc9591.OpenDealing, params, session, dealings))
	round := must.Get(rfc9591.Combine(opened))
	record := slices.Clone(round.EqInput())
	for i, n := range c.nodes {
		signature := must.Get(round.Certify(seed("host", n), dealings[i], seed("aux", n)))
		record = append(record, signature[:]...)
	}

	for _, n := range c.nodes {
		out, _, err := rfc9591.Recover(seed("host", n), record)
		if err != nil {
			c.Fatal(err)
		}
		public = out.Key.PublicKey()
		share := sign.SuiteShare{Key: out.Key, Share: out.Share}
		err = n.machine.AddKey(sign.Key{ID: sha256.Sum256(public), Participants: committee.Members, Share: share})
		if err != nil {
			c.Fatal(err)
		}
		name := suite.String()
		n.keys[name] = keys.Key{Name: name, Kind: keys.Application, Suite: suite, Public: public, Usable: true}
	}
	return public
}
