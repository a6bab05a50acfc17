// Package archivetest makes the history of a federation with bonds on an in-process
// chain, for tests of what outsiders see. One secret stands for each threshold key:
// a verifier of a signature does not learn how many made it.
package archivetest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// Federation is a federation and the chain it is on.
type Federation struct {
	testing.TB
	Chain   *regtest.Chain
	Archive archive.Archive
	State   *epoch.State // the newest epoch
	key     *btcec.PrivateKey
	members map[[32]byte]*Person // by bond key
	miner   *btcec.PrivateKey
	purse   bitcoin.Coin
}

// Person is somebody with a seed.
type Person struct {
	*memberkey.Keys
	Card *membership.Card
}

// Bond is the person's x-only bond key.
func (p *Person) Bond() [32]byte {
	key := p.Keys.Bond.Public()
	return [32]byte(key[1:])
}

// Terms of the test federation: a life in tens of blocks.
func Terms() membership.Terms {
	return membership.Terms{
		Terms: epoch.Terms{Delay: 40, DepositDelay: 24, Depth: 3, MinBond: epoch.MinBond, EntryFee: 50_000,
			MaxFeeRate: bitcoin.PerVByte(50), Penalties: [3]uint16{500, 2_000, 10_000}},
		Num: 2, Den: 3, Final: 6, MinEpoch: 6, Refresh: 20, Window: 10, Round: 2, Keygen: 6, Bump: 3, Silent: 8,
		Joins: 2, Departs: 2, PotTarget: 100_000,
	}
}

// NewPerson derives somebody's keys from a seed of 32 bytes.
func NewPerson(t testing.TB, name string, seed []byte) *Person {
	t.Helper()
	keys, err := memberkey.Derive(seed, 0)
	if err != nil {
		t.Fatal(err)
	}
	card, err := membership.NewCard(keys, name, 1, nil, func() [32]byte { return digest("aux " + name) })
	if err != nil {
		t.Fatal(err)
	}
	return &Person{keys, card}
}

// Somebody is a person whose seed follows from its name.
func Somebody(t testing.TB, name string) *Person {
	seed := digest("seed of " + name)
	return NewPerson(t, name, seed[:])
}

// New founds a federation: its deposits, and epoch 0 deep enough to act.
func New(t testing.TB, founders ...*Person) *Federation {
	t.Helper()
	return NewWith(t, Terms(), founders...)
}

// NewWith is New with other terms.
func NewWith(t testing.TB, terms membership.Terms, founders ...*Person) *Federation {
	t.Helper()
	c, err := regtest.Open("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	f := &Federation{TB: t, Chain: c, members: make(map[[32]byte]*Person)}
	f.miner = f.secret("miner")
	f.fund()
	var cards []*membership.Card
	for _, p := range founders {
		cards = append(cards, p.Card)
		f.members[p.Bond()] = p
	}
	f.Archive.Charter, err = membership.NewBonded("pool", "regtest", cards, terms)
	f.must(err)
	f.found()
	return f
}

func (f *Federation) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func digest(name string) [32]byte { return sha256.Sum256([]byte(name)) }

func (f *Federation) secret(name string) *btcec.PrivateKey {
	seed := digest(name)
	key, _ := btcec.PrivKeyFromBytes(seed[:])
	return key
}

func plain(key *btcec.PrivateKey) [33]byte { return [33]byte(key.PubKey().SerializeCompressed()) }

// sign applies tweaks as BIP 445 does: an x-only one first makes the key even.
func (f *Federation) sign(key *btcec.PrivateKey, d bitcoin.Derived, msg [32]byte) [64]byte {
	f.Helper()
	k := key.Key
	for i := range d.Tweaks {
		if d.XOnly[i] && (&btcec.PrivateKey{Key: k}).PubKey().SerializeCompressed()[0] == 3 {
			k.Negate()
		}
		var tweak btcec.ModNScalar
		tweak.SetBytes(&d.Tweaks[i])
		k.Add(&tweak)
	}
	sig, err := schnorr.Sign(&btcec.PrivateKey{Key: k}, msg[:])
	f.must(err)
	return [64]byte(sig.Serialize())
}

func (f *Federation) minerKey() bitcoin.Derived {
	key, err := bitcoin.NewKey(bitcoin.Regtest, plain(f.miner), [32]byte{})
	f.must(err)
	d, err := key.Derive(bitcoin.Path{})
	f.must(err)
	return d
}

// Mine adds n blocks.
func (f *Federation) Mine(n int) {
	f.Helper()
	_, err := f.Chain.Mine(n, f.minerKey().Script)
	f.must(err)
}

// Tip is the height of the last block.
func (f *Federation) Tip() bitcoin.Height {
	tip, err := f.Chain.Tip(context.Background())
	f.must(err)
	return bitcoin.Height(tip.Height)
}

func (f *Federation) fund() {
	hashes, err := f.Chain.Mine(101, f.minerKey().Script)
	f.must(err)
	block, err := f.Chain.Block(context.Background(), hashes[0])
	f.must(err)
	coinbase := block.Transactions[0]
	f.purse = bitcoin.Coin{OutPoint: wire.OutPoint{Hash: coinbase.TxHash()}, Amount: bitcoin.Sat(coinbase.TxOut[0].Value)}
}

// Submit mines a transaction that the pool must take, and returns its block.
func (f *Federation) Submit(tx *wire.MsgTx) (*wire.MsgBlock, bitcoin.Height) {
	f.Helper()
	f.must(f.Chain.Submit(context.Background(), tx))
	hashes, err := f.Chain.Mine(1, f.minerKey().Script)
	f.must(err)
	block, err := f.Chain.Block(context.Background(), hashes[0])
	f.must(err)
	if !slices.ContainsFunc(block.Transactions, func(x *wire.MsgTx) bool { return x.TxHash() == tx.TxHash() }) {
		f.Fatal("it was not mined")
	}
	return block, f.Tip()
}

// Pay sends outputs of the miner's coin, and mines them.
func (f *Federation) Pay(outs ...*wire.TxOut) *wire.MsgTx {
	f.Helper()
	own := f.minerKey()
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: f.purse.OutPoint, Sequence: bitcoin.Sequence})
	rest := f.purse.Amount - 10_000
	for _, out := range outs {
		tx.AddTxOut(out)
		rest -= bitcoin.Sat(out.Value)
	}
	tx.AddTxOut(wire.NewTxOut(int64(rest), own.Script))
	spend := &bitcoin.Spend{Tx: tx, Inputs: []bitcoin.Input{{Coin: f.purse, Derived: own}}}
	hashes, err := spend.Sighashes()
	f.must(err)
	signed, err := spend.Finish([][64]byte{f.sign(f.miner, own, hashes[0])})
	f.must(err)
	f.Submit(signed)
	f.purse = bitcoin.Coin{OutPoint: wire.OutPoint{Hash: signed.TxHash(), Index: uint32(len(outs))}, Amount: rest}
	return signed
}

// Deposit pays what an applicant has to, to be admitted by an epoch.
func (f *Federation) Deposit(by *epoch.Epoch, bond [32]byte) wire.OutPoint {
	f.Helper()
	tx := f.Pay(wire.NewTxOut(int64(by.Terms.MinBond+by.Terms.EntryFee), by.Deposit(bond).Script))
	return wire.OutPoint{Hash: tx.TxHash()}
}

// member is a place in an epoch for a person.
func (f *Federation) member(p *Person, number uint32) epoch.Member {
	refund, err := bitcoin.NewKey(bitcoin.Regtest, plain(f.secret("home of "+p.Card.Name)), [32]byte{})
	f.must(err)
	home, err := refund.Derive(bitcoin.Path{})
	f.must(err)
	m := epoch.Member{Host: p.Card.Host, Peer: string(p.Card.NodeID()), Bond: p.Bond(), Refund: home.Script, Value: epoch.MinBond}
	if number > 0 {
		m.Host = plain(f.secret(fmt.Sprintf("host key %d of %s", number, p.Card.Name)))
	}
	return m
}

func (f *Federation) found() {
	f.key = f.secret("key 0")
	c := f.Archive.Charter
	d := epoch.Descriptor{Network: bitcoin.Regtest, Federation: c.ID(), Key: plain(f.key), Threshold: c.Threshold, Terms: c.Terms.Terms}
	for _, card := range c.Cards {
		d.Members = append(d.Members, f.member(f.members[card.Bond], 0))
	}
	d.Sort()
	next, err := epoch.New(d)
	f.must(err)
	msg := epoch.FoundingMessage(next.Hash())
	for _, m := range d.Members {
		sig, err := f.members[m.Bond].Host.Sign(msg[:], digest("aux"))
		f.must(err)
		f.Archive.Founders = append(f.Archive.Founders, sig)
	}
	var deposits []epoch.Deposit
	for _, m := range d.Members {
		deposits = append(deposits, epoch.Deposit{Bond: m.Bond, OutPoint: f.Deposit(next, m.Bond)})
	}
	f.Mine(int(d.Terms.Depth))
	f.enter(epoch.Proposal{Next: next, Deposits: deposits, FeeRate: bitcoin.PerVByte(2)}, f.key)
}

// enter signs a transition with the old key and mines it deep enough.
func (f *Federation) enter(p epoch.Proposal, key *btcec.PrivateKey, exits ...*epoch.ExitProof) {
	f.Helper()
	t, err := epoch.Build(f.State, p)
	f.must(err)
	hashes, err := t.Spend.Sighashes()
	f.must(err)
	sigs := make([][64]byte, len(hashes))
	for i, h := range hashes {
		sigs[i] = f.sign(f.key, t.Spend.Inputs[i].Derived, h)
	}
	tx, err := t.Spend.Finish(sigs)
	f.must(err)
	block, height := f.Submit(tx)
	f.Mine(int(p.Next.Terms.Depth) - 1)
	proof, err := epoch.NewProof(t, block, height, exits)
	f.must(err)
	f.Archive.Proofs = append(f.Archive.Proofs, proof)
	f.State, f.key = t.State(), key
}

// Next enters a new epoch with those who join; each change says who goes, and each member that
// exited has a proof.
func (f *Federation) Next(joins []*Person, changes []epoch.Change, exits ...*epoch.ExitProof) {
	f.Helper()
	number := f.State.Number + 1
	var members []epoch.Member
	var deposits []epoch.Deposit
	for _, m := range f.State.Members {
		if !slices.ContainsFunc(changes, func(c epoch.Change) bool { return c.Bond == m.Bond }) {
			m.Host = f.member(f.members[m.Bond], number).Host
			members = append(members, m)
		}
	}
	for _, p := range joins {
		f.members[p.Bond()] = p
		members = append(members, f.member(p, number))
		changes = append(changes, epoch.Change{Bond: p.Bond(), Kind: epoch.Joined, Evidence: digest("application")})
		deposits = append(deposits, epoch.Deposit{Bond: p.Bond(), OutPoint: f.Deposit(f.State.Epoch, p.Bond())})
	}
	f.Mine(int(f.State.Terms.Depth))
	key := f.secret(fmt.Sprintf("key %d", number))
	next, err := epoch.New(f.State.Successor(plain(key), f.Archive.Charter.Terms.Threshold(len(members)), members, changes))
	f.must(err)
	f.enter(epoch.Proposal{Next: next, Deposits: deposits, FeeRate: bitcoin.PerVByte(2)}, key, exits...)
}

// Exit takes a member's bond by script, which must be old enough, and proves it.
func (f *Federation) Exit(p *Person) *epoch.ExitProof {
	f.Helper()
	i := f.State.Member(p.Bond())
	x, err := f.State.Exit(i, f.State.Members[i].Refund, bitcoin.PerVByte(2))
	f.must(err)
	tx, err := x.Sign(&p.Keys.Bond, digest("aux"))
	f.must(err)
	block, height := f.Submit(tx)
	proof, err := epoch.NewExitProof(block, height, f.State.BondOutPoint(i))
	f.must(err)
	return proof
}
