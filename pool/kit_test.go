package pool

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// rounds returns a loop's iteration count: long at the long level, and short otherwise.
func rounds(short, long int) int {
	if level.AtLeast(level.Long) {
		return long
	}
	return short
}

var testTerms = Terms{FallbackDelay: 200, FeeTierDelay: 10, IdleAfter: 1000}

// miner returns the account of miner i. Miners cycle through P2WPKH, P2WSH, P2PKH and P2SH.
func miner(i int) AccountID {
	h := sha256.Sum256(fmt.Append(nil, "miner", i))
	return ScriptAccount([][]byte{
		slices.Concat([]byte{0, 20}, h[:20]),
		slices.Concat([]byte{0, 32}, h[:]),
		slices.Concat([]byte{0x76, 0xa9, 20}, h[:20], []byte{0x88, 0xac}),
		slices.Concat([]byte{0xa9, 20}, h[:20], []byte{0x87}),
	}[i%4])
}

func address(id AccountID) string { return id.Text(bitcoin.Regtest) }

// tiny is a P2WSH account that sorts after all P2WPKH accounts. Tests give it less than the smallest payable amount,
// 495 sat.
var tiny = miner(1_000_001)

// tableOf returns the table in which miner i, for i below n, owns amount(i).
func tableOf(n int, amount func(i int) bitcoin.Sat) BalanceTable {
	accounts := make([]Account, n)
	for i := range accounts {
		accounts[i] = Account{ID: miner(i), Amount: amount(i), Credited: 1}
	}
	return NewBalanceTable(accounts)
}

func each(amount bitcoin.Sat) func(int) bitcoin.Sat { return func(int) bitcoin.Sat { return amount } }

// randomTable returns up to n accounts with balances from one satoshi up.
func randomTable(random *rand.Rand, n int) BalanceTable {
	accounts := make([]Account, 1+random.IntN(n))
	scale := 9 + random.IntN(18)
	for i := range accounts {
		id := miner(random.IntN(2 * n))
		amount := 1 + bitcoin.Sat(random.Int64N(2<<random.IntN(scale)))
		accounts[i] = Account{ID: id, Amount: amount, Credited: 1}
	}
	return NewBalanceTable(accounts)
}

// A testKey stands in for a threshold key.
type testKey struct{ keys *memberkey.Keys }

func newKey(name string) testKey {
	seed := sha256.Sum256([]byte(name))
	return testKey{must.Get(memberkey.Derive(seed[:], 0))}
}

var poolKey = newKey("pool")

func (k testKey) public() [32]byte {
	public := k.keys.Host.Public()
	return [32]byte(public[1:])
}

func (k testKey) script() []byte {
	public := k.public()
	return append([]byte{0x51, 32}, public[:]...)
}

func (k testKey) sign(message [32]byte) [64]byte {
	return must.Get(k.keys.Host.Sign(message[:], [32]byte{1}))
}

func (k testKey) signFallback(fallback *FallbackPayout) []File {
	var signatures [][64]byte
	for _, hash := range fallback.Sighashes() {
		signatures = append(signatures, k.sign(hash))
	}
	return must.Get(fallback.Files(signatures))
}

func utxoOf(number int, table BalanceTable) UTXO {
	outpoint := wire.OutPoint{Hash: sha256.Sum256(fmt.Append(nil, "utxo", number)), Index: uint32(number)}
	return UTXO{OutPoint: outpoint, Value: table.Sum(), Script: poolKey.script(), Balances: table}
}

// A dir is an in-memory Store and Mirror.
type dir map[string][]byte

func (f dir) Fetch(name string, limit int) ([]byte, error) {
	data, ok := f[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	if len(data) > limit {
		return nil, errors.New("too large")
	}
	return data, nil
}

func (f dir) Has(name string) (bool, error) { return f[name] != nil, nil }

func (f dir) Put(file File) error {
	f[file.Name] = bytes.Clone(file.Data)
	return nil
}

func (f dir) Remove(name string) error {
	for other := range f {
		if other == name || strings.HasPrefix(other, name+"/") {
			delete(f, other)
		}
	}
	return nil
}

func (f dir) write(files ...File) {
	for _, file := range files {
		f[file.Name] = file.Data
	}
}

// A federation publishes files as the members of a pool do. It has four founders.
type federation struct {
	id       Hash
	founders []testKey
	key      testKey
	chain    KeyChain
	number   uint64
	files    dir
}

var testFounders, testCharter = func() ([]testKey, *membership.Charter) {
	var founders []testKey
	var cards []*membership.Card
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		key := newKey(name)
		founders = append(founders, key)
		cards = append(cards, must.Get(membership.NewCard(key.keys, name, 1, []string{"/ip4/192.0.2.1/tcp/1"},
			func() [32]byte { return [32]byte{1} })))
	}
	modules := []membership.ModuleSpec{{Name: "pool", Version: 1, Params: []byte("terms")}}
	return founders, must.Get(membership.NewCharter("pool", "regtest", cards, modules))
}()

func newFederation() *federation {
	f := &federation{id: Hash(testCharter.ID()), founders: testFounders, key: poolKey, files: dir{}}
	f.chain = KeyChain{Charter: testCharter.Bytes(), First: poolKey.public()}
	for _, founder := range f.founders[:3] {
		f.chain.Endorsements = append(f.chain.Endorsements, f.endorse(founder, poolKey))
	}
	return f
}

func (f *federation) endorse(founder, key testKey) Endorsement {
	message := KeyMessage(f.id, 0, key.public())
	identity := founder.keys.Identity
	return Endorsement{[32]byte(identity[32:]), [64]byte(ed25519.Sign(identity, message[:]))}
}

// rotate certifies a new key.
func (f *federation) rotate(next testKey) {
	message := KeyMessage(f.id, uint32(len(f.chain.Certificates)+1), next.public())
	f.chain.Certificates = append(slices.Clip(f.chain.Certificates), Certificate{next.public(), f.key.sign(message)})
	f.key = next
}

// add publishes the table and the fallback payout of a UTXO that was confirmed at a height, and returns its entry.
func (f *federation) add(t testing.TB, u UTXO, state State, height bitcoin.Height) Entry {
	t.Helper()
	e := Entry{OutPoint: u.OutPoint, Value: u.Value, Script: u.Script, Height: height, State: state}
	if state == Undecided {
		return e
	}
	newFallback := NewFallbackPayout
	if state == Batch {
		newFallback = NewBatchFallbackPayout
	}
	fallback, err := newFallback(u, testTerms)
	if err == nil {
		e.Fallback = fallback.ID()
		f.files.write(poolKey.signFallback(fallback)...)
	} else if !errors.Is(err, ErrNoFallbackPayout) {
		t.Fatal(err)
	}
	var files []File
	e.Index, files = BalanceTableFiles(u.Balances, fallback)
	f.files.write(files...)
	return e
}

// state publishes a statement.
func (f *federation) state(height bitcoin.Height, entries ...Entry) *Statement {
	f.number++
	s := &Statement{Federation: f.id, Signer: f.key.public(), Number: f.number, Height: height, Time: 1_700_000_000}
	s.Entries = slices.SortedFunc(slices.Values(entries), func(a, b Entry) int {
		return bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint)
	})
	s.Signature = f.key.sign(s.ID())
	f.files.write(f.chain.File())
	f.files.write(s.Files()...)
	return s
}

// A ledger is a Node backed by a chain's UTXO set.
type ledger struct {
	tip     bitcoin.Height
	outputs map[wire.OutPoint]*wire.TxOut
	heights map[wire.OutPoint]bitcoin.Height
	lookups int
}

// newLedger returns a chain whose newest block holds the UTXOs.
func newLedger(tip bitcoin.Height, utxos ...UTXO) *ledger {
	l := &ledger{tip: tip, outputs: map[wire.OutPoint]*wire.TxOut{}, heights: map[wire.OutPoint]bitcoin.Height{}}
	for _, u := range utxos {
		l.outputs[u.OutPoint] = u.txOut()
		l.heights[u.OutPoint] = tip
	}
	return l
}

func (l *ledger) Output(at wire.OutPoint) (*Unspent, error) {
	l.lookups++
	out := l.outputs[at]
	if out == nil {
		return nil, nil
	}
	confirmations := uint32(l.tip-l.heights[at]) + 1
	return &Unspent{Value: bitcoin.Sat(out.Value), Script: out.PkScript, Confirmations: confirmations}, nil
}

// mine adds a block with signed transactions of a fallback payout, after checking their scripts and locks.
func (l *ledger) mine(t *testing.T, txs ...*wire.MsgTx) {
	t.Helper()
	l.tip++
	for _, tx := range txs {
		in := tx.TxIn[0]
		if l.outputs[in.PreviousOutPoint] == nil || uint32(l.tip-l.heights[in.PreviousOutPoint]) < in.Sequence {
			t.Fatalf("block %d can't include %v: its input is missing or locked", l.tip, tx.TxHash())
		}
		if err := bitcoin.Verify(tx, []*wire.TxOut{l.outputs[in.PreviousOutPoint]}); err != nil {
			t.Fatalf("block %d can't include %v: %v", l.tip, tx.TxHash(), err)
		}
		delete(l.outputs, in.PreviousOutPoint)
		txid := tx.TxHash()
		for i, out := range tx.TxOut {
			at := wire.OutPoint{Hash: txid, Index: uint32(i)}
			l.outputs[at], l.heights[at] = out, l.tip
		}
	}
}

// balances returns what each script holds.
func (l *ledger) balances() BalanceTable {
	var accounts []Account
	for _, out := range l.outputs {
		accounts = append(accounts, Account{ID: ScriptAccount(out.PkScript), Amount: bitcoin.Sat(out.Value)})
	}
	return NewBalanceTable(accounts)
}
