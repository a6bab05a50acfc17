package chainstate

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	owner        = "treasury"
	testGapLimit = 5
)

// fakeKeys stands in for the keys module.
type fakeKeys struct {
	live []keys.Key
	made byte
}

func (k *fakeKeys) Keys() []keys.Key { return k.live }

// add creates a usable treasury key.
func (k *fakeKeys) add() keys.Key {
	k.made++
	_, public := btcec.PrivKeyFromBytes([]byte{k.made})
	key := keys.Key{Name: fmt.Sprint(k.made), Kind: keys.Treasury, Public: public.SerializeCompressed(), Usable: true}
	k.live = append(k.live, key)
	return key
}

// A fakeEnv is a module.Env and a module.Local.
type fakeEnv struct {
	committee module.Committee
	self      module.MemberID
	now       protocols.Time
	blobs     map[module.Hash][]byte
	events    []module.Event
}

func (e *fakeEnv) Committee() module.Committee   { return e.committee }
func (e *fakeEnv) IsOpen(module.ProposalID) bool { return false }
func (e *fakeEnv) Blob(hash module.Hash) []byte  { return e.blobs[hash] }
func (e *fakeEnv) Emit(event module.Event)       { e.events = append(e.events, event) }
func (e *fakeEnv) OpenSystemProposal([]byte) module.ProposalID {
	panic("the chain module doesn't open system proposals")
}
func (e *fakeEnv) Slot() uint64           { panic("the chain module doesn't read the slot") }
func (e *fakeEnv) EntryHash() module.Hash { panic("the chain module doesn't read the entry's hash") }
func (e *fakeEnv) Withdraw(module.ProposalID) {
	panic("the chain module doesn't open system proposals")
}
func (e *fakeEnv) Self() module.MemberID            { return e.self }
func (e *fakeEnv) Now() protocols.Time              { return e.now }
func (e *fakeEnv) Date() int64                      { return 0 }
func (e *fakeEnv) ConfirmedDate() int64             { return 0 }
func (e *fakeEnv) LastCommand() protocols.Time      { return e.now }
func (e *fakeEnv) Proposals() []module.OpenProposal { return nil }

func (e *fakeEnv) PutBlob(content []byte) module.Hash {
	if len(content) > module.MaxBlobSize {
		panic(fmt.Sprintf("a blob of %d bytes", len(content)))
	}
	hash := module.Sum("blob", content)
	e.blobs[hash] = content
	return hash
}

// A ledger is an Observer that builds its own UTXO set purely from the callbacks.
type ledger struct {
	unspent                 map[wire.OutPoint]bitcoin.Sat
	connected, disconnected []*Block
	onConnected             func(*Block)
}

func (l *ledger) Connected(_ module.Env, b *Block) {
	l.connected = append(l.connected, b)
	for _, tx := range b.Txs {
		l.move(tx.Spends, tx.Creates)
	}
	if l.onConnected != nil {
		l.onConnected(b)
	}
}

func (l *ledger) Disconnected(_ module.Env, b *Block) {
	l.disconnected = append(l.disconnected, b)
	for _, tx := range slices.Backward(b.Txs) {
		l.move(tx.Creates, tx.Spends)
	}
}

func (l *ledger) Imported(_ module.Env, output Output) { l.move(nil, []Output{output}) }

func (l *ledger) move(remove, add []Output) {
	for _, o := range remove {
		if l.unspent[o.OutPoint] != o.Value {
			panic(fmt.Sprintf("the observer was asked to remove %v, which it does not have", o.OutPoint))
		}
		delete(l.unspent, o.OutPoint)
	}
	for _, o := range add {
		l.unspent[o.OutPoint] = o.Value
	}
}

// A member is a node with its reactor.
type member struct {
	*fakeNode
	*Reactor
	env *fakeEnv
}

// A cluster is a committee of four whose reactors read one copy of the state.
type cluster struct {
	t testing.TB
	*Module
	env     *fakeEnv
	keys    *fakeKeys
	ledger  *ledger
	members []*member

	// user stands in for the modules that use this one.
	user     module.Module
	recorder *recording.Recorder

	// chain is the chain that was last passed to show.
	chain fakeChain

	// decided holds all observations that were decided.
	decided [][]byte

	// skipsRestore turns off the check that the state survives a snapshot after each entry.
	skipsRestore bool
}

// newCluster returns a federation with one key, which watches testGapLimit receiving addresses.
func newCluster(t testing.TB) *cluster {
	c := newKeylessCluster(t)
	c.keys.add()
	c.show(genesis)
	return c
}

func newKeylessCluster(t testing.TB) *cluster {
	return newClusterWith(t, Params{BirthdayHash: genesis[0].hash, GapLimit: testGapLimit})
}

// newClusterWith returns a federation that has no key yet.
func newClusterWith(t testing.TB, params Params) *cluster {
	c := &cluster{t: t, keys: new(fakeKeys), ledger: &ledger{unspent: make(map[wire.OutPoint]bitcoin.Sat)}}
	ids := []module.MemberID{"alice", "bob", "carol", "dave"}
	c.env = &fakeEnv{committee: module.NewCommittee(module.Hash{}, 0, ids), blobs: make(map[module.Hash][]byte)}
	c.Module = New(c.keys, bitcoin.Regtest, params)

	var ring module.Module
	ring, c.user = NewStandIns(&c.keys.live, c.Module)
	setup := recording.Setup{Name: "chain-alone", Params: [][]byte{params.Encode()}, BlobTag: "blob"}
	modules := func() []module.Module { return []module.Module{ring, c.Module, c.user} }
	c.recorder = recording.NewRecorder(t, setup, modules, c.env.Blob)

	c.AddObserver(c.ledger)
	c.WatchBranch(owner, bitcoin.Receive, c.GapLimit())
	for _, id := range ids {
		c.members = append(c.members, c.newMember(c.Module, id))
	}
	return c
}

func (c *cluster) newModule() *Module { return New(c.keys, bitcoin.Regtest, c.params) }

// The next methods hide the module's own, so that the calls are recorded.

func (c *cluster) Apply(env module.Env, from module.MemberID, directOp []byte) error {
	return c.recorder.Apply(c.Module, env, from, directOp)
}

func (c *cluster) Check(v module.View, p module.Motion) error {
	return c.recorder.Check(c.Module, v, p)
}
func (c *cluster) Decide(e module.Env, p module.Motion) error {
	return c.recorder.Decide(c.Module, e, p)
}
func (c *cluster) OnHandover(env module.Env) { c.recorder.OnHandover(c.Module, env) }

func (c *cluster) WatchScript(w Watch) { must.Do(c.t, c.use("WatchScript", w)) }
func (c *cluster) UnwatchScript(script []byte) {
	must.Do(c.t, c.use("UnwatchScript", Watch{Script: script}))
}

func (c *cluster) WatchBranch(owner string, number bitcoin.Branch, count uint32) {
	must.Do(c.t, c.use("WatchBranch", Watch{Owner: owner, Path: bitcoin.Path{Branch: number, Index: count}}))
}

// use makes c.user call a method, with the arguments in w.
func (c *cluster) use(method string, w Watch) error {
	op := fmt.Appendf(nil, "%s %q %q %q %d %d", method, w.Script, w.Owner, w.Key[:], w.Path.Branch, w.Path.Index)
	err := c.recorder.Apply(c.user, c.env, "alice", op)
	c.store()
	return err
}

// store saves the state, after which a test may change it by hand.
func (c *cluster) store() {
	c.recorder.Store(c.Module, c.env)
	c.recorder.Compare()
}

func (c *cluster) newMember(state *Module, id module.MemberID) *member {
	node := &fakeNode{chain: genesis, rate: bitcoin.PerVByte(2), relaysTRUC: true}
	reactor := NewReactor(state, ReactorConfig{Node: node, Poll: protocols.Never})
	return &member{fakeNode: node, Reactor: reactor, env: &fakeEnv{committee: c.env.committee, self: id}}
}

// work runs the jobs of the module's reactor until it is idle.
func (m *member) work() {
	for {
		effects, _, _ := m.Advance(m.env)
		if len(effects.Work) == 0 {
			return
		}
		for _, job := range effects.Work {
			m.Handle(m.env, module.JobDone{ID: job.ID, Result: job.Run()})
		}
	}
}

func (m *member) observations() [][]byte {
	m.work()
	_, observations := m.Desired(m.env)
	return observations
}

// waitsFor returns the member's wait with the given reason.
func (m *member) waitsFor(reason string) (module.Wait, bool) {
	for _, wait := range m.Waits(m.env) {
		if wait.Reason == reason {
			return wait, true
		}
	}
	return module.Wait{}, false
}

func (c *cluster) wantWait(m *member, reason string) module.Wait {
	c.t.Helper()
	wait, ok := m.waitsFor(reason)
	if !ok {
		c.t.Fatalf("%s is waiting for %v, want the reason %q", string(m.env.self), m.Waits(m.env), reason)
	}
	return wait
}

// show gives a chain to all nodes, and runs the log until it is idle.
func (c *cluster) show(chain fakeChain) {
	c.t.Helper()
	c.chain = chain
	c.showEach(chain, chain, chain, chain)
}

// showEach gives each node its own chain, and runs the log until it is idle.
func (c *cluster) showEach(chains ...fakeChain) {
	c.t.Helper()
	for i, chain := range chains {
		c.members[i].chain = chain
		c.members[i].Wake()
	}
	c.settle()
}

func (c *cluster) mine(txs ...*wire.MsgTx) {
	c.t.Helper()
	c.show(c.chain.mine(txs...))
}

func (c *cluster) settle() {
	c.t.Helper()
	c.endEntry()
	for range 1000 {
		if !c.step() {
			return
		}
	}
	c.t.Fatal("the log is still busy after 1000 entries")
}

// step applies an entry with a command of each member, and reports whether anything has changed.
func (c *cluster) step() bool {
	c.t.Helper()
	changed := false
	var observations [][]byte
	votes := make(map[string]int)
	for _, m := range c.members {
		m.work()
		directOps, desired := m.Desired(m.env)
		for _, directOp := range directOps {
			if err := c.Apply(c.env, m.env.self, directOp); err != nil {
				c.t.Fatalf("a direct operation from %s was refused: %v", string(m.env.self), err)
			}
			changed = true
		}

		for _, body := range desired {
			if err := c.Check(c.env, asObservation(body)); err != nil || len(body) > module.MaxBlobSize-256 {
				c.t.Fatalf("%s lists an observation of %d bytes that fails with: %v",
					string(m.env.self), len(body), err)
			}
			votes[string(body)]++
			if votes[string(body)] == c.env.committee.Threshold() {
				observations = append(observations, body)
			}
		}
	}

	for _, body := range observations {
		if c.Decide(c.env, asObservation(body)) == nil {
			c.decided = append(c.decided, body)
			changed = true
		}
	}
	c.endEntry()
	return changed
}

func asObservation(body []byte) module.Motion {
	return module.Motion{Kind: module.Observation, Body: body}
}

// endEntry ends an entry, and checks that the observer and a restored copy have the same state.
func (c *cluster) endEntry() {
	c.t.Helper()
	c.recorder.EndEntry(c.Module, c.env)
	if c.recorder != nil { // The queries are only useful in a recording.
		c.recorder.EndEntry(c.user, c.env)
	}
	c.store()
	kept := make(map[module.Hash][]byte)
	for _, hash := range c.Blobs() {
		kept[hash] = c.env.blobs[hash]
	}
	c.env.blobs = kept
	if c.skipsRestore {
		return
	}

	restored := c.restored()
	unspent := make(map[wire.OutPoint]bitcoin.Sat)
	for _, r := range restored.outputs.All() {
		if !r.IsSpent() {
			unspent[r.OutPoint] = r.Value
		}
	}
	if !bytes.Equal(restored.Snapshot(), c.Snapshot()) || restored.outputs.Len() != c.outputs.Len() {
		c.t.Fatal("the restored state differs from the original")
	}
	if !maps.Equal(unspent, c.ledger.unspent) {
		c.t.Fatalf("the state has the UTXOs %v, but the observer has %v", unspent, c.ledger.unspent)
	}
}

// restored returns a module restored from a snapshot.
func (c *cluster) restored() *Module {
	c.t.Helper()
	m := c.newModule()
	if err := m.Restore(c.Snapshot()); err != nil {
		c.t.Fatal(err)
	}
	if err := m.Load(c.env); err != nil {
		c.t.Fatal(err)
	}
	return m
}

// to returns an output to a receiving address of the current key.
func (c *cluster) to(index uint32, value bitcoin.Sat) *wire.TxOut {
	key, _ := c.CurrentKey()
	script := c.scriptAt(key.PublicKey(), bitcoin.Path{Branch: bitcoin.Receive, Index: index})
	return wire.NewTxOut(int64(value), script)
}

func (c *cluster) wantBalance(want bitcoin.Sat) {
	c.t.Helper()
	var got bitcoin.Sat
	for output := range c.Unspent(owner) {
		got += output.Value
	}
	if got != want || c.Balance(owner) != want {
		c.t.Fatalf("UTXOs at block %d = %v, balance = %v, want %v", c.tip().height, got, c.Balance(owner), want)
	}
}

// wantTip checks that the state has reached the chain's tip.
func (c *cluster) wantTip(chain fakeChain) {
	c.t.Helper()
	if height, hash := c.Tip(); height != chain.height() || hash != chain[height].hash {
		c.t.Fatalf("tip = block %d (%v), want block %d (%v)", height, hash, chain.height(), chain[len(chain)-1].hash)
	}
}

// eventsOf returns the events of one type.
func eventsOf[E any](c *cluster) (events []E) {
	for _, event := range c.env.events {
		if e, ok := event.(E); ok {
			events = append(events, e)
		}
	}
	return events
}
