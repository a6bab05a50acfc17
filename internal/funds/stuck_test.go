package funds

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// wantDiagnoses matches a node's diagnoses, formatted as "LEVEL cause: action" lines, against a pattern with the same
// number of lines.
func (f *federation) wantDiagnoses(t *testing.T, node int, want string) {
	t.Helper()
	r, err := f.nodes[node].Report(f.context())
	must.Do(t, err)
	var lines []string
	for _, d := range diagnosis.Of(r) {
		lines = append(lines, strings.TrimPrefix(fmt.Sprintf("%v %s: %s", d.Level, d.Cause, d.Action), "LEVEL_"))
	}

	got := strings.Join(lines, "\n")
	forbidden := regexp.MustCompile("private|force-voting|member remove")
	if !regexp.MustCompile("^"+want+".*$").MatchString(got) || forbidden.MatchString(got) {
		t.Errorf("the diagnoses are\n%s\nwant\n%s", got, want)
	}
}

// Message kinds from package sign.
const kindReady, kindSign, kindPartial = "\x01", "\x03", "\x04"

// lose makes peers ignore the node's signing messages that start with one of the prefixes. It changes the committee
// number instead of dropping them, because a dropped frame would block all later messages.
func (n *testNode) lose(prefixes ...string) {
	n.Set(func() {
		n.Tamper = func(frame []byte) []byte {
			for _, prefix := range prefixes {
				frame = bytes.ReplaceAll(frame, []byte("\x00\x00\x00\x01"+prefix), []byte("\x00\x00\x00\x09"+prefix))
			}
			return frame
		}
	})
}

// TestStuckTransactionNamesOnlyItsOwnSigners checks rule replica-10 while a signing request is waiting for a different
// member.
func TestStuckTransactionNamesOnlyItsOwnSigners(t *testing.T) {
	level.Need(t, level.CI)
	approveAll := func(cfg *nodeConfig) {
		cfg.Validator = func(context.Context, signer.Validate, string) signer.Verdict {
			return signer.Verdict{Vote: signer.Approve}
		}
	}

	inBank(t, nil, approveAll, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.each(b.founders, func(ctx context.Context, n *testNode) error {
			_, err := n.Keys().Ensure(ctx, "key", member.KeySpec{})
			return err
		})

		b.nodes[1].lose(kindPartial)
		b.nodes[2].lose(kindSign, kindPartial)
		b.nodes[3].lose(kindSign, kindReady) // so node0's sessions consist of the other three
		request, err := b.nodes[0].Signing().Request(b.context(), signer.RequestParams{
			Key:      "key",
			Payload:  signer.Payload{Kind: signer.BIP340, Data: make([]byte, 32)},
			Deadline: time.Now().Add(10 * time.Minute).UnixMilli(),
		})
		must.Do(t, err)
		b.nodes[1].lose(kindPartial + string(request.ID[:]))

		b.payByAll(b.list("rent", 100_000))
		b.pass()
		b.pass()
		b.wantDiagnoses(t, 0, "WARNING a transaction is stuck waiting for signatures from node2 and node3: "+
			"the operators of")

		must.Do(t, b.nodes[3].Pause(b.context(), "audit"))
		b.pass()
		b.wantDiagnoses(t, 0, "WARNING with node3 paused.*\n"+
			"WARNING a transaction is stuck waiting for signatures from node2: ")
	})
}

// TestPausesThatStopSigningBlameNobodyElse checks rule replica-10 for members that forgot each other's approvals during
// a pause.
func TestPausesThatStopSigningBlameNobodyElse(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		for _, n := range b.founders[2:] {
			n.lose(kindReady, kindSign) // so that the payout is still unsigned when they pause
		}
		b.payByAll(b.list("rent", 100_000))
		b.pass()

		for _, n := range b.founders[2:] {
			must.Do(t, n.Pause(b.context(), "audit"))
			n.lose()
		}
		for _, n := range b.founders[:2] {
			b.pass()
			must.Do(t, n.Pause(b.context(), "audit"))
			must.Do(t, n.Resume(b.context()))
		}

		b.pass()
		b.pass()
		for node := range 2 {
			b.wantDiagnoses(t, node, "PROBLEM too few members can sign with node2 and node3 paused.*(\nOK .*)*")
		}

		must.Do(t, b.nodes[2].Resume(b.context()))
		b.pass()
		b.mine(6)
		b.wantPayout("rent", treasury.Confirmed, 100_000)
	})
}

// TestPausedMembersMustStillSignACancellation checks rule replica-10 while the pauses are also holding back a payout.
func TestPausedMembersMustStillSignACancellation(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.fund(1_000_000)
		for _, n := range b.founders[2:] {
			n.lose(kindReady, kindSign)
		}
		b.payByAll(b.list("rent", 100_000))
		b.payByAll(b.list("wrong", 100_000))
		b.mine(1)
		for _, n := range b.founders[2:] {
			must.Do(t, n.Pause(b.context(), "audit"))
		}
		b.each(b.founders, func(ctx context.Context, n *testNode) error {
			_, err := n.Payouts().Cancel(ctx, "wrong")
			return err
		})
		b.pass()
		b.pass()
		b.wantDiagnoses(t, 0, "PROBLEM too few.*\n"+
			"WARNING a transaction is stuck waiting for signatures from node2 and node3")
	})
}

// A failingNode is a Bitcoin node that can be switched off.
type failingNode struct {
	*bank
	isDown *atomic.Bool
}

func (n failingNode) Status() (chainstate.NodeStatus, error) {
	if n.isDown.Load() {
		return chainstate.NodeStatus{}, errors.New("private")
	}
	return n.bank.Status()
}

// A frozenNode is a Bitcoin node that can stop getting new blocks without noticing.
type frozenNode struct {
	*bank
	frozen *atomic.Pointer[chainstate.NodeStatus]
}

func (n frozenNode) Status() (chainstate.NodeStatus, error) {
	if status := n.frozen.Load(); status != nil {
		return *status, nil
	}
	return n.bank.Status()
}

// TestLaggingChainNamesTheMembersWithoutANode checks rule replica-10 for members that have no outage to report, because
// their nodes froze at the state's tip.
func TestLaggingChainNamesTheMembersWithoutANode(t *testing.T) {
	level.Need(t, level.CI)
	var frozen atomic.Pointer[chainstate.NodeStatus]
	inBank(t, nil, func(cfg *nodeConfig) {
		if b, ok := cfg.wiring.Node.(*bank); ok && cfg.Name >= "node2" {
			cfg.wiring.Node = frozenNode{b, &frozen}
		}
	}, func(t *testing.T, b *bank) {
		frozen.Store(new(must.Get(b.Status())))
		b.mine(1)
		b.wantDiagnoses(t, 0, "OK all.*\nOK .*catching up with the chain: no action")
		b.mine(1) // which doesn't count as progress
		b.pass()

		// Their own doctor may find nothing wrong, so the advice has to go further.
		b.wantDiagnoses(t, 0, "PROBLEM .*Bitcoin nodes of node2 and node3: the operators of node2 and node3 must "+
			".*compare their Bitcoin node's height")
		frozen.Store(nil)
		b.mine(1)
		b.wantDiagnoses(t, 0, "OK all")
	})
}

// TestOutageIsKnownForAsLongAsItLasts checks rule chain-13, with restarts of the receiver and the sender.
func TestOutageIsKnownForAsLongAsItLasts(t *testing.T) {
	level.Need(t, level.CI)
	isDown := map[string]*atomic.Bool{"node2": new(atomic.Bool), "node3": new(atomic.Bool)}
	inBank(t, nil, func(cfg *nodeConfig) {
		if b, ok := cfg.wiring.Node.(*bank); ok && isDown[cfg.Name] != nil {
			cfg.wiring.Node = failingNode{b, isDown[cfg.Name]}
		}
	}, func(t *testing.T, b *bank) {
		const onlyNode2 = "WARNING node2's Bitcoin node .*one more failure will halt payouts"
		restartNode3 := func() {
			b.nodes[3].stopLoop()
			b.start(3)
			b.settle()
		}

		isDown["node2"].Store(true)
		b.mine(1)
		b.wantDiagnoses(t, 0, "OK all")
		b.pass()
		b.pass()
		b.wantDiagnoses(t, 0, onlyNode2)
		restartNode3()
		b.wantDiagnoses(t, 3, onlyNode2)

		isDown["node3"].Store(true)
		b.mine(1)
		b.pass()
		b.pass()
		b.wantDiagnoses(t, 0, "PROBLEM the Bitcoin nodes of node2 and node3 .*too few members can pay")
		b.wantDiagnoses(t, 2, "PROBLEM your Bitcoin node.*\nPROBLEM node3's Bitcoin node .*too few members can pay")
		report := must.Get(b.nodes[0].Report(b.context()))
		if report.HealthWait.Reason != "" || len(report.Notices) > 0 {
			t.Errorf("health wait = %+v and notices = %+v, want neither", report.HealthWait, report.Notices)
		}

		isDown["node3"].Store(false)
		restartNode3()
		b.wantDiagnoses(t, 0, onlyNode2)
		isDown["node2"].Store(false)
		b.mine(1)
		b.wantDiagnoses(t, 0, "OK all")
	})
}

// A rejectingNode is a Bitcoin node that rejects all transactions until its reason is cleared. It also collects the
// first member's log. The bank's lock guards its fields.
type rejectingNode struct {
	*bank
	reason string
	log    strings.Builder
}

func (n *rejectingNode) configure(cfg *nodeConfig) {
	if cfg.Name == "node0" {
		n.bank = cfg.wiring.Node.(*bank)
		cfg.Log = slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	cfg.wiring.Node = n
}

func (n *rejectingNode) Submit(tx *wire.MsgTx) error {
	defer n.lock()()
	if n.reason != "" {
		return chain.Rejection(n.reason)
	}
	return n.node.Submit(tx)
}

func (n *rejectingNode) Write(line []byte) (int, error) {
	defer n.lock()()
	return n.log.Write(line)
}

func (n *rejectingNode) rejectWith(reason string) {
	defer n.lock()()
	n.reason = reason
}

func (n *rejectingNode) warningsAbout(reason string) int {
	defer n.lock()()
	return strings.Count(n.log.String(), reason)
}

const rejectionWarning = "WARNING your Bitcoin node rejected a payment.*corepolicy=1"

// TestPermanentRejectionWarnsUntilTheNodeAccepts checks rules wallet-15 and wallet-20.
func TestPermanentRejectionWarnsUntilTheNodeAccepts(t *testing.T) {
	node := &rejectingNode{reason: "tokens-olga"}
	inBank(t, nil, node.configure, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.payByAll(b.list("rent", 100_000))
		b.settle()
		b.wantDiagnoses(t, 0, rejectionWarning)
		if d := diagnosis.Of(must.Get(b.nodes[0].Report(b.context())))[0]; !strings.Contains(d.Detail, "tokens-olga") {
			t.Errorf("detail = %q, want the node's reason", d.Detail)
		}

		b.mine(1)
		if got := node.warningsAbout("tokens-olga"); got != 1 {
			t.Errorf("logged %d warnings after a retry, want 1", got)
		}

		for _, routine := range []string{"mempool min fee not met", "too-long-mempool-chain"} {
			node.rejectWith(routine)
			b.mine(1)
			b.wantDiagnoses(t, 0, "OK all.*\nOK a payment is waiting for confirmation")
			if got := node.warningsAbout(routine); got != 0 {
				t.Errorf("logged %d warnings about %q, want none", got, routine)
			}
		}

		node.rejectWith("something new")
		b.mine(1)
		b.wantDiagnoses(t, 0, rejectionWarning)

		node.rejectWith("")
		b.mine(1)
		b.wantDiagnoses(t, 0, "OK all.*\nOK a payment is waiting for confirmation")
		b.mine(1)
		b.wantPayout("rent", treasury.Confirmed, 100_000)
	})
}

// TestRejectedVersionOnlyWarnsIfTooFewNodesRelayIt checks rule wallet-15.
func TestRejectedVersionOnlyWarnsIfTooFewNodesRelayIt(t *testing.T) {
	const btcd = "transaction 11 is not standard: transaction version 3 is not in the valid range of 1-2"
	node := &rejectingNode{reason: btcd}
	inBank(t, nil, node.configure, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.payByAll(b.list("rent", 100_000))
		b.settle()
		b.wantDiagnoses(t, 0, "OK all.*\nOK a payment is waiting for confirmation")
		if got := node.warningsAbout(btcd); got != 0 {
			t.Errorf("logged %d warnings, want none", got)
		}
		if got := b.wantPayout("rent", treasury.Paying, 0).Broadcasts[0]; got != (wallet.Broadcast{}) {
			t.Errorf("broadcast = %+v, want it to be neither accepted nor refused", got)
		}

		// Other reasons still count, but a rejected version doesn't keep their warning alive.
		node.rejectWith("tokens-olga")
		b.mine(1)
		b.wantDiagnoses(t, 0, rejectionWarning)
		node.rejectWith(btcd)
		b.mine(1)
		b.wantDiagnoses(t, 0, "OK all.*\nOK a payment is waiting for confirmation")

		// Every member switches to btcd.
		b.change(func(*market.Market) { b.node.NoTRUC = true })
		b.mine(1)
		b.mine(1)
		b.wantDiagnoses(t, 0, rejectionWarning)
	})
}

// TestPermanentlyRejectedCancellationDoesNotAskForABump checks rule wallet-20.
func TestPermanentlyRejectedCancellationDoesNotAskForABump(t *testing.T) {
	node := &rejectingNode{reason: "tokens-olga"}
	inBank(t, nil, node.configure, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.payByAll(b.list("wrong", 100_000))
		b.decide(treasury.Name, must.Get(treasury.CancelProposal("wrong")))

		b.wantDiagnoses(t, 0, rejectionWarning)
		waits := b.wantPayout("wrong", treasury.Paying, 0).Waits
		if len(waits) != 1 || waits[0].Reason != wallet.WaitRejected {
			t.Fatalf("waits = %+v, want only the rejection", waits)
		}
		if !strings.Contains(waits[0].Until, "original may") {
			t.Errorf("wait = %q, want a warning that the original may confirm", waits[0].Until)
		}
	})
}

// TestPermanentRejectionOutlastsAnUnsignedBump checks rule wallet-20: neither problem hides the other.
func TestPermanentRejectionOutlastsAnUnsignedBump(t *testing.T) {
	node := &rejectingNode{reason: "tokens-olga"}
	inBank(t, nil, node.configure, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.payByAll(b.list("rent", 100_000))
		b.settle()
		for _, n := range b.founders[2:] {
			n.lose(kindReady, kindSign)
		}
		b.mine(2)

		b.wantWait(b.nodes[0], wallet.WaitSignature)
		b.wantWait(b.nodes[0], wallet.WaitRejected)
	})
}
