package sim

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/wiretap"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestRefusalsHoldAgainstAFaultyLeader checks rules signer-14 and signer-20. Mallory proposes and coordinates a
// request, and abuses her turns as the log's leader. Bob and Carol refuse the request at each stage, which leaves it
// short of a quorum.
func TestRefusalsHoldAgainstAFaultyLeader(t *testing.T) {
	level.Need(t, level.CI)
	dropRetractions := Tactic{Name: "drop retractions", propose: func(_ *agent, commands []command) []command {
		return filter(commands, func(cmd command) bool {
			return !slices.ContainsFunc(cmd.Ops, func(op replica.Op) bool { return op.Kind == replica.OpRetract })
		})
	}}
	reorder := Tactic{Name: "reorder", propose: func(_ *agent, commands []command) []command {
		slices.Reverse(commands)
		return commands
	}}

	tests := map[string][]Tactic{
		"censors votes":             {Censor},
		"censors retractions":       {dropRetractions},
		"replays and reorders":      {Replay, reorder},
		"hides entries from others": {SendSelectively, WithholdSignatures},
	}
	for name, tactics := range tests {
		t.Run(name, func(t *testing.T) {
			w := createFederation(t, Config{Founders: 4, Seed: 1, Validators: Range{0, 100}, IgnoreAlerts: true})
			options := keys.Options{DoubleSignProtection: true}
			w.Propose(w.Author(), keys.Name, keys.NewKeyProposal("once", keys.Bitcoin, options))
			w.Settle()

			partials := make(map[contribution]bool)
			collect := Tactic{Name: "collect partial signatures", receive: func(_ *agent, m channels.Received) {
				if s, ok := parseSigning(m.Protocol, m.Body); ok && s.kind == wiretap.PSig {
					partials[contribution{m.From, module.Hash(s.batch)}] = true
				}
			}}
			w.Corrupt(w.Nodes[3], append(tactics, collect)...)
			w.Run(10 * Second)

			seen := make(map[refusalStage]int)
			for delay := Time(60); delay < 460; delay += 20 {
				hasRival := delay%60 == 0
				for _, stage := range raceRefusals(w, delay, hasRival, partials) {
					seen[stage]++
				}
			}
			t.Logf("outcomes: %v", seen)
			if seen[beforeVote] == 0 || seen[afterVote] == 0 || len(partials) == 0 {
				t.Errorf("got outcomes %v and %d partial signatures; some stages were missed", seen, len(partials))
			}
		})
	}
}

// A refusalStage is how far a request had come when a member refused it.
type refusalStage int

const (
	notOpen    refusalStage = iota // the request hadn't arrived, or had ended
	beforeVote                     // the member had no vote for the binding in the log or in flight
	afterVote
	afterBinding
)

// A contribution identifies a member's partial signature for a request.
type contribution struct {
	member  module.MemberID
	request module.Hash
}

// raceRefusals has Bob and Carol refuse a new request of Mallory's after a delay, and returns when each did so.
func raceRefusals(w *World, delay Time, hasRival bool, partials map[contribution]bool) []refusalStage {
	alice, refusers, mallory := w.Nodes[0], w.Nodes[1:3], w.Nodes[3]
	key, _ := w.Key("once")

	// After a signature, both proposers propose their next bindings early.
	honest := w.Sign(alice, key.Name)
	w.propose(mallory, key.Name, w.newMessage(everybody))
	w.Until("Alice has her signature", 5*Minute, func() bool { return honest.State == signer.Signed })
	w.Run(5 * Second)

	o := w.newOrder()
	request := w.ask(mallory, key, o, w.newMessage(everybody))
	if hasRival {
		honest = w.ask(alice, key, o, w.newMessage(everybody))
	}
	w.Run(delay)

	id := request.requests[0]
	stages := make([]refusalStage, len(refusers))
	for i, n := range refusers {
		err := n.callSigner(func(local module.Local) (fx module.Effects, err error) {
			no := signer.AnswerParams{Verdict: signer.Verdict{Vote: signer.Refuse}}
			isThis := func(task module.SigningTask) bool { return task.ID == id }
			isBound := slices.ContainsFunc(n.Core.Signer.Signing(local), isThis) || n.Core.Signer.Signatures(id) != nil
			fx, err = n.Core.Signer.Answer(local, id, no)
			switch {
			case err != nil:
				stages[i] = notOpen
			case isBound:
				stages[i] = afterBinding
			case len(n.Core.Signer.StaleVotes(local)) > 0:
				stages[i] = afterVote
			default:
				stages[i] = beforeVote
			}
			return fx, err
		})
		if err != nil && !errors.Is(err, signer.ErrUnknownRequest) {
			w.failf("%v can't refuse: %v", n, err)
		}
	}
	w.Until("Alice's request has ended", 5*Minute, func() bool { return honest.State != signer.Open })
	w.Run(10 * Second)

	// A member that hadn't seen the binding can't have sent a partial signature before the refusal, and mustn't send
	// one afterward.
	for i, n := range refusers {
		isInTime := stages[i] == beforeVote || stages[i] == afterVote
		if isInTime && partials[contribution{n.ID, id}] {
			w.failf("signer-20: %v refused before the binding, after %d ms, but sent a partial signature", n, delay)
		}
	}
	areBothEarly := stages[0] == beforeVote && stages[1] == beforeVote
	if areBothEarly && (request.hasPartial || honest.State != signer.Signed) {
		w.failf("signer-20: the request won its reference although both members refused before voting, after %d ms",
			delay)
	}
	return stages
}
