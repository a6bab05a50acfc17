package sim

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// violations lets a world continue after a safety violation, so that a test can measure the damage from a fork.
type violations struct {
	testing.TB
	seen map[string]bool // by property, such as "S1" or "signer-14"; Fatalf writes it
}

var violatedProperty = regexp.MustCompile(`^seed \d+, after \S+: ([A-Z]\d+|[a-z]+-\d+): `)

func (v violations) Fatalf(format string, args ...any) {
	match := violatedProperty.FindStringSubmatch(fmt.Sprintf(format, args...))
	if match == nil {
		v.TB.Fatalf(format, args...)
		return
	}
	v.seen[match[1]] = true
}

// TestForcedVotingForksTheLogOfHonestMembers demonstrates the limitation of rule consensus-11 that the warnings
// describe. All members are honest, but the operators neither check what was lost nor make their validators refuse
// old orders.
func TestForcedVotingForksTheLogOfHonestMembers(t *testing.T) {
	needMockCrypto(t)
	for _, members := range []int{3, 4} {
		t.Run(fmt.Sprint(members), func(t *testing.T) { forkHonestMembers(t, members) })
	}
}

func forkHonestMembers(t *testing.T, members int) {
	w := funded(t, Config{Founders: members, IgnoreAlerts: true}, Funds{})
	w.NewKey("once", keys.Bitcoin, keys.Options{DoubleSignProtection: true})
	w.Settle()
	key, _ := w.Key("once")
	operators := advise(w)
	operators.ignoresLostEntries = true
	w.checkOnlySafety()
	behind, lost, restored := w.Nodes[0], w.Nodes[1], w.Nodes[2:]

	// While one member is offline, the others sign an order and a payout.
	w.isStopped = true // The world mines no more blocks, so the payment stays unconfirmed.
	behind.Stop()
	order := w.newOrder()
	payout := w.economy.clients.newPayout(1, BTC, everybody)
	first := w.ask(lost, key, order, w.newMessage(everybody))
	proposePayout(lost, payout)
	for range 50 { // The world's ledger can't follow a second branch that's longer than the first.
		w.Post(lost, 10)
		w.Run(2 * Second)
	}

	// One of them is lost for good, and the rest lose their databases.
	violated := violations{TB: t, seen: make(map[string]bool)}
	w.t = violated
	lost.SwitchOff()
	for _, n := range w.Nodes {
		n.Crash()
		n.Bitcoin.OnSubmit = nil
	}
	w.isStopped = false
	behind.Start()
	for _, n := range restored {
		loseDatabase(n, behind)
	}
	w.isStopped = true

	// The status leads their operators to forced voting.
	isRestored := func(n *Node) bool { return n.Core.Replica.IsRestored() }
	for looks := 0; looks < 40 && slices.ContainsFunc(restored, isRestored); looks++ {
		operators.followAdvice(1)
	}
	if !slices.Contains(operators.steps, "deadlock") {
		t.Fatalf("the operators followed %q, want forced voting", operators.steps)
	}

	// The clients find no trace of their requests, and repeat them. Another payout has taken the first one's input.
	second := w.ask(behind, key, order, w.newMessage(everybody))
	proposePayout(behind, w.economy.clients.newPayout(1, BTC/2, everybody))
	proposePayout(behind, payout)
	w.Market().Mine(1)

	if !violated.seen["S1"] {
		t.Errorf("the violated properties are %v, want a fork (S1)", violated.seen)
	}
	if first.State != signer.Signed || second.State != signer.Signed {
		t.Errorf("the two messages for one reference are %v and %v, want both signed", first.State, second.State)
	}
	if paid := len(w.Market().Received(payout.payees[0].Script)); paid != 2 {
		t.Errorf("the payout is paid %d times, want twice", paid)
	}
}

// proposePayout opens a payout at a node, and gives the members time to sign it.
func proposePayout(n *Node, p *Payout) {
	n.try(func() (replica.Ticket, error) {
		body := must.Get(treasury.PayoutProposal(p.list(), nil, false))
		return n.Core.Replica.Open(n.Now(), treasury.Name, body, replica.OpenOptions{Key: p.ID})
	})
	n.world.Run(90 * Second)
}
