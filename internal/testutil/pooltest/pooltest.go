// Package pooltest publishes a pool's files without running a federation. Ordinary keys stand in for the threshold
// keys, so tests can quickly create any statement and can forge files.
package pooltest

import (
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
	"github.com/frostfed/frostfed/protocols/membership"
)

// Terms specifies the lock times of the fallback payouts.
var Terms = pool.Terms{FallbackDelay: 200, FeeTierDelay: 10, IdleAfter: 1000}

// A Key is derived from its name.
type Key string

func (k Key) keys() *memberkey.Keys {
	seed := sha256.Sum256([]byte(k))
	return must.Get(memberkey.Derive(seed[:], 0))
}

// Public returns the x-only public key.
func (k Key) Public() [32]byte {
	public := k.keys().Host.Public()
	return [32]byte(public[1:])
}

// Script returns the Taproot script with this output key.
func (k Key) Script() []byte {
	public := k.Public()
	return append([]byte{0x51, 32}, public[:]...)
}

// Address returns the regtest address of the script.
func (k Key) Address() string { return must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, k.Script())) }

// Sign returns a BIP 340 signature.
func (k Key) Sign(message [32]byte) [64]byte {
	return must.Get(k.keys().Host.Sign(message[:], [32]byte{1}))
}

// Miner returns a regtest P2WPKH address derived from a name.
func Miner(name string) string {
	hash := sha256.Sum256([]byte(name))
	return must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0, 20}, hash[:20]...)))
}

// A Federation has three founders and publishes to a temporary directory. Tests may change its fields between calls.
type Federation struct {
	ID  pool.Hash
	Dir watchtower.Dir

	// MinCredit is the charter's minimum credit, which each statement repeats.
	MinCredit bitcoin.Sat

	// Key signs the statements and owns new UTXOs. Chain ends with it.
	Key   Key
	Chain pool.KeyChain

	// Height, Block, Time and TheftWarning are used for the next statement.
	Height       bitcoin.Height
	Block        chainhash.Hash
	Time         time.Time
	TheftWarning bool

	t     testing.TB
	count uint32 // number of UTXOs and statements so far
}

// New returns a federation that hasn't published anything yet.
func New(t testing.TB) *Federation {
	founders := []Key{"alice", "bob", "carol"}
	var cards []*membership.Card
	for _, k := range founders {
		random := func() [32]byte { return [32]byte{1} }
		addresses := []string{"/ip4/192.0.2.1/tcp/1"}
		card := must.Get(membership.NewCard(k.keys(), string(k), 1, addresses, random))
		if k == "bob" { // readers must skip both kinds of card
			card = must.Get(card.WithRefundAddress(k.keys(), "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", random))
		}
		cards = append(cards, card)
	}
	modules := []membership.ModuleSpec{{Name: "pool", Version: 1, Params: []byte("terms")}}
	charter := must.Get(membership.NewCharter("northpool", "regtest", cards, modules))

	f := &Federation{
		ID:     pool.Hash(charter.ID()),
		Dir:    watchtower.Dir(t.TempDir()),
		Key:    "pool",
		Height: 1234,
		Block:  chainhash.Hash{7},
		Time:   time.Now().Add(-3*time.Hour - time.Minute),
		t:      t,
	}

	f.Chain = pool.KeyChain{Charter: charter.Bytes(), First: f.Key.Public()}
	message := pool.KeyMessage(f.ID, 0, f.Chain.First)
	for _, k := range founders[:2] {
		identity := k.keys().Identity
		f.Chain.Endorsements = append(f.Chain.Endorsements, pool.Endorsement{
			Identity:  [32]byte(identity[32:]),
			Signature: [64]byte(ed25519.Sign(identity, message[:])),
		})
	}
	return f
}

// Rotate certifies a new key.
func (f *Federation) Rotate(next Key) {
	message := pool.KeyMessage(f.ID, uint32(len(f.Chain.Certificates)+1), next.Public())
	certificate := pool.Certificate{Key: next.Public(), Signature: f.Key.Sign(message)}
	f.Chain.Certificates = append(f.Chain.Certificates, certificate)
	f.Key = next
}

// UTXO returns a pool UTXO that isn't on any chain.
func (f *Federation) UTXO(owners map[string]bitcoin.Sat) pool.UTXO {
	var accounts []pool.Account
	for miner, amount := range owners {
		accounts = append(accounts, pool.Account{ID: pool.ParseAccount(bitcoin.Regtest, miner), Amount: amount})
	}
	f.count++
	table := pool.NewBalanceTable(accounts)
	outpoint := wire.OutPoint{Hash: sha256.Sum256(fmt.Append(nil, f.count)), Index: f.count}
	return pool.UTXO{OutPoint: outpoint, Value: table.Sum(), Script: f.Key.Script(), Balances: table}
}

// Add publishes the balance table and fallback payout for a UTXO in block 1000, and returns its entry.
func (f *Federation) Add(u pool.UTXO, state pool.State) pool.Entry {
	e := pool.Entry{OutPoint: u.OutPoint, Value: u.Value, Script: u.Script, Height: 1000, State: state}
	if state == pool.Undecided {
		return e
	}

	newFallback := pool.NewFallbackPayout
	if state == pool.Batch {
		newFallback = pool.NewBatchFallbackPayout
	}
	fallback, err := newFallback(u, Terms)
	if err == nil {
		e.Fallback = fallback.ID()
		var signatures [][64]byte
		for _, hash := range fallback.Sighashes() {
			signatures = append(signatures, f.Key.Sign(hash))
		}
		f.put(must.Get(fallback.Files(signatures))...)
	} else if !errors.Is(err, pool.ErrNoFallbackPayout) {
		f.t.Fatal(err)
	}

	var files []pool.File
	e.Index, files = pool.BalanceTableFiles(u.Balances, fallback)
	f.put(files...)
	return e
}

// Publish signs and publishes a statement.
func (f *Federation) Publish(entries ...pool.Entry) {
	f.count++
	s := &pool.Statement{
		Federation:   f.ID,
		Signer:       f.Key.Public(),
		Number:       uint64(f.count),
		Height:       f.Height,
		Block:        f.Block,
		Time:         f.Time.Unix(),
		MinCredit:    f.MinCredit,
		TheftWarning: f.TheftWarning,
		Entries: slices.SortedFunc(slices.Values(entries), func(a, b pool.Entry) int {
			return bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint)
		}),
	}
	s.Signature = f.Key.Sign(s.ID())

	f.put(f.Chain.File())
	f.put(s.Files()...)
}

func (f *Federation) put(files ...pool.File) {
	for _, file := range files {
		if err := f.Dir.Put(file); err != nil {
			f.t.Fatal(err)
		}
	}
}
