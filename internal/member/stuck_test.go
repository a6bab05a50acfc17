package member

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/p2p"
)

func (f *federation) wantDiagnoses(t *testing.T, node int, want string) {
	t.Helper()
	r, err := f.nodes[node].Report(f.context())
	f.must(err)
	wantDiagnoses(t, r, want)
}

// TestStuckCeremonyNamesWhoOwesAStep checks rule R10 for a member that nobody has asked for a report before.
func TestStuckCeremonyNamesWhoOwesAStep(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		n.set(func() { n.isMute = true })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, n := range f.nodes[:3] {
			go func() { _, _ = n.Key(ctx, "key", nil) }() // the diagnoses show how far it gets
		}
		f.pass()
		f.pass()
		f.wantDiagnoses(t, 0, "(.*\n)?WARNING a key ceremony is stuck without node3: the operator of node3 must")
	})
}

// Kinds of messages in package sign.
const kindReady, kindSign, kindPartial = "\x01", "\x03", "\x04"

// lose makes peers ignore the node's signing messages that have one of some prefixes. It changes their committee's
// number, because a dropped frame would hold up all later messages.
func (n *testNode) lose(prefixes ...string) {
	n.set(func() {
		n.tamper = func(frame []byte) []byte {
			for _, prefix := range prefixes {
				frame = bytes.ReplaceAll(frame, []byte("\x00\x00\x00\x01"+prefix), []byte("\x00\x00\x00\x09"+prefix))
			}
			return frame
		}
	})
}

// TestStuckTransactionNamesOnlyItsOwnSigners checks rule R10 beside a request to sign that waits for another member.
func TestStuckTransactionNamesOnlyItsOwnSigners(t *testing.T) {
	inBank(t, nil, func(cfg *loopConfig) {
		cfg.Validator = func(context.Context, signer.Validate, string) signer.Verdict {
			return signer.Verdict{Vote: signer.Approve}
		}
	}, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.each(b.founders, func(ctx context.Context, n *testNode) error {
			_, err := n.Key(ctx, "key", nil)
			return err
		})
		b.nodes[1].lose(kindPartial)
		b.nodes[2].lose(kindSign, kindPartial)
		b.nodes[3].lose(kindSign, kindReady) // so node0's sessions consist of the other three
		request, err := b.nodes[0].RequestSigning(b.context(), signer.RequestParams{
			Key:      "key",
			Payload:  signer.Payload{Kind: signer.BIP340, Data: make([]byte, 32)},
			Deadline: time.Now().Add(10 * time.Minute).UnixMilli(),
		})
		b.must(err)
		b.nodes[1].lose(kindPartial + string(request.ID[:]))
		b.payByAll(b.list("rent", 100_000))
		b.pass()
		b.pass()
		b.wantDiagnoses(t, 0, "WARNING a transaction stays unsigned without node2 and node3: the operators of")
		b.must(b.nodes[3].Pause(b.context(), "audit"))
		b.pass()
		b.wantDiagnoses(t, 0, "WARNING with node3 paused.*\nWARNING a transaction stays unsigned without node2: ")
	})
}

// TestPausesThatStopSigningBlameNobodyElse checks rule R10 at members that forgot each other's approvals in a pause.
func TestPausesThatStopSigningBlameNobodyElse(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		for _, n := range b.founders[2:] {
			n.lose(kindReady, kindSign) // so that the payout is still unsigned when they pause
		}
		b.payByAll(b.list("rent", 100_000))
		b.pass()
		for _, n := range b.founders[2:] {
			b.must(n.Pause(b.context(), "audit"))
			n.lose()
		}
		for _, n := range b.founders[:2] {
			b.pass()
			b.must(n.Pause(b.context(), "audit"))
			b.must(n.Resume(b.context()))
		}
		b.pass()
		b.pass()
		for node := range 2 {
			b.wantDiagnoses(t, node, "PROBLEM too few members sign, with node2 and node3 paused.*(\nOK .*)*")
		}
		b.must(b.nodes[2].Resume(b.context()))
		b.pass()
		b.mine(6)
		b.wantPayout("rent", treasury.Confirmed, 100_000)
	})
}

// A failingNode is a Bitcoin node that can be switched off.
type failingNode struct {
	*bank
	isDown *atomic.Bool
}

func (n failingNode) Status() (chain.NodeStatus, error) {
	if n.isDown.Load() {
		return chain.NodeStatus{}, errors.New("private")
	}
	return n.bank.Status()
}

// TestLaggingChainNamesTheMembersWithoutANode checks rule R10.
func TestLaggingChainNamesTheMembersWithoutANode(t *testing.T) {
	var isDown atomic.Bool
	inBank(t, nil, func(cfg *loopConfig) {
		if b, ok := cfg.Core.Bitcoin.Node.(*bank); ok && cfg.Name >= "node2" {
			cfg.Core.Bitcoin.Node = failingNode{b, &isDown}
		}
	}, func(t *testing.T, b *bank) {
		isDown.Store(true)
		b.mine(1)
		b.wantDiagnoses(t, 0, "OK all.*\nOK .*reading the chain: nobody")
		b.mine(1) // which is no progress
		b.pass()
		b.wantDiagnoses(t, 0, "PROBLEM .*Bitcoin nodes of node2 and node3: the operators of node2 and node3 must")
		b.wantDiagnoses(t, 2, "PROBLEM this member's Bitcoin node")
		isDown.Store(false)
		b.mine(1)
		b.wantDiagnoses(t, 0, "OK all")
	})
}

// TestStalledLogSuggestsNoRemoval checks rule M9 while t members answer, but one of them does not vote.
func TestStalledLogSuggestsNoRemoval(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		for i, want := range []int{1, 0} {
			f.pass()
			n := f.nodes[3-i]
			n.set(func() { n.isMute = true })
			f.nodes[0].events <- p2p.PeerDown{ID: f.nodes[3].card.NodeID()}
			f.pass()
			if want > 0 {
				f.must(f.nodes[0].Probe(f.context())) // the absent member may lead a round
			}
			r, err := f.nodes[0].Report(f.context())
			if err != nil || len(r.Notices) != want || want == 0 && r.Diagnose()[0].Kind != "stalled" {
				t.Errorf("notices = %v beside %v, error %v; want %d", r.Notices, r.Diagnose(), err, want)
			}
		}
	})
}
