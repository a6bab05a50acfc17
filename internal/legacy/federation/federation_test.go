//go:build legacy

package federation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/drivetest"
)

// network is what world and club have in common: members with a core each, and a network that loses nothing.
type network struct {
	*drivetest.World[*seat, Decision]
	slow   map[int]bool              // members whose processor is busy elsewhere: each job takes two minutes
	faulty map[protocols.NodeID]bool // members that may be blamed
	faults []protocols.Fault         // of those
}

func newNetwork(t testing.TB) *network {
	w := &network{World: drivetest.New[*seat, Decision](t, 0), slow: make(map[int]bool), faulty: make(map[protocols.NodeID]bool)}
	w.Now, w.Fault = 1, w.blame
	w.Delay = func(from, to int) protocols.Time {
		switch {
		case from != to:
			return 5
		case w.slow[to]:
			return 120_000
		}
		return 0
	}
	return w
}

func (w *network) blame(i int, f protocols.Fault) {
	if w.faulty[f.Culprit] {
		w.faults = append(w.faults, f)
	} else {
		w.Errorf("member %d blames an honest one: %s %s", i, f.Kind, f.Detail)
	}
}

func (w *network) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// world is a federation without terms, whose blocks tests make as they like.
type world struct {
	*network
	charter  *membership.Charter
	configs  []Config
	cores    []*Core // nil while down
	out      [][]Decision
	blocks   []*wire.MsgBlock
	sent     func(protocols.Envelope) // sees every frame; may be nil
	deliver  func(packet) bool        // takes a frame in the place of its receiver, if it returns true; may be nil
	linked   func(i, j int) bool      // whether two members are connected; nil: all are
	deposits int
	older    bool // a member was given an older disk: one may say so
}

type packet struct {
	from, to int
	env      protocols.Envelope
}

// seat is a member's core as the test world runs it: a frame begins with the name of its protocol.
type seat struct {
	*Core
	deliver func(from protocols.NodeID, env protocols.Envelope) bool // takes a frame in its place; may be nil
}

func frame(env protocols.Envelope) []byte {
	return slices.Concat([]byte(env.Protocol), []byte{0}, env.Body)
}

func (s *seat) Step(now protocols.Time, from protocols.NodeID, frame []byte) Effects {
	protocol, body, _ := bytes.Cut(frame, []byte{0})
	env := protocols.Envelope{To: s.cfg.Self, Protocol: protocols.Protocol(protocol), Body: body}
	if s.deliver != nil && s.deliver(from, env) {
		return Effects{}
	}
	return s.Core.Step(now, from, env.Protocol, body)
}

func newWorld(t testing.TB, n int, change func(i int, cfg *Config)) *world {
	t.Helper()
	return newWorldOn(t, n, nil, change)
}

// newWorldOn has connections only between members for which linked says so.
func newWorldOn(t testing.TB, n int, linked func(i, j int) bool, change func(i int, cfg *Config)) *world {
	t.Helper()
	w := &world{network: newNetwork(t), linked: linked}
	w.Restore, w.Send, w.Out = w.restore, w.send, w.decided
	keys := make(map[[33]byte]*memberkey.Keys)
	var cards []*membership.Card
	for i := range n {
		k := keysOf(t, byte(i), 0)
		card, err := membership.NewCard(k, fmt.Sprintf("member%d", i), 1, nil, func() [32]byte { return [32]byte{1} })
		w.must(err)
		keys[k.Host.Public()] = k
		cards = append(cards, card)
	}
	charter, err := membership.NewCharter("test", "regtest", 0, cards)
	w.must(err)
	w.charter = charter
	addresses := new(bitcoin.Cache)
	for i, card := range charter.Cards {
		var seed [32]byte
		seed[0] = byte(i)
		cfg := Config{Charter: charter, Self: card.NodeID(), HostKey: hostKey(keys[card.Host]), Policy: policy.DefaultConfig(),
			Rand: rand.NewChaCha8(seed), Gap: 3, Version: "test", Addresses: addresses}
		cfg.Policy.MinConfirmations = 1
		if change != nil {
			change(i, &cfg)
		}
		w.configs = append(w.configs, cfg)
		w.Join(cfg.Self)
	}
	w.cores, w.out = make([]*Core, n), make([][]Decision, n)
	w.blocks = []*wire.MsgBlock{{Header: wire.BlockHeader{Version: 1}}}
	for i := range n {
		w.start(i)
	}
	w.run()
	return w
}

// hostKey has one host key for all epochs.
func hostKey(keys *memberkey.Keys) func(uint32) (*memberkey.HostKey, error) {
	return func(uint32) (*memberkey.HostKey, error) { return &keys.Host, nil }
}

// host is the first host key of a member.
func (w *world) host(id protocols.NodeID) *memberkey.HostKey {
	w.Helper()
	i := slices.IndexFunc(w.configs, func(cfg Config) bool { return cfg.Self == id })
	key, err := w.configs[i].HostKey(0)
	w.must(err)
	return key
}

func (w *world) restore(i int, _ []protocols.Record) (*seat, Effects) {
	core, e, err := Restore(w.Now, w.configs[i], w.Nodes[i].Disk.Records()) // in the order of a store
	w.must(err)
	w.cores[i] = core
	return &seat{core, func(from protocols.NodeID, env protocols.Envelope) bool {
		return w.deliver != nil && w.deliver(packet{w.Index(from), i, env})
	}}, e
}

// start starts or restarts a member from its disk.
func (w *world) start(i int) {
	w.Helper()
	w.Start(i)
	w.Run(0) // jobs that compute shares
	core := w.cores[i]
	w.settle(i, core.ChainReady(w.Now, true))
	w.follow(i)
	for j, other := range w.cores {
		if j != i && other != nil && w.neighbours(i, j) {
			w.settle(i, core.PeerUp(w.Now, w.configs[j].Self))
			w.settle(j, other.PeerUp(w.Now, w.configs[i].Self))
		}
	}
}

func (w *world) neighbours(i, j int) bool { return w.linked == nil || w.linked(i, j) }

// follow brings a member to the tip.
func (w *world) follow(i int) {
	w.Helper()
	next := 0
	if tip, ok := w.cores[i].ledger.Tip(); ok {
		next = int(tip.Height) + 1
	}
	for h := next; h < len(w.blocks); h++ {
		w.connect(i, h)
	}
}

// release ends the jobs of a slow member.
func (w *world) release(i int) {
	w.Helper()
	delete(w.slow, i)
	w.Run(120_000)
	w.run()
}

func (w *world) kill(i int) {
	w.Stop(i)
	w.cores[i] = nil
	for j, other := range w.cores {
		if other != nil && w.neighbours(i, j) {
			w.settle(j, other.PeerDown(w.Now, w.configs[i].Self))
		}
	}
}

// settle does a driver's duty.
func (w *world) settle(i int, e Effects) { w.Do(i, e) }

func (w *world) send(i, to int, env protocols.Envelope) {
	if w.sent != nil {
		w.sent(env)
	}
	if !w.neighbours(i, to) {
		w.Errorf("member %d sends to %d without a connection", i, to)
	}
	w.Carry(i, to, frame(env))
}

func (w *world) decided(i int, d Decision) {
	w.out[i] = append(w.out[i], d)
	switch d := d.(type) {
	case Rescan:
		w.follow(i)
	case LogOlder:
		if !w.older {
			w.Errorf("member %d takes its disk for an older one: %+v", i, d)
		}
	case LogBroken:
		w.Errorf("member %d: %v", i, d.Err)
	}
}

// run lets time pass until nobody says anything for ten seconds.
func (w *world) run() {
	w.Helper()
	w.Calm(10_000)
}

// step delivers what is on its way, or lets time pass if nothing is.
func (w *world) step() (moved bool) {
	w.Helper()
	w.Run(0) // what follows from commands
	if len(w.Queue) == 0 {
		w.Until(250, func() bool { return len(w.Queue) > 0 })
		return false
	}
	w.Run(5)
	return true
}

func (w *world) do(i int, f func(core *Core) (Effects, error)) {
	w.Helper()
	e, err := f(w.cores[i])
	w.must(err)
	w.settle(i, e)
	w.run()
}

func (w *world) connect(i, height int) {
	w.Helper()
	e, err := w.cores[i].BlockConnected(w.Now, bitcoin.Height(height), w.blocks[height])
	w.must(err)
	w.settle(i, e)
}

// mine adds a block with a coinbase that pays script (nil: nobody) and txs.
func (w *world) mine(script []byte, amount int64, txs ...*wire.MsgTx) {
	w.Helper()
	w.addBlock(script, amount, txs...)
	w.run()
}

func (w *world) addBlock(script []byte, amount int64, txs ...*wire.MsgTx) {
	w.Helper()
	w.addReward([]*wire.TxOut{wire.NewTxOut(amount, script)}, txs...)
}

// addReward adds a block whose coinbase has those outputs.
func (w *world) addReward(outputs []*wire.TxOut, txs ...*wire.MsgTx) {
	w.Helper()
	height := len(w.blocks)
	coinbase := wire.NewMsgTx(2)
	coinbase.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Index: 0xffffffff}, SignatureScript: binary.BigEndian.AppendUint32(nil, uint32(height))})
	coinbase.TxOut = outputs
	block := &wire.MsgBlock{Header: wire.BlockHeader{Version: 1, PrevBlock: w.blocks[height-1].BlockHash(), Nonce: uint32(height)}}
	block.Transactions = append([]*wire.MsgTx{coinbase}, txs...)
	block.Header.MerkleRoot = coinbase.TxHash()
	w.blocks = append(w.blocks, block)
	for i, core := range w.cores {
		if core != nil {
			w.connect(i, height)
		}
	}
}

func (w *world) unmine() {
	w.Helper()
	w.unmineQuietly()
	w.run()
}

// unmineQuietly takes a block back before members say anything about it.
func (w *world) unmineQuietly() {
	w.Helper()
	height := len(w.blocks) - 1
	for i, core := range w.cores {
		if core == nil {
			continue
		}
		e, err := core.BlockDisconnected(w.Now, bitcoin.Height(height), w.blocks[height].BlockHash())
		w.must(err)
		w.settle(i, e)
	}
	w.blocks = w.blocks[:height]
}

func (w *world) newKey(label string) {
	w.Helper()
	w.do(0, func(core *Core) (Effects, error) {
		_, e, err := core.NewKey(w.Now, label)
		return e, err
	})
}

// address takes the next address of a key from a member.
func (w *world) address(i int, label string) bitcoin.Derived {
	w.Helper()
	for range 2 { // the log may have to give it first
		d, e, err := w.cores[i].NewAddress(w.Now, label, "")
		w.settle(i, e)
		w.run()
		if err == nil {
			return d
		}
		if !errors.Is(err, ErrAddressSoon) {
			w.Fatal(err)
		}
	}
	w.Fatal("the log gives no addresses")
	return bitcoin.Derived{}
}

// deposit makes a payment of a stranger to a script.
func (w *world) deposit(script []byte, amount int64) *wire.MsgTx {
	w.deposits++
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: chainhash.Hash{byte(w.deposits), byte(w.deposits >> 8), 1}}})
	tx.AddTxOut(wire.NewTxOut(amount, script))
	return tx
}

// fund pays an ordinary coin to an address of the key.
func (w *world) fund(label string, amount int64) {
	w.Helper()
	w.mine(nil, 0, w.deposit(w.address(0, label).Script, amount))
}

func payouts(t testing.TB, reference string, count int, sats bitcoin.Sat) bitcoin.PayoutList {
	t.Helper()
	var payees []bitcoin.Payee
	for i := range count {
		script := append([]byte{0x00, 0x14}, bytes.Repeat([]byte{byte(i + 1)}, 20)...)
		payees = append(payees, bitcoin.Payee{Script: script, Amount: sats + bitcoin.Sat(i)})
	}
	list, err := bitcoin.NewPayoutList(bitcoin.Regtest, reference, payees)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// addList has the operators of some members consent to a list, all at the same time, and returns
// the request that shows its payment.
func (w *world) addList(list bitcoin.PayoutList, members ...int) (id RequestID) {
	w.Helper()
	for _, i := range members {
		var e Effects
		var err error
		if id, e, err = w.cores[i].AddPayoutList(w.Now, list, PayoutOptions{}); err != nil {
			w.Fatal(err)
		}
		w.settle(i, e)
	}
	w.run()
	return id
}

// mineSigned adds a block with the signed transactions of a member, parents first.
func (w *world) mineSigned(i int) {
	w.Helper()
	var txs []*wire.MsgTx
	for _, e := range w.cores[i].eras {
		if e.log == nil {
			continue
		}
		for _, a := range slices.Backward(e.log.state.Live()) { // of two for one debt the newer, which pays more
			if p := e.log.payments[a.TxID]; p != nil && p.signed != nil && e.log.confirmedAt(a) == 0 && !slices.ContainsFunc(txs, func(tx *wire.MsgTx) bool {
				return slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool { return slices.Contains(a.Inputs, in.PreviousOutPoint) })
			}) {
				txs = append(txs, p.signed)
			}
		}
	}
	slices.Reverse(txs)
	w.mine(nil, 0, txs...)
}

func (w *world) state(i int, id RequestID) State {
	w.Helper()
	v, err := w.cores[i].Request(id.String())
	w.must(err)
	return v.State
}

func (w *world) wantState(id RequestID, want State) {
	w.Helper()
	for i, core := range w.cores {
		if core != nil && w.state(i, id) != want {
			v, _ := core.Request(id.String())
			w.Fatalf("member %d: request is %s, want %s; verdicts %v", i, v.State, want, v.Verdicts)
		}
	}
}

var all = []int{0, 1, 2, 3, 4}

func TestKeyPayoutConfirmation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("main")
	for i, core := range w.cores {
		keys := core.Keys()
		if len(keys) != 1 || keys[0].Phase != "complete" || keys[0].Acks != 5 || keys[0].Xpub != w.cores[0].Keys()[0].Xpub {
			t.Fatalf("member %d: keys %+v", i, keys)
		}
	}
	w.fund("main", 1_000_000)
	id := w.addList(payouts(t, "week 1", 20, 10_000), all...)
	w.wantState(id, StateSigned)
	w.mineSigned(4)
	w.wantState(id, StateConfirmed)
	for _, m := range w.cores[0].Members() {
		if int(m.Height) != len(w.blocks)-1 {
			t.Errorf("%s is said to be at block %d", m.Name, m.Height)
		}
	}
	log := w.cores[0].Status().Log
	for i, core := range w.cores {
		if got := core.Keys()[0]; got.Balance == 0 || got.Pending != 0 {
			t.Errorf("member %d: balance %v, pending %v", i, got.Balance, got.Pending)
		}
		if core.Status().Log != log || log.Position == 0 {
			t.Errorf("member %d is at %+v of the log, others at %+v", i, core.Status().Log, log)
		}
	}
}

func TestOneMemberDownAndBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("main")
	w.fund("main", 1_000_000)
	first, second := payouts(t, "week 1", 3, 10_000), payouts(t, "week 2", 3, 10_000)
	w.kill(3)
	id := w.addList(first, 0, 1, 2, 4)
	w.wantState(id, StateSigned)
	w.mineSigned(0)
	w.wantState(id, StateConfirmed)
	w.start(3)
	w.run()
	if got := w.state(3, id); got != StateConfirmed {
		t.Fatalf("the member that came back: %s", got)
	}
	w.kill(1) // now it is needed
	w.wantState(w.addList(second, 0, 2, 3, 4), StateSigned)
}

func TestReorg(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("main")
	w.fund("main", 1_000_000)
	id := w.addList(payouts(t, "week 1", 3, 10_000), all...)
	w.mineSigned(0)
	w.wantState(id, StateConfirmed)
	for i := range w.out {
		w.out[i] = nil
	}
	w.unmine()
	w.wantState(id, StateSigned)
	for i, decisions := range w.out {
		if !slices.ContainsFunc(decisions, func(d Decision) bool { s, ok := d.(Submit); return ok && s.Request == id }) {
			t.Errorf("member %d does not send the transaction again", i)
		}
	}
	w.mineSigned(0)
	w.wantState(id, StateConfirmed)
}

func TestEveryRestartKeepsEverything(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	restart := func() {
		for i := range w.cores {
			w.kill(i)
		}
		for i := range w.cores {
			w.start(i)
		}
		w.run()
	}
	w.newKey("main")
	restart()
	w.fund("main", 1_000_000)
	restart()
	id := w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2, 3)
	restart()
	w.wantState(id, StateSigned)
	w.mineSigned(0)
	restart()
	w.wantState(id, StateConfirmed)
	w.bury(101)
	restart()
	w.wantState(id, StateConfirmed)
	if lists := w.cores[3].PayoutLists(); len(lists) != 1 || lists[0].TxID == (chainhash.Hash{}) || lists[0].Height != 2 || lists[0].Title.Reference != "week 1" {
		t.Errorf("lists %+v", lists)
	}
	if before := w.cores[0].Keys()[0]; before.Issued != 1 {
		t.Errorf("issued %d addresses", before.Issued)
	}
}

func TestMessageNeedsACommand(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, func(_ int, cfg *Config) { cfg.Policy.External = []string{"judge"} })
	w.newKey("main")
	var id RequestID
	w.do(0, func(core *Core) (Effects, error) {
		var e Effects
		var err error
		id, e, err = core.SignMessage(w.Now, "main", []byte("hello"), false)
		return e, err
	})
	for i, core := range w.cores {
		for _, d := range w.out[i] {
			if ask, ok := d.(AskExternal); ok {
				w.settle(i, core.ExternalVerdict(w.Now, ask.Request, policy.Verdict{Allow: i != 3, Rule: policy.Allowed}))
			}
		}
	}
	w.run()
	for i := range 3 {
		if got := w.state(i, id); got != StateSigned {
			t.Errorf("member %d: %s", i, got)
		}
	}
}

// More ceremonies than key generation runs at once are worked off in turn.
func TestManyKeysAtOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	const keys = 7
	for i := range keys {
		_, e, err := w.cores[i%4].NewKey(w.Now, fmt.Sprintf("key%d", i))
		w.must(err)
		w.settle(i%4, e)
	}
	w.run()
	for i, core := range w.cores {
		active := 0
		for _, k := range core.Keys() {
			if k.ID != (KeyID{}) {
				active++
			}
		}
		if active != keys {
			t.Errorf("member %d has %d of %d keys", i, active, keys)
		}
	}
}
