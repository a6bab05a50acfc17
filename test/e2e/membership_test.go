package e2e

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/address/v2"
	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/test/kit"
	wild "github.com/frostfed/frostfed/test/stranger"
)

// wallet owns what the node mines and pays from one coin.
type wallet struct {
	t     *testing.T
	node  *kit.Bitcoin
	key   *btcec.PrivateKey
	coin  wire.OutPoint
	value int64
}

func newWallet(t *testing.T, node *kit.Bitcoin) *wallet {
	key, _ := btcec.PrivKeyFromBytes(bytes.Repeat([]byte{7}, 32))
	return &wallet{t: t, node: node, key: key}
}

func (w *wallet) address() string {
	a, err := address.NewAddressTaproot(schnorr.SerializePubKey(txscript.ComputeTaprootKeyNoScript(w.key.PubKey())), &chaincfg.RegressionNetParams)
	if err != nil {
		w.t.Fatal(err)
	}
	return a.EncodeAddress()
}

func (w *wallet) script() []byte {
	script, err := txscript.PayToTaprootScript(txscript.ComputeTaprootKeyNoScript(w.key.PubKey()))
	if err != nil {
		w.t.Fatal(err)
	}
	return script
}

// fund lets the first coin mature.
func (w *wallet) fund() {
	coinbase := w.node.Block(w.t, w.node.Mine(w.t, 101)[0]).Transactions[0]
	w.coin, w.value = wire.OutPoint{Hash: coinbase.TxHash()}, coinbase.TxOut[0].Value
}

// pay sends satoshis to an address.
func (w *wallet) pay(to string, sats int64) { w.payOften(to, sats, 1) }

// payOften sends them in a number of outputs of one transaction.
func (w *wallet) payOften(to string, sats int64, times int) {
	w.t.Helper()
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, to)
	if err != nil {
		w.t.Fatal(err)
	}
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&w.coin, nil, nil))
	for range times {
		tx.AddTxOut(wire.NewTxOut(sats, script))
	}
	tx.AddTxOut(wire.NewTxOut(w.value-int64(times)*(sats+100)-10_000, w.script()))
	prevouts := txscript.NewCannedPrevOutputFetcher(w.script(), w.value)
	sig, err := txscript.RawTxInTaprootSignature(tx, txscript.NewTxSigHashes(tx, prevouts), 0, w.value, w.script(), nil, txscript.SigHashDefault, w.key)
	if err != nil {
		w.t.Fatal(err)
	}
	tx.TxIn[0].Witness = wire.TxWitness{sig}
	var raw bytes.Buffer
	if err := tx.Serialize(&raw); err != nil {
		w.t.Fatal(err)
	}
	var txid string
	if err := w.node.Call(w.t.Context(), &txid, "sendrawtransaction", hex.EncodeToString(raw.Bytes())); err != nil {
		w.t.Fatalf("pay: %v", err)
	}
	w.coin, w.value = wire.OutPoint{Hash: tx.TxHash(), Index: uint32(times)}, tx.TxOut[times].Value
}

// club is a federation with bonds, a Bitcoin node, and a wallet.
type club struct {
	*testing.T
	node    *kit.Bitcoin
	wallet  *wallet
	members []*member
	dir     string
	id      string
	terms   []string // flags of charter new
	line    bool     // connections are between neighbours in members only, and carol's with strangers
	empty   bool     // blocks hold no transactions

	approve func(m *member, proposal string) output // nil: by a command
}

func newClub(t *testing.T) *club {
	t.Helper()
	dir := folder(t)
	c := &club{T: t, node: kit.NewBitcoin(t, filepath.Join(dir, "bitcoin")), dir: dir}
	c.node.Peer = kit.FreeAddress(t)
	c.wallet = newWallet(t, c.node)
	return c
}

// TestMembership is the life of a federation with bonds: a founding, a stranger that
// joins, a payout that it signs, a member that leaves, a liar that is expelled, and an
// exit when all daemons are off.
func TestMembership(t *testing.T) {
	c := newClub(t)
	play(t, []step{
		{"found", c.found},
		{"lock bonds", c.lockBonds},
		{"erin joins", func() { c.join(c.members[0], 0, 4) }},
		{"a payout of the new epoch", c.pay},
		{"bob leaves", c.leave},
		{"dave lies and is expelled", c.expel},
		{"bob comes back too late", c.comeBack},
		{"a stranger verifies", c.verify},
		{"all daemons off, alice exits", c.exit},
	})
}

func (c *club) newMember(name string) (m *member, card string) {
	m = &member{t: c.T, name: name, dir: filepath.Join(c.dir, name), phrase: filepath.Join(c.dir, name+".pass"), listen: kit.FreeAddress(c.T)}
	return m, m.init(c.node, "--bonds", "--refund", c.wallet.address())
}

func (c *club) found() {
	c.node.Start(c.T, c.wallet.address())
	c.wallet.fund()
	c.begin()
}

// begin makes the charter and starts its members.
func (c *club) begin() {
	var cards []string
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		m, card := c.newMember(name)
		c.members, cards = append(c.members, m), append(cards, card)
	}
	file := filepath.Join(c.dir, "charter.toml")
	var charter struct{ FederationID string }
	short := []string{"--min-epoch", "4", "--refresh", "60", "--deposit-delay", "60", "--exit-delay", "100"} // unless c.terms says otherwise
	c.members[0].ok(&charter, slices.Concat([]string{"charter", "new", "--name", "pool", "--bond", "100000", "-o", file}, short, c.terms, cards)...)
	c.id = charter.FederationID
	if c.line { // the others refuse all but their neighbours, so that carol needs no list
		for i, next := range [][]string{0: {"bob"}, 1: {"alice", "carol"}, 3: {"carol"}} {
			if next != nil {
				c.members[i].neighbours(next...)
			}
		}
	}
	for _, m := range c.members {
		var adopted struct{ FederationID string }
		m.ok(&adopted, "charter", "adopt", file)
		m.start()
	}
}

// mineUntil adds a block now and then until every running member says that it is so. A
// key may take a number of blocks, which here would be seconds: while one is made with an
// applicant there are none.
func (c *club) mineUntil(what string, holds func(*member, *v1.GetMembershipResponse) error) {
	c.Helper()
	tries := 0
	kit.Eventually(c.T, what, func(ctx context.Context) error {
		var first error
		making := false
		for _, m := range c.members {
			if m.process == nil {
				continue
			}
			if !m.process.Running() {
				c.Fatalf("%s has ended:\n%s", m.name, kit.Tail(m.process.Log, 15))
			}
			var v v1.GetMembershipResponse
			err := m.try(ctx, &v, "epoch")
			if err == nil {
				making = making || v.Waits == "the key of the next epoch"
				err = holds(m, &v)
			}
			if err != nil && first == nil {
				first = fmt.Errorf("%s: %w", m.name, err)
			}
		}
		if tries++; first != nil && !making && tries%2 == 0 {
			c.mine()
		}
		return first
	})
}

// mine adds a block.
func (c *club) mine() {
	c.Helper()
	if !c.empty {
		c.node.Mine(c.T, 1)
	} else if err := c.node.Call(c.Context(), new(any), "generateblock", c.wallet.address(), []string{}); err != nil {
		c.Fatal(err)
	}
}

func inEpoch(number uint32) func(*member, *v1.GetMembershipResponse) error {
	return func(_ *member, v *v1.GetMembershipResponse) error {
		if v.Epoch != number || !v.Acting || v.Founding != nil {
			return fmt.Errorf("epoch %d, acting %v, %s, waits for %q", v.Epoch, v.Acting, v.Stage, v.Waits)
		}
		return nil
	}
}

func (c *club) lockBonds() {
	paid := make(map[string]bool)
	c.mineUntil("epoch 0 acts", func(m *member, v *v1.GetMembershipResponse) error {
		if f := v.Founding; f != nil && f.DepositAddress != "" && !paid[m.name] {
			c.wallet.pay(f.DepositAddress, f.DepositAmount)
			paid[m.name] = true
		}
		return inEpoch(0)(m, v)
	})
	if len(paid) != len(c.members) {
		c.Errorf("%d deposits", len(paid))
	}
}

// seed is where a member listens.
func (m *member) seed() string {
	m.t.Helper()
	var s v1.GetStatusResponse
	m.ok(&s, "status")
	return s.ListenAddrs[0]
}

// join lets erin apply, through one member, to an epoch of n, of whom three approve by
// hand.
func (c *club) join(through *member, epoch, n int) {
	erin, _ := c.newMember("erin")
	apply := []string{"join", "--federation", c.id, "--seed", through.seed()}
	var joining struct {
		Epoch          uint32
		LockedSat      int64
		DepositAddress string
		DepositSat     int64
		Applied        bool
		Deposit        string
	}
	kit.Eventually(c.T, "the proof of the epoch is published", func(ctx context.Context) error { return erin.try(ctx, &joining, apply...) })
	if joining.Epoch != uint32(epoch) || joining.LockedSat != int64(n)*100_000 || joining.DepositSat != 150_000 || joining.Applied {
		c.Fatalf("joining: %+v", joining)
	}
	c.wallet.pay(joining.DepositAddress, joining.DepositSat)
	c.node.Mine(c.T, 1)
	erin.ok(&joining, apply...)
	if !joining.Applied || joining.Deposit == "" {
		c.Fatalf("joining: %+v", joining)
	}
	if c.line {
		erin.neighbours(through.name)
	}
	erin.start()
	c.members = append(c.members, erin)
	approved, approve := make(map[string]bool), c.approve
	if approve == nil {
		approve = func(m *member, proposal string) output { return m.run(c.Context(), "approve", proposal) }
	}
	c.mineUntil("erin is a member", func(m *member, v *v1.GetMembershipResponse) error {
		if len(approved) < 3 && m != erin && !approved[m.name] {
			for _, p := range v.Proposals {
				if p.Kind == "join" && p.Name == "erin" && p.Open {
					if out := approve(m, p.Id[:12]); out.code != exitOK {
						c.Fatalf("%s approves: %s", m.name, out.stderr)
					}
					approved[m.name] = true
				}
			}
		}
		return inEpoch(uint32(epoch+1))(m, v)
	})
	c.node.Mine(c.T, 1) // a proof needs two
	// A member that came with an epoch needs its proof, and those before, to exit alone.
	kit.Eventually(c.T, "erin has the proofs of all epochs", func(ctx context.Context) error {
		var kept struct{ Epochs []struct{ Number int } }
		var x struct{ Epoch uint32 }
		err := errors.Join(erin.try(ctx, &kept, "epochs"), erin.try(ctx, &x, "exit", "--fee-rate", "2"))
		if err == nil && (len(kept.Epochs) != epoch+2 || x.Epoch != uint32(epoch+1)) {
			err = fmt.Errorf("%+v, exit of epoch %d", kept, x.Epoch)
		}
		return err
	})
	var v v1.GetMembershipResponse
	erin.ok(&v, "epoch")
	if v.Role != "member" || v.N != int32(n+1) || v.T != int32(n) || len(v.Members) != n+1 {
		c.Errorf("erin: %v", &v)
	}
}

// pay needs four of five, erin among those that are asked. No coin came with the transition, so it has to be final.
func (c *club) pay() {
	c.node.Mine(c.T, 2)
	c.payout(c.members[4], 1, 1)
}

// payout has all that run add the list of a week, one of them by 'pay', which waits until it is
// signed. The coin for it is paid to the key of the epoch before.
func (c *club) payout(by *member, epoch, week int) {
	c.Helper()
	var a v1.NewAddressResponse
	c.node.Mine(c.T, 1) // nobody gets an address of an epoch that has only begun
	kit.Eventually(c.T, "an address", func(ctx context.Context) error {
		return by.try(ctx, &a, "address", "new", fmt.Sprintf("epoch-%d", epoch))
	})
	c.wallet.pay(a.Address, 50_000_000)
	c.node.Mine(c.T, 1)
	f := &federation{T: c.T}
	var list string
	for _, m := range c.members {
		if m.process != nil {
			list = f.payoutFile(m, week)
			m.ok(new(v1.AddPayoutListResponse), "payouts", "add", list)
		}
	}
	by.await("it can sign", func(s *v1.GetStatusResponse) bool { return s.Ready })
	kit.Eventually(c.T, "the coin is seen and the payout signed", func(ctx context.Context) error {
		var r v1.Request
		return by.try(ctx, &r, "pay", list, "--key", fmt.Sprintf("epoch-%d", epoch), "--wait")
	})
	c.node.Mine(c.T, 1)
}

func (c *club) leave() {
	bob := c.members[1]
	bob.ok(new(v1.LeaveResponse), "leave", "--yes")
	c.mineUntil("epoch 2 acts", inEpoch(2))
	var v v1.GetMembershipResponse
	bob.ok(&v, "epoch")
	if v.Role != "outsider" || v.N != 4 {
		c.Errorf("bob: %v", &v)
	}
}

// expel turns dave into a liar, pays until somebody holds the proof, and puts dave out by
// it. The others pay on.
func (c *club) expel() {
	alice, carol, dave := c.members[0], c.members[2], c.members[3]
	c.members[1].kill() // bob is no longer one of them
	dave.kill()
	dave.startLiar()
	dave.await("it is back", func(s *v1.GetStatusResponse) bool { return s.Ready })
	var proof *v1.Evidence
	for week := 10; proof == nil; week++ { // three of four are asked
		if week == 30 {
			c.Fatal("20 payouts, and dave was not caught")
		}
		c.payout(alice, 2, week)
		var held v1.ListEvidenceResponse
		alice.ok(&held, "evidence")
		for _, e := range held.Evidence {
			if e.Culprit.GetName() != "dave" || e.Kind != "sign_bad_partial" {
				c.Fatalf("evidence: %v", &held)
			}
			proof = e
		}
	}
	var before, after v1.GetMembershipResponse
	alice.ok(&before, "epoch")
	file := filepath.Join(c.dir, "dave.evidence")
	alice.ok(new(v1.ExportEvidenceResponse), "evidence", "export", proof.Id, "--out", file)
	carol.ok(new(v1.ExpelResponse), "expel", "--file", file)
	c.mineUntil("epoch 3 acts", inEpoch(3))
	dave.ok(&after, "epoch")
	if after.Role != "outsider" || after.N != 3 {
		c.Errorf("dave: %v", &after)
	}
	// A fault costs a fifth of the bond. Beside that only swept coins make the pot grow, up to its target and their share of the highest fee.
	var hash string
	if err := c.node.Call(c.Context(), &hash, "getblockhash", after.Since); err != nil {
		c.Fatal(err)
	}
	for _, tx := range c.node.Block(c.T, hash).Transactions {
		if tx.TxHash().String() != after.Txid {
			continue
		}
		if refund := tx.TxOut[1+after.N]; refund.Value != 80_000 {
			c.Errorf("dave got %d sat back", refund.Value)
		}
		swept := int64(len(tx.TxIn)) - 1 - int64(before.N)
		filled := 200_000 + swept*int64(bitcoin.InputFee(bitcoin.PerVByte(200)))
		if after.Pot != tx.TxOut[0].Value || after.Pot <= before.Pot || after.Pot > max(before.Pot+20_000, filled) {
			c.Errorf("the pot grew from %d to %d sat", before.Pot, after.Pot)
		}
	}
	dave.fails(exitError, "expel", "--file", file)
	dave.kill()
	c.payout(carol, 3, 30)
}

// comeBack starts bob, who left and has been off since. By now the others have forgotten how
// the last epoch that bob knows ended.
func (c *club) comeBack() {
	c.node.Mine(c.T, 4)
	bob := c.members[1]
	bob.start()
	kit.Eventually(c.T, "bob learns of epoch 3", func(ctx context.Context) error {
		var v v1.GetMembershipResponse
		err := bob.try(ctx, &v, "epoch")
		if d := v.Departure; err == nil && (v.Epoch != 3 || !v.Acting || v.Role != "outsider" || d.GetEpoch() != 2 ||
			d.GetReason() != "left" || d.GetRefund() != 100_000 || d.GetAddress() != c.wallet.address()) {
			err = fmt.Errorf("%v", &v)
		}
		return err
	})
	bob.kill()
	var x struct {
		What, To, TxID string
		Sat            int64
		Sent           bool
	}
	bob.ok(&x, "exit", "--send")
	if x.What != "refund" || x.Sat != 100_000 || x.To != c.wallet.address() || !x.Sent {
		c.Errorf("bob moves its refund: %+v", x)
	}
	c.node.Mine(c.T, 1)
	bob.fails(exitError, "exit")
}

// verify follows the epochs with nothing but a federation ID and somebody to ask: by the
// node's RPC, and as a light client that gets headers, filters and blocks from a peer.
func (c *club) verify() {
	stranger := &member{t: c.T, name: "stranger", dir: filepath.Join(c.dir, "stranger"), phrase: "none"}
	verify := []string{"verify", "--federation", c.id, "--seed", c.members[0].seed()}
	defer c.askNothing(c.members[0])()
	for _, flags := range [][]string{
		{"--chain-url", "http://" + c.node.Addr, "--chain-user", kit.RPCUser, "--chain-password-file", c.node.PasswordFile()},
		{"--chain-backend", "neutrino", "--chain-peer", c.node.Peer},
	} {
		var seen struct {
			Epoch     uint32
			LockedSat int64
			N         int
		}
		kit.Eventually(c.T, "the proof of epoch 3 is published", func(ctx context.Context) error {
			err := stranger.try(ctx, &seen, append(verify, flags...)...)
			if err == nil && seen.Epoch != 3 {
				err = fmt.Errorf("epoch %d", seen.Epoch)
			}
			return err
		})
		if seen.LockedSat != 300_000 || seen.N != 3 {
			c.Errorf("with %s a stranger sees %+v", flags[0], seen)
		}
	}
	if _, err := os.Stat(filepath.Join(stranger.dir, "neutrino")); err != nil {
		c.Error(err) // its headers
	}
	// Only the epochs tell whose key the file is about that convicts dave.
	convict := []string{"evidence", "verify", filepath.Join(c.dir, "dave.evidence"), "--charter", filepath.Join(c.dir, "charter.toml")}
	stranger.fails(exitNotReady, convict...)
	var guilty struct{ Culprit struct{ Name string } }
	stranger.ok(&guilty, append(convict, "--epochs", filepath.Join(c.members[0].dir, "epochs"), "--chain-url", "http://"+c.node.Addr,
		"--chain-user", kit.RPCUser, "--chain-password-file", c.node.PasswordFile())...)
	if guilty.Culprit.Name != "dave" {
		c.Errorf("guilty is %+v", guilty)
	}
	for _, what := range []string{"new", "list"} {
		if out := c.members[0].run(c.Context(), "address", what); out.code != exitOK || !strings.Contains(out.stderr, "good for payments up to block ") {
			c.Errorf("address %s does not say until when: %+v", what, out)
		}
	}
}

// askNothing has strangers at one address open all the questions that a member lets them, and ask
// nothing, until the function that it returns is called.
func (c *club) askNothing(m *member) (stop func()) {
	c.Helper()
	to, err := peer.AddrInfoFromString(m.seed())
	if err != nil {
		c.Fatal(err)
	}
	var all []*wild.Conn
	for range 10 {
		conn, err := wild.Dial(c.Context(), *to, wild.Options{From: netip.AddrFrom4([4]byte{127, 9, 0, 1})})
		if err != nil {
			c.Fatal(err)
		}
		all = append(all, conn)
		for range 4 {
			if _, err := conn.Open(c.Context(), protocol.ID(p2p.Prefix+string(p2p.InfoProtocol))); err != nil {
				c.Fatal(err)
			}
		}
	}
	return func() {
		for _, conn := range all {
			conn.Close()
		}
	}
}

func (c *club) exit() {
	alice := c.members[0]
	for _, m := range c.members {
		if m.process != nil {
			m.kill()
		}
	}
	if said := alice.fails(exitNotReady, "exit", "--send"); !bytes.Contains([]byte(said), []byte("is locked until block")) {
		c.Errorf("too early: %s", said)
	}
	var x struct {
		Epoch      uint32
		ExitFrom   int `json:"exitFromHeight"`
		TipHeight  int
		Open, Sent bool
		TxID       string
	}
	alice.ok(&x, "exit")
	if x.Epoch != 3 || x.Open {
		c.Fatalf("exit: %+v", x)
	}
	c.node.Mine(c.T, x.ExitFrom-1-x.TipHeight)
	alice.ok(&x, "exit", "--send")
	if !x.Open || !x.Sent {
		c.Errorf("exit: %+v", x)
	}
	if err := c.node.InMempool(c.Context(), x.TxID); err != nil {
		c.Error(err)
	}
	c.node.Mine(c.T, 1)
	alice.fails(exitError, "exit")
}
