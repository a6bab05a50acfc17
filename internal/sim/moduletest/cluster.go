package moduletest

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Units of virtual time.
const (
	Second protocols.Time = 1000
	Minute                = 60 * Second
	Hour                  = 60 * Minute
	Day                   = 24 * Hour
)

// FirstDate is the wall-clock time at which every cluster starts, in Unix milliseconds.
const FirstDate = 1_800_000_000_000

// Config describes a cluster. The zero value is valid.
type Config struct {
	// Founders is the size of the first committee. The default is 4.
	Founders int

	// Modules lists the charter's modules after membership and keys, which it may also list. The cluster runs whatever
	// the build function returns, starting at the version listed here, or else at 1. The charter's network is regtest.
	Modules []membership.ModuleSpec

	// Timeouts determine when members consider another node overdue.
	Timeouts membership.Timeouts

	// Holds and Unchecked are the initial values of the Cluster fields with the same names.
	Holds     Holds
	Unchecked bool

	// RefundAddress returns the refund address for the named node's card. It may be nil.
	RefundAddress func(name string) string

	// Recording names the setup that can replay the cluster's log; see package recording. The cluster adds its charter
	// as the first parameter. If the name is empty, the log isn't recorded.
	Recording recording.Setup
}

// Holds prevents committee changes, including setup, from completing.
type Holds struct {
	Ceremonies bool // the next committee is chosen but doesn't take over
	KeyProofs  bool // the new committee takes over but its key doesn't become usable
}

// A Base is the part of a member that the modules under test build on.
type Base struct {
	// Index is the member's position in [Cluster.Members].
	Index int

	ID      module.MemberID
	Card    *membership.Card
	Secrets *memberkey.Keys
	Charter *membership.Charter

	Membership *membership.Module
	Keys       *Keys
	Pauses     *pause.Reactor
}

// BuiltIn sets the base's modules to new instances for its charter, and returns them: membership, keys and pause.
func (b *Base) BuiltIn() []module.Module {
	b.Membership = membership.New(b.Charter, protocols.VerifyIdentity)
	b.Keys = &Keys{members: b.Membership}
	pauses := pause.New()
	b.Pauses = pause.NewReactor(pauses, b.ID)
	return []module.Module{b.Membership, keysModule{b.Keys}, pauses}
}

// A Build function returns new instances of the modules under test, in log order, along with a value that gives the
// test access to them. It's called every time a member starts. It's also called for the witnesses, with member 0's
// identity, so it must not have side effects. A reactor may be nil.
type Build[T any] func(base *Base) (T, []module.Instance)

// A Cluster is an in-memory federation. It isn't safe for concurrent use.
type Cluster[T any] struct {
	// Members lists the founders in first-committee order, followed by all later nodes in creation order.
	Members []*Member[T]

	Charter *membership.Charter

	// Events lists the events from all entries so far: module events, replica.Opened, replica.Ended and
	// replica.HandedOver. Tests may clear it. See [Only].
	Events []module.Event

	// Refusals lists the reactors' direct operations and observations that the log refused. Tests may clear it.
	Refusals []Refusal

	// Signatures contains the result of every completed signing task.
	Signatures map[module.Hash][][]byte

	// OnEvent, if set, is called for each event on each member. It may take actions, such as giving a validator's
	// verdict. They take effect after OnEvent returns.
	OnEvent func(*Member[T], module.Event)

	// Holds can be changed at any time. Call Settle afterward.
	Holds Holds

	// Unchecked disables the checks and stops recording operations for Mutate, which is useful for benchmarks and long
	// runs of empty blocks. It can be changed at any time.
	Unchecked bool

	// Entries counts the entries so far.
	Entries int

	t     testing.TB
	cfg   Config
	build Build[T]
	now   protocols.Time

	saved     snapshot               // the state after the last entry
	blobs     map[module.Hash][]byte // the blobs that saved lists
	witnesses [2]*state              // used alternately, so that each restores over stale state

	recorder *recording.Recorder // nil unless the log is being recorded
	recorded *state              // the copy whose calls the recorder is seeing

	pendingOps []*pendingOp // operator actions waiting for the next entry
	proposals  map[module.ProposalID]*Proposal
	history    []op // the operations that have taken effect; see Mutate

	// isBusy is true inside Settle and Together, where actions are only queued.
	isBusy bool
}

// A Refusal is a direct operation or observation that had no effect.
type Refusal struct {
	Module string
	From   module.MemberID // empty for an observation
	Err    error
}

// New starts the founders and settles. Unless Holds prevents it, committee 1 then has a usable treasury key.
func New[T any](t testing.TB, cfg Config, build Build[T]) *Cluster[T] {
	t.Helper()
	c := &Cluster[T]{
		Signatures: make(map[module.Hash][][]byte),
		Holds:      cfg.Holds,
		Unchecked:  cfg.Unchecked,
		t:          t,
		cfg:        cfg,
		build:      build,
		blobs:      make(map[module.Hash][]byte),
		proposals:  make(map[module.ProposalID]*Proposal),
	}

	for range cmp.Or(cfg.Founders, 4) {
		c.addMember()
	}

	specs := []membership.ModuleSpec{{Name: membership.Name, Version: 1}, {Name: keys.Name, Version: 1}}
	versions := make(map[string]uint32)
	for _, spec := range cfg.Modules {
		versions[spec.Name] = spec.Version
	}
	specs = slices.DeleteFunc(specs, func(spec membership.ModuleSpec) bool { return versions[spec.Name] != 0 })
	cards := xslices.Map(c.Members, func(m *Member[T]) *membership.Card { return m.Card })
	c.Charter = charter(cards, append(specs, cfg.Modules...))

	// The charter determines the founders' order, so reassign their indexes.
	c.Members = xslices.Map(c.Charter.Committee().Members, c.Member)
	for i, m := range c.Members {
		m.Index = i
		m.Charter = c.Charter
	}

	if setup := cfg.Recording; setup.Name != "" {
		setup.Versions = versions
		setup.Params = slices.Insert(setup.Params, 0, c.Charter.Bytes())
		modules := func() []module.Module { return c.recorded.modules() }
		c.recorder = recording.NewRecorder(t, setup, modules, func(hash module.Hash) []byte { return c.blobs[hash] })
	}

	c.saved.committee = c.Charter.Committee()
	c.saved.versions = versions
	c.Together(func() {
		for _, m := range c.Members {
			m.Start()
		}
	})
	return c
}

// addMember creates a node without starting it.
func (c *Cluster[T]) addMember() *Member[T] {
	index := len(c.Members)
	secrets, card := identity(index, c.cfg.RefundAddress)
	m := &Member[T]{
		Base:    Base{Index: index, ID: card.NodeID(), Card: card, Secrets: secrets, Charter: c.Charter},
		cluster: c,
		disk:    make(map[string]map[string][]byte),
	}
	c.Members = append(c.Members, m)
	return m
}

// newState builds all modules for a base, and sets the base's modules.
func (c *Cluster[T]) newState(base *Base) (T, *state) {
	modules := base.BuiltIn()
	watchdog := membership.NewReactor(base.Membership, membership.ReactorConfig{
		AwaitedNodes: func() []module.MemberID { return nil },
		Timeouts:     c.cfg.Timeouts,
	})

	app, instances := c.build(base)
	builtIn := []module.Instance{
		{Module: modules[0], Reactor: watchdog},
		{Module: modules[1], Reactor: keysReactor{state: base.Keys, holds: &c.Holds}},
		{Module: modules[2], Reactor: base.Pauses},
	}
	s := &state{
		logState:  logState{committee: c.Charter.Committee(), versions: maps.Clone(c.saved.versions)},
		blobs:     c.blobs,
		instances: append(builtIn, instances...),
	}
	for _, m := range s.modules() {
		version := s.versionOf(m)
		if version > module.NewestVersion(m) {
			c.t.Fatalf("module %q has no version %d", m.Name(), version)
		}
		module.SetVersion(m, version)
	}
	return app, s
}

// recorderFor returns the recorder, for calls to the modules of s.
func (c *Cluster[T]) recorderFor(s *state) *recording.Recorder {
	c.recorded = s
	return c.recorder
}

// Committee returns the current committee.
func (c *Cluster[T]) Committee() module.Committee { return c.saved.committee }

// Member returns the node with the given ID, or nil.
func (c *Cluster[T]) Member(id module.MemberID) *Member[T] {
	return xslices.Find(c.Members, func(m *Member[T]) bool { return m.ID == id })
}

// Running returns the running nodes, whether or not they're in the committee.
func (c *Cluster[T]) Running() []*Member[T] {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *Member[T]) bool { return m.process == nil })
}

// Voters returns the committee members that are running and not muted.
func (c *Cluster[T]) Voters() []*Member[T] {
	return slices.DeleteFunc(c.Running(), func(m *Member[T]) bool { return m.Muted || !c.Committee().Has(m.ID) })
}

// Now returns the time since the cluster began.
func (c *Cluster[T]) Now() protocols.Time { return c.now }

// Date returns the wall clock in Unix milliseconds.
func (c *Cluster[T]) Date() int64 { return FirstDate + int64(c.now) }

// Snapshot returns the snapshot of a module after the last entry.
func (c *Cluster[T]) Snapshot(name string) []byte {
	isNamed := func(instance module.Instance) bool { return instance.Module.Name() == name }
	return c.saved.modules[slices.IndexFunc(c.anyRunning().process.instances, isNamed)]
}

// anyRunning returns the first voter, or else the first running node.
func (c *Cluster[T]) anyRunning() *Member[T] {
	c.t.Helper()
	nodes := append(c.Voters(), c.Running()...)
	if len(nodes) == 0 {
		c.t.Fatal("all nodes are off")
	}
	return nodes[0]
}

// NewNode starts a node that follows the log but hasn't applied for admission.
func (c *Cluster[T]) NewNode() *Member[T] {
	c.t.Helper()
	m := c.addMember()
	m.Start()
	return m
}

// Admit has the operators admit a new node. It becomes a member unless a gate or a hold keeps it out.
func (c *Cluster[T]) Admit() *Member[T] {
	c.t.Helper()
	m := c.NewNode()
	c.MustDecide(membership.Name, membership.AdmitProposal(c.Committee().Number, m.Card, "", 0))
	return m
}

// Remove has the operators vote out a member or pending member. The node keeps running and following the log.
func (c *Cluster[T]) Remove(m *Member[T]) {
	c.t.Helper()
	c.MustDecide(membership.Name, membership.RemoveProposal(c.Committee().Number, m.ID, membership.MinMembers))
}

// Rotate starts a new committee with the same members and a fresh treasury key.
func (c *Cluster[T]) Rotate() {
	c.t.Helper()
	c.MustDecide(membership.Name, membership.RotateProposal(c.Committee().Number))
}

// Upgrade activates a module's next version in an entry of its own, and settles.
func (c *Cluster[T]) Upgrade(name string) {
	c.t.Helper()
	instance, ok := c.anyRunning().process.instance(name)
	if !ok || c.saved.versionOf(instance.Module) == module.NewestVersion(instance.Module) {
		c.t.Fatalf("module %q has no further version", name)
	}
	c.Together(func() { c.commit(entry{upgrade: name}) })
}

// Only returns the events of type E, in order.
func Only[E any](events []module.Event) []E {
	var found []E
	for _, event := range events {
		if e, ok := event.(E); ok {
			found = append(found, e)
		}
	}
	return found
}
