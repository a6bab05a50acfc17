package sign

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols"
)

// forged verifies a proof whose culprit has attested a changed statement or key.
func forged(t *testing.T, f protocols.Fault, change func(st *statement, info *[]byte)) error {
	var info, body []byte
	var st statement
	if !codec.Read(slices.Clone(f.Proof), func(c *codec.Codec) { layoutProof(c, &info, &body, new([64]byte)) }) ||
		!codec.Read(body, st.layout) {
		t.Fatal("the genuine proof does not decode")
	}

	change(&st, &info)
	st.group = memberkey.Hash(groupTag, info)
	proof := encodeProof(info, st.encode(), [64]byte(hostSign(st.signer, st.preimage())))
	return refusal.Of(verifyAndRecord(t, proof))
}

func TestSharesAndProofsAreRefusedWithTheReason(t *testing.T) {
	keys := keysByScheme(t)
	taproot := oneProof(t, keys["bip445"])
	ed := oneProof(t, keys["rfc9591"])

	forge := func(f protocols.Fault, change func(*statement, *[]byte)) error { return forged(t, f, change) }
	bind := func(suite string, tweaks, modes int) error {
		s, err := keys[suite][0].Share.open(0)
		must.Do(t, err)
		item := Item{Message: make([]byte, 32), Tweaks: make([][32]byte, tweaks), XOnly: make([]bool, modes)}
		return refusal.Of(s.bind([]Item{item}))
	}

	refusal.Check(t, refusal.Table{
		{"a place beyond the key", refusal.Of(keys["bip445"][0].Share.open(3)), errForeignShare.Error()},
		{"another member's share", refusal.Of(keys["rfc9591"][0].Share.open(1)), errForeignShare.Error()},
		{"too many tweaks", bind("bip445", maxTweaks+1, maxTweaks+1), errItem.Error()},
		{"a tweak for Ed25519", bind("rfc9591", 1, 0), errItem.Error()},
		{"a tweak's mode for Ed25519", bind("rfc9591", 0, 1), errItem.Error()},
		{"no key", forge(taproot, func(_ *statement, info *[]byte) { *info = (*info)[:1] }), malformed("key").Error()},
		{"a long key", forge(taproot, func(_ *statement, info *[]byte) { *info = append(slices.Clip(*info), 0) }),
			malformed("key").Error()},
		{"a stranger", forge(taproot, func(st *statement, _ *[]byte) { st.signer = "mallory" }), "not a signer"},
		{"uneven nonces", forge(ed, func(st *statement, _ *[]byte) { st.items[1].aggNonces = nil }), "a nonce has"},
		{"a third signer", forge(ed, func(st *statement, _ *[]byte) { st.signerIDs = all(3) }), errNonceCount.Error()},
	})
}

func TestOnlyOtherParticipantsGetNonces(t *testing.T) {
	w := newKeyWorld(t, 1, dealBitcoin(1, 2, 4, []int{0, 1, 2}), nil)
	w.approve(1, reqID(1), w.items(1))
	w.Run(1000)

	m := w.nodes[1].M
	need := message{kind: kindNeed, batch: batchID{request: reqID(1)}}
	senders := map[protocols.NodeID][]string{
		"mallory": {FaultNotMember},
		name(1):   {FaultNotMember}, // the receiver itself
		name(3):   nil,              // a member without a share
	}

	for from, faults := range senders {
		fx := m.Step(w.Now, from, need.encode())
		fx.Append(m.Resync(w.Now, from))
		wantFault(t, fx.Faults, faults...)
		if len(fx.Send)+len(fx.Work) > 0 {
			t.Errorf("%s caused effects %+v, want no messages or work", from, fx)
		}
	}
}

// A signed batch can leave the history while another batch keeps its request open.
func TestSignedBatchGetsNoNonces(t *testing.T) {
	w := newWorld(t, 1, 2, 3, nil)
	m := w.nodes[1].M
	need := message{kind: kindNeed, batch: batchID{request: reqID(1)}}
	m.Approve(w.Now, reqID(1), w.keys[1].ID, slices.Repeat(w.items(1), maxBatch+1), name(0))
	m.finish(new(effects), m.requests[reqID(1)].batches[0], nil)
	clear(m.finished)

	if fx := m.Step(w.Now, name(2), need.encode()); len(fx.Send)+len(fx.Work) > 0 {
		t.Errorf("NEED caused effects %+v, want no messages or work", fx)
	}
}

// A signer can restart while a job prepares its session.
func TestAbandonedSessionIsNotOpened(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		w := newWorld(t, 1, 2, 2, nil)
		m := w.nodes[0].M
		m.Approve(w.Now, reqID(1), w.keys[0].ID, w.items(1), name(0))
		m.inlineLimit = 0

		b := m.open[0]
		ready := message{kind: kindReady, batch: b.batchID, digest: b.digest, list: b.states[0].pubNonces}
		job := m.Step(w.Now, name(1), ready.encode()).Work[0]
		want := 1
		if restarts {
			want = 0
			ready.list = nil
			m.Step(w.Now, name(1), ready.encode())
		}

		if fx := m.Done(w.Now, job.ID, job.Run()); len(fx.Out) != want {
			t.Errorf("restart %t: the events are %+v, want %d opened sessions", restarts, fx.Out, want)
		}
	}
}
