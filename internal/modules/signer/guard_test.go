package signer

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/signer/answers"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// An emptyView has no blobs.
type emptyView struct{ module.View }

func (emptyView) Blob(module.Hash) []byte { return nil }

func TestBadInputsAreRefusedWithTheReason(t *testing.T) {
	c := newProtectedCluster(t, 2)
	n := c.nodes[0]
	id := n.propose(order("7", "a")).String()
	c.run(second)
	motion := n.motion()
	genuine := n.keys["app"]
	if err := n.cfg.Module.Check(nil, motion); err != nil {
		t.Fatal(err)
	}

	check := func(kind module.Kind, body []byte) error {
		return n.cfg.Module.Check(nil, module.Motion{Kind: kind, Body: body})
	}
	withKey := func(usable, isProtected bool) error {
		key := genuine
		key.Usable, key.DoubleSignProtection = usable, isProtected
		n.keys["app"] = key
		return n.cfg.Module.Check(nil, motion)
	}
	start := func(records ...protocols.Record) error { return NewReactor(n.cfg).Start(records) }
	answerKey := answers.Prefix + "00"
	stored := protocols.Record{Key: id, Value: n.disk[id]}
	otherKey := bytes.Replace(motion.Body, []byte("app"), []byte("xyz"), 1)
	large := &Request{Payload: Payload{Data: make([]byte, MaxOpenBytes+1)}}
	incomplete := newProtectedCluster(t, 2).nodes[0].cfg.Module
	incomplete.bindings.maps()[0].Restore([]module.Hash{{1}})

	refusal.Check(t, refusal.Table{
		{"an observation", check(module.Observation, motion.Body), errNotBinding.Error()},
		{"a truncated proposal", check(module.Proposal, motion.Body[:3]), errNotBinding.Error()},
		{"an unknown key", check(module.Proposal, otherKey), ErrUnknownKey.Error()},
		{"a key that is not usable", withKey(false, true), ErrUnknownKey.Error()},
		{"a key that signs freely", withKey(true, false), ErrUnknownKey.Error()},
		{"an unknown kind", (&Payload{Kind: 99}).check(), "unknown payload kind"},
		{"a hash as a PSBT", refusal.Of(Payload{Kind: BIP340}.Packet()), "is not a PSBT"},
		{"too many bytes", n.reactor.checkQuota(large), "can total at most"},
		{"a missing blob", incomplete.Load(emptyView{}), "is missing"},
		{"a misplaced record", start(protocols.Record{Key: "00", Value: stored.Value}), "unexpected request"},
		{"a damaged answer", start(protocols.Record{Key: answerKey, Value: []byte{1}}), answerKey},
		{"a repeated serial number", start(stored, stored), "duplicate serial number"},
	})
}

func TestAnswersAreRefusedWithTheReason(t *testing.T) {
	n := newCluster(t, 2, 2).nodes[0]
	isPaused := false
	n.cfg.HasValidator = false
	n.cfg.PauseOf = func(module.MemberID) (string, bool) { return "audit", isPaused }
	n.restart()
	ended := n.propose(hashRequest("a"))
	n.cancel(ended)
	answer := func(p AnswerParams) error { return refusal.Of(n.reactor.Answer(n, ended, p)) }

	refusal.Check(t, refusal.Table{
		{"an ended request alone", answer(AnswerParams{Verdict: Verdict{Vote: Refuse}, OnlyThis: true}), "has ended"},
	})

	isPaused = true
	refusal.Check(t, refusal.Table{
		{"an override in a pause", answer(AnswerParams{Verdict: Verdict{Vote: Approve}, Override: true}), "is paused"},
	})
}
