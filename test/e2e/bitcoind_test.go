package e2e

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/test/kit"
)

// TestMembershipOnPrunedNode founds a federation on a node that has deleted all blocks but the last
// few hundred. Later the node also deletes the founding, and what a member missed: it gets those
// blocks from a peer again.
func TestMembershipOnPrunedNode(t *testing.T) {
	dir := folder(t)
	full := kit.NewBitcoind(t)
	full.Peer = kit.FreeAddress(t)
	c := &club{T: t, node: kit.NewBitcoind(t, "-prune=1", "-fastprune", "-connect="+full.Peer), dir: dir}
	c.wallet = newWallet(t, c.node)
	c.terms = []string{"--refresh", "1500", "--exit-delay", "2000", "--silent", "1000"}
	var peer *kit.Process
	play(t, []step{
		{"2000 old blocks", func() {
			peer = full.Start(t, c.wallet.address())
			c.call(full, "setmocktime", time.Now().AddDate(-1, 0, 0).Unix())
			coinbase := full.Block(t, full.Mine(t, 2000)[0]).Transactions[0]
			c.wallet.coin, c.wallet.value = wire.OutPoint{Hash: coinbase.TxHash()}, coinbase.TxOut[0].Value
			c.call(full, "setmocktime", 0)
			c.node.Start(t, c.wallet.address())
			c.node.InStep(t, full)
			peer.Terminate(t) // the founders need no older blocks
			c.node.Mine(t, 1)
			c.prune(1000)
		}},
		{"found", c.begin},
		{"lock bonds", func() {
			c.lockBonds()
			for _, m := range c.members {
				if log := kit.Tail(m.process.Log, 1000); bytes.Contains(log, []byte("the node has deleted block")) {
					t.Errorf("%s looked for an old block:\n%s", m.name, log)
				}
			}
		}},
		{"the node deletes the founding while bob is away", func() {
			c.members[1].kill()
			full.Start(t, c.wallet.address())
			c.wallet.payOften(c.wallet.address(), 330, 1500) // a block as large as a file of them: the next is in another
			for range 3 {
				c.node.Mine(t, 110)
				c.node.InStep(t, full) // it is sent none that is deeper than 288
			}
			var v v1.GetMembershipResponse
			c.members[0].ok(&v, "epoch")
			c.prune(int(v.Since))
		}},
		{"alice could exit", func() {
			var x struct {
				What  string
				Epoch int
			}
			c.members[0].ok(&x, "exit", "--fee-rate", "2")
			if x.What != "bond" || x.Epoch != 0 {
				t.Errorf("exit: %+v", x)
			}
		}},
		{"bob returns", func() {
			c.members[1].start()
			c.mineUntil("all are in step", inEpoch(0))
		}},
		{"erin joins", func() { c.join(c.members[0], 0, 4) }},
		{"a payout of the new epoch", c.pay},
	})
}

// TestAnotherChain has erin's node leave the others' chain, as Bitcoin Knots did in August 2026. Her status says so and what to do,
// and the others pay. With another node she is one of them again.
func TestAnotherChain(t *testing.T) {
	const split = 110
	f := newFederation(t)
	f.node.Peer = kit.FreeAddress(t)
	other := kit.NewSplitBitcoind(t, split, "-connect="+f.node.Peer)
	play(t, []step{
		{"found", f.found},
		{"start", f.start},
		{"generate a key", f.generateKey},
		{"fund", f.fund},
		{"erin has another node", func() {
			other.Start(t, f.address)
			other.InStep(t, f.node)
			f.erin.kill()
			f.erin.start("--chain-url", "http://"+other.Addr)
			f.erin.await("it can sign", func(s *v1.GetStatusResponse) bool { return s.Ready })
			f.mine(split - 1 - 103)
			other.InStep(t, f.node)
		}},
		{"it leaves", func() {
			other.Mine(t, 3)
			f.erin.await("it says why it is not ready", func(s *v1.GetStatusResponse) bool {
				return slices.ContainsFunc(s.Unready, func(u *v1.Unready) bool {
					return u.Check == "chain" && strings.Contains(u.Reason, "split off Bitcoin") && strings.Contains(u.Action, "run Bitcoin Core")
				})
			})
		}},
		{"the others pay", func() {
			erin := f.erin.process
			f.erin.process = nil // it sees none of their blocks
			f.pay(f.alice, 1)
			f.erin.process = erin
		}},
		{"erin has the first node again", func() {
			f.erin.kill()
			f.returns(f.erin, 1)
			f.pay(f.erin, 2)
		}},
	})
}

// call asks a node for something without a result.
func (c *club) call(node *kit.Bitcoin, method string, args ...any) {
	c.Helper()
	if err := node.Call(c.Context(), new(any), method, args...); err != nil {
		c.Fatal(err)
	}
}

// prune has the node delete what it can, which must be blocks up to a height at least.
func (c *club) prune(least int) {
	c.Helper()
	var tip, deleted int
	if err := errors.Join(c.node.Call(c.Context(), &tip, "getblockcount"), c.node.Call(c.Context(), &deleted, "pruneblockchain", tip)); err != nil {
		c.Fatal(err)
	}
	if deleted < least {
		c.Fatalf("the node deleted blocks up to %d, not %d", deleted, least)
	}
}

// TestHostileTransition changes members while strangers and the one that leaves do what they can
// against it: a hundred coins that cost more than they are worth, a refund spent early, blocks without the
// transition, and a block reward to an address of the epoch that is over.
func TestHostileTransition(t *testing.T) {
	dir := folder(t)
	c := &club{T: t, node: kit.NewBitcoind(t), dir: dir}
	c.wallet = newWallet(t, c.node)
	c.terms = []string{"--min-epoch", "110", "--refresh", "300", "--exit-delay", "400", "--silent", "300"} // so that a reward matures in time
	alice, bob := c.member(0), c.member(1)
	var old v1.NewAddressResponse // of epoch 0
	play(t, []step{
		{"found", c.found},
		{"lock bonds", c.lockBonds},
		{"dust", func() {
			alice().ok(&old, "address", "new", "epoch-0")
			c.wallet.payOften(old.Address, 330, 100)
			c.wallet.pay(old.Address, 1_000_000)
			c.node.Mine(t, 110)
		}},
		{"bob leaves, and blocks stay empty", func() {
			bob().ok(new(v1.LeaveResponse), "leave", "--yes")
			c.empty = true
			first := c.awaitTransition("")
			c.refuseChild(bob(), first)
			c.awaitTransition(first.TxID()) // with a higher fee
			c.empty = false
			c.mineUntil("epoch 1 acts", inEpoch(1))
		}},
		{"epoch 1 pays in the next block, and once after a reorganisation", func() {
			var v v1.GetMembershipResponse
			alice().ok(&v, "epoch")
			var added v1.AddPayoutListResponse
			rows := "reference,at once\naddress,sats\n" + c.wallet.address() + ",100000\n"
			staying := []*member{alice(), c.members[2], c.members[3]}
			for _, m := range staying {
				m.ok(&added, "payouts", "add", m.file("at-once.csv", rows))
			}
			var r v1.Request
			kit.Eventually(t, "the node has the payment", func(ctx context.Context) error {
				if err := alice().try(ctx, &r, "request", added.List.RequestId, "--wait"); err != nil {
					return err
				}
				return c.node.InMempool(ctx, r.Txid)
			})
			paid := func(r *v1.Request) bool { return r.State == v1.RequestState_REQUEST_STATE_CONFIRMED }
			c.node.Mine(t, 1)
			for _, m := range staying {
				m.awaitRequest(r.Id, "it is paid", paid)
			}
			var hash string
			if err := c.node.Call(t.Context(), &hash, "getblockhash", v.Since); err != nil {
				t.Fatal(err)
			}
			if err := c.node.Invalidate(t.Context(), hash); err != nil {
				t.Fatal(err)
			}
			c.node.Mine(t, 3) // members follow the chain with more work
			c.mineUntil("it is paid again", func(m *member, _ *v1.GetMembershipResponse) error {
				var now v1.Request
				if m == bob() {
					return nil
				}
				if err := m.try(t.Context(), &now, "request", r.Id); err != nil {
					return err
				}
				if !paid(&now) || now.Txid != r.Txid {
					return fmt.Errorf("%v by %s, not by %s", now.State, now.Txid, r.Txid)
				}
				return nil
			})
			c.mineUntil("epoch 1 acts", inEpoch(1))
		}},
		{"no dust was taken", func() {
			var v v1.GetMembershipResponse
			alice().ok(&v, "epoch")
			var hash string
			if err := c.node.Call(t.Context(), &hash, "getblockhash", v.Since); err != nil {
				t.Fatal(err)
			}
			if tx := findTx(c.node.Block(t, hash), v.Txid); tx == nil || len(tx.TxIn) != 1+4+1 { // thread, bonds, the one coin of value
				t.Errorf("the transition: %v", tx)
			}
			bob().kill()
			bob().ok(new(any), "exit", "--send")
		}},
		{"a block reward comes late", func() {
			var hashes []string
			if err := c.node.Call(t.Context(), &hashes, "generatetoaddress", 1, old.Address); err != nil {
				t.Fatal(err)
			}
			reward := c.node.Block(t, hashes[0]).Transactions[0].TxOut[0].Value
			c.wallet.payOften(old.Address, 330, 50)
			c.node.Mine(t, 100)
			c.mineUntil("the reward is the next epoch's", func(m *member, _ *v1.GetMembershipResponse) error {
				var list v1.ListCoinsResponse
				if err := m.try(t.Context(), &list, "coins", "--key", "epoch-1"); err != nil {
					return err
				}
				for _, coin := range list.Coins { // dust that pays for itself now may have come with it
					if !coin.Coinbase && coin.Amount > reward-10_000 {
						return nil
					}
				}
				return fmt.Errorf("a reward of %d sat is not among %v", reward, &list)
			})
		}},
		{"a coin comes too late", func() {
			c.node.Mine(t, 20) // then the old shares are gone
			c.wallet.pay(old.Address, 50_000)
			c.mineUntil("members say what is lost", func(_ *member, v *v1.GetMembershipResponse) error {
				if len(v.Lost) != 1 || v.Lost[0].Amount != 50_000 || v.Lost[0].Epoch != 0 {
					return fmt.Errorf("lost: %v", v.Lost)
				}
				return nil
			})
		}},
	})
}

// member returns a member that is there later.
func (c *club) member(i int) func() *member { return func() *member { return c.members[i] } }

// awaitTransition waits until the node has a transaction, other than the one given, that would end
// the epoch.
func (c *club) awaitTransition(other string) (tx *wire.MsgTx) {
	c.Helper()
	c.mineUntil("a transition waits for a block", func(_ *member, v *v1.GetMembershipResponse) error {
		var spent []struct{ SpendingTxID string }
		thread := []map[string]any{{"txid": v.Txid, "vout": 0}}
		err := c.node.Call(c.Context(), &spent, "gettxspendingprevout", thread)
		if err != nil {
			return err
		}
		if spent[0].SpendingTxID == "" || spent[0].SpendingTxID == other {
			return fmt.Errorf("the node has %q", spent[0].SpendingTxID)
		}
		var text string
		if err := c.node.Call(c.Context(), &text, "getrawtransaction", spent[0].SpendingTxID); err != nil {
			return err
		}
		tx = new(wire.MsgTx)
		return tx.Deserialize(hex.NewDecoder(strings.NewReader(text)))
	})
	return tx
}

// refuseChild tries to spend a leaver's refund before a block holds it: a large child with a low fee
// would make every higher fee of the transition too dear.
func (c *club) refuseChild(leaver *member, transition *wire.MsgTx) {
	c.Helper()
	phrase, err := os.ReadFile(leaver.phrase)
	if err != nil {
		c.Fatal(err)
	}
	keys, err := node.Dir(leaver.dir).OpenKeys([]byte(strings.TrimSpace(string(phrase))))
	if err != nil {
		c.Fatal(err)
	}
	public := keys.Bond.Public()
	refund := epoch.Refund(bitcoin.Regtest, [32]byte(public[1:]))
	for i, out := range transition.TxOut {
		if string(out.PkScript) != string(refund.Script) {
			continue
		}
		x, err := epoch.NewExit(refund, wire.OutPoint{Hash: transition.TxHash(), Index: uint32(i)}, bitcoin.Sat(out.Value), c.wallet.script(), bitcoin.PerVByte(1))
		if err != nil {
			c.Fatal(err)
		}
		child, err := x.Sign(&keys.Bond, [32]byte{})
		if err != nil {
			c.Fatal(err)
		}
		var raw strings.Builder
		if err := child.Serialize(hex.NewEncoder(&raw)); err != nil {
			c.Fatal(err)
		}
		if err := c.node.Call(c.Context(), new(any), "sendrawtransaction", raw.String()); err == nil || !strings.Contains(err.Error(), "non-BIP68-final") {
			c.Errorf("a refund is spent at once: %v", err)
		}
		return
	}
	c.Fatalf("%s has no refund in %v", leaver.name, transition)
}
