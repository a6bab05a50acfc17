package members

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/virtualnet"
)

const (
	founders = 4
	quorum   = 3

	phases          = 6
	actionsPerPhase = 30
)

func TestAnswersAreTrue(t *testing.T) {
	level.Need(t, level.Long)

	// Each node briefly binds its address on the real machine. Holding the port on 127.0.0.1, which no node uses, keeps
	// other tests from taking it.
	reserved := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer reserved.Close()
	port := reserved.Addr().(*net.TCPAddr).Port

	for seed := range level.Seeds(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed, port)
				for range phases {
					w.playPhase()
					w.audit()
				}
				w.finish()
			})
		})
	}
}

// A world is a federation, its operators and a model of both. Only the test's goroutine may use it. Other goroutines
// send it functions through inbox.
type world struct {
	*testing.T
	model
	random   *rand.Rand
	cluster  *frostfedtest.Cluster // provides the configurations and the faucet
	internet *virtualnet.Internet
	chain    *regtest.Chain
	inbox    chan func()
	began    time.Time
	journal  []string

	byName  map[string]*node // read-only after newWorld
	nodes   []*node          // the founders, and the heir once it has joined
	fragile *node            // the only founder that's ever restored, so that restores stay within f
	leaver  *node            // the founder that the heir may replace
	heir    *node
}

func newWorld(t *testing.T, seed uint64, port int) *world {
	w := &world{
		T:      t,
		model:  newModel(),
		random: rand.New(rand.NewPCG(seed, 0)),
		inbox:  make(chan func(), 1<<16),
		byName: make(map[string]*node),
	}
	w.internet = virtualnet.New(pick(w, []time.Duration{1, 20, 100}) * time.Millisecond)

	// Virtual time starts in 2000, before the genesis block.
	time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) //nolint:forbidigo // virtual time
	w.began = time.Now()
	w.chain = must.Get(regtest.Open(""))
	t.Cleanup(w.close)

	for i := range founders + 1 {
		n := newNode(i, port)
		w.byName[n.name] = n
		w.nodes = append(w.nodes, n)
	}
	roles := w.random.Perm(founders)
	w.fragile = w.nodes[roles[0]]
	w.leaver = w.nodes[roles[1]]
	w.heir = w.nodes[founders]
	w.nodes = w.nodes[:founders]

	// The cluster only sets up the federation, because it would fail the test when a member halts.
	configure := func(name string, cfg *frostfed.Config) { w.configure(w.byName[name], cfg, nil) }
	w.cluster = frostfedtest.NewCluster(t, founders, frostfedtest.WithChain(w), frostfedtest.WithConfig(configure))
	for range 3 {
		w.deposits[w.cluster.Fund(20_000_000)] = true
	}
	for _, n := range w.nodes {
		w.cluster.Stop(n.name)
	}

	t.Cleanup(w.stopAll)
	for _, n := range w.nodes {
		w.start(n)
	}
	w.run(10 * time.Second)
	return w
}

func (w *world) close() {
	must.Do(w, w.chain.Close())
	time.Sleep(time.Hour) //nolint:forbidigo // virtual time, in which the libraries' goroutines end
	if w.Failed() || testing.Verbose() {
		w.Log("\n" + strings.Join(w.journal, "\n"))
	}
}

// playPhase draws a few kinds of action and a pace, and then acts at random. With only a few kinds, they often collide.
func (w *world) playPhase() {
	type action = func(*node)

	// Lasting faults usually hit one node, so that the others carry on without it.
	victim := pick(w, w.nodes)
	afflict := func(fault action) action {
		return func(n *node) {
			if victim.member != nil && !w.chance(8) {
				n = victim
			}
			fault(n)
		}
	}

	optional := map[string][]action{
		"pause":   {w.pause, w.resume, w.together(w.pause), w.together(w.resume)},
		"reject":  {w.reject},
		"revoke":  {w.revoke},
		"cancel":  {w.cancel},
		"bump":    {w.bump},
		"rotate":  {w.rotate},
		"replace": {w.replace},
		"deposit": {w.deposit, w.deposit},
		"jam":     {w.mineSelfishly},
		"reorg":   {w.reorg},
		"chain":   {afflict(w.toggleBitcoinNode)},
		"gateway": {w.failBroadcasts},
		"stall":   {w.stall, w.stall},
		"cut":     {afflict(w.toggleConnection)},
		"crash":   {w.crash},
		"disk":    {afflict(w.failDisk)},
		"restore": {w.restore, w.restore},
	}
	menu := []action{w.order, w.approve, w.approve, w.together(w.approve), w.ask, w.ask, w.mine}
	var kinds []string
	for _, kind := range slices.Sorted(maps.Keys(optional)) {
		if w.chance(4) {
			kinds = append(kinds, kind)
			menu = append(menu, optional[kind]...)
		}
	}
	w.note("new phase with %v", kinds)

	for _, n := range w.nodes {
		if !w.chance(4) {
			w.repair(n)
		}
	}

	hop := w.internet.Delay
	paces := pick(w, [][]time.Duration{{1, hop, 4 * hop}, {1, hop, 8 * hop, 8 * hop, 5 * time.Second}})
	for range actionsPerPhase {
		n := pick(w, w.nodes)
		if n.member == nil {
			w.start(n)
		}
		pick(w, menu)(n)
		w.run(time.Duration(w.random.Int64N(int64(pick(w, paces)))))
	}
}

// together has most operators do the same thing at once.
func (w *world) together(action func(*node)) func(*node) {
	return func(*node) {
		for _, n := range w.running() {
			if !w.chance(8) {
				action(n)
			}
		}
	}
}

func (w *world) running() []*node {
	return filter(w.nodes, func(n *node) bool { return n.member != nil })
}

// run lets time pass, and then updates the model.
func (w *world) run(d time.Duration) {
	for end := time.After(d); end != nil; {
		select {
		case f := <-w.inbox:
			f()
		case <-end:
			end = nil
		}
	}

	for synctest.Wait(); len(w.inbox) > 0; synctest.Wait() {
		f := <-w.inbox
		f()
	}
	w.observe()
}

// call runs f in the background, sometimes with too little time. It then calls done, unless that's nil, on the test's
// goroutine.
func (w *world) call(what string, f func(context.Context) error, done func(error)) {
	w.note("%s", what)
	timeout := pick(w, []time.Duration{300 * time.Millisecond, callTimeout, callTimeout})
	ctx, cancel := context.WithTimeout(w.Context(), timeout)
	go func() {
		defer cancel()
		err := f(ctx)
		w.inbox <- func() {
			w.note("    %s: %.200v", what, err)
			if done != nil {
				done(err)
			}
		}
	}()
	synctest.Wait()
}

// callTimeout is the longest that any call may take.
const callTimeout = 20 * time.Second

// limit returns the context for a call that the test's goroutine waits for.
func (w *world) limit() context.Context {
	ctx, cancel := context.WithTimeout(w.Context(), callTimeout)
	w.Cleanup(cancel)
	return ctx
}

func (w *world) note(format string, args ...any) {
	w.journal = append(w.journal, fmt.Sprintf("%9.3f ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

func (w *world) require(holds bool, format string, args ...any) {
	w.Helper()
	if !holds {
		w.Fatalf(format, args...)
	}
}

// chance returns true one time in n.
func (w *world) chance(n int) bool { return w.random.IntN(n) == 0 }

func pick[T any](w *world, list []T) T { return list[w.random.IntN(len(list))] }

// recent picks one of the last few elements, so that actions collide.
func recent[T any](w *world, list []T) T { return pick(w, list[max(0, len(list)-3):]) }

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(element T) bool { return !keep(element) })
}
