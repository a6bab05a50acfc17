package signer

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// These tests stand in for the log themselves. Package internal/sim uses the real one.

// newProtectedCluster returns members whose key "app" has double-sign protection.
func newProtectedCluster(tb testing.TB, members int) *cluster {
	c := newCluster(tb, members, members)
	for _, n := range c.nodes {
		key := n.keys["app"]
		key.DoubleSignProtection = true
		n.keys["app"] = key
	}
	return c
}

func order(reference, text string) RequestParams {
	p := hashRequest(text)
	p.Reference = reference
	return p
}

// motion returns the only proposal that the node lists.
func (n *node) motion() module.Motion {
	n.cluster.Helper()
	listed := n.reactor.Proposing(n)
	if len(listed) != 1 {
		n.cluster.Fatalf("%s lists %d proposals, want 1", n.id, len(listed))
	}
	return module.Motion{Kind: module.Proposal, Body: listed[0].Body, Author: n.id, Deadline: listed[0].Deadline}
}

// decide applies a decision on the given nodes, and gives them time to sign.
func (c *cluster) decide(motion module.Motion, nodes ...*node) {
	c.Helper()
	for _, n := range nodes {
		if err := n.cfg.Module.Decide(nil, motion); err != nil {
			c.Fatalf("deciding at %s: %v", n.id, err)
		}
		n.settle()
	}
	c.run(5 * hop)
}

// TestFirstDecisionWins checks rules signer-14 and signer-15: nobody signs before the decision, and the loser learns
// the winner, even if it is the last to see the decision.
func TestFirstDecisionWins(t *testing.T) {
	c := newProtectedCluster(t, 4)
	loser, winner := c.nodes[0], c.nodes[1]
	lost, won := loser.propose(order("7", "a")), winner.propose(order("7", "b"))
	c.run(minute)
	loser.wantWait(lost, WaitBinding)

	first, second := winner.motion(), loser.motion()
	for _, n := range c.nodes {
		if err := errors.Join(n.reactor.Review(n, first), n.reactor.Review(n, second)); err != nil || len(n.tasks) > 0 {
			t.Fatalf("%s: review = %v, with %d signing tasks; want two yes votes and no task", n.id, err, len(n.tasks))
		}
	}

	c.decide(first, c.nodes[1:]...)
	winner.wantSignature(won)
	loser.wantState(lost, Open)

	c.decide(first, loser)
	loser.restart()
	got := loser.wantState(lost, ReferenceConflict).Winner
	if got.ID != won || !got.Payload.equal(new(order("7", "b").Payload)) {
		t.Errorf("winner = %+v, want request %v with its payload", got, won)
	}

	for _, n := range c.nodes {
		if err := n.cfg.Module.Decide(nil, second); !errors.Is(err, errBound) || len(n.asked) != 2 {
			t.Errorf("%s: second decision = %v after %d validations, want errBound after 2", n.id, err, len(n.asked))
		}
	}
}

// A signaturePath is one way for signatures to reach the proposer, n. It runs up to the last step and returns that
// step, so that a test can change the bindings at the last moment. The peer starts out disconnected.
type signaturePath func(n, peer *node, id module.Hash, signatures [][]byte) (deliver func())

var signaturePaths = map[string]signaturePath{
	"offer": func(n, peer *node, id module.Hash, signatures [][]byte) func() {
		return func() { n.receiveMessage(peer, message{typ: msgSignatures, id: id, signatures: signatures}) }
	},
	"offer after a restart": func(n, peer *node, id module.Hash, signatures [][]byte) func() {
		n.validator = hang
		n.restart()
		return func() { n.receiveMessage(peer, message{typ: msgSignatures, id: id, signatures: signatures}) }
	},
	"offer being verified": func(n, peer *node, id module.Hash, signatures [][]byte) func() {
		offer := message{typ: msgSignatures, id: id, signatures: signatures}
		n.apply(n.reactor.Handle(n, module.Message{From: peer.id, Body: codec.Write(offer.layout)}))
		verification, _, _ := n.reactor.Advance(n)
		return func() { n.do(verification) }
	},
	"DONE message": func(n, peer *node, id module.Hash, signatures [][]byte) func() {
		// This is the sign package's encoding of DONE for the first batch, with one 64-byte signature.
		done := slices.Concat([]byte{5}, id[:], []byte{0, 0, 0, 0, 1, 0, 64}, signatures[0])
		return func() {
			n.applySigning(n.machine.Step(n.Now(), peer.id, done))
			n.settle()
		}
	},
	"own session": func(n, peer *node, _ module.Hash, _ [][]byte) func() {
		peer.reconnect()
		n.cluster.run(2 * hop) // If the members are signing, the peer's partial signature is now in flight.

		// Any other message would make the reactor advance before the session completes.
		n.cluster.queue = slices.DeleteFunc(n.cluster.queue, func(d delivery) bool {
			return d.Protocol != protocols.Sign
		})
		return func() { n.cluster.run(hop) }
	},
	"driver": func(n, peer *node, id module.Hash, signatures [][]byte) func() {
		return func() {
			n.do(n.reactor.Signed(n, id, signatures))
			peer.reconnect() // The reactor doesn't keep a result that it never asked for.
		}
	},
}

// TestSignedRequiresTheBinding checks that a request only ends as signed if its payload won the reference, wherever the
// signature came from (spec signer-7, signer-9, signer-14, signer-22). Signatures don't cover the reference, so a
// faulty member can replay one.
func TestSignedRequiresTheBinding(t *testing.T) {
	// The log makes its decisions before the signatures set out, just before they arrive, or afterward.
	tests := map[string]struct {
		before, during, after string
		want                  State
	}{
		"never bound":        {want: Open},
		"won before":         {before: "win", want: Signed},
		"won in flight":      {during: "win", want: Signed},
		"won afterward":      {after: "win", want: Signed},
		"lost before":        {before: "lose", want: ReferenceConflict},
		"lost in flight":     {during: "lose", want: ReferenceConflict},
		"lost afterward":     {after: "lose", want: ReferenceConflict},
		"too old afterward":  {after: "evict", want: ReferenceTooOld},
		"won, then too old":  {before: "win", during: "evict", want: ReferenceTooOld},
		"too old once final": {before: "win", after: "evict", want: Signed},
	}
	params, rival := order("8", "a"), order("8", "b")
	params.IdempotencyKey, rival.IdempotencyKey = "k", "k"
	replayed := [][]byte{must.Get(schnorr.Sign(appSecret, params.Payload.Data)).Serialize()}

	for pathName, path := range signaturePaths {
		for name, test := range tests {
			t.Run(pathName+"/"+name, func(t *testing.T) {
				c := newProtectedCluster(t, 2)
				n, peer := c.nodes[0], c.nodes[1]
				n.cfg.Module.window, peer.cfg.Module.window = 1, 1
				id := n.propose(params)
				peer.propose(rival)
				c.run(2 * hop)
				peer.disconnect()

				motions := map[string][]module.Motion{
					"win":   {n.motion()},
					"lose":  {peer.motion()},
					"evict": {bindMotion(9, rival.Payload), bindMotion(10, rival.Payload)},
				}
				for _, motion := range motions[test.before] {
					c.decide(motion, n, peer)
				}
				deliver := path(n, peer, id, replayed)
				for _, motion := range motions[test.during] {
					// Reactors don't advance while a member is catching up with the log.
					must.Do(t, n.cfg.Module.Decide(nil, motion))
					must.Do(t, peer.cfg.Module.Decide(nil, motion))
				}
				deliver()
				if test.before == "" && test.during == "" {
					n.wantState(id, Open)
				}

				n.settle()
				peer.settle()
				for _, motion := range motions[test.after] {
					c.decide(motion, n, peer)
				}
				c.run(second)

				if result := n.wantState(id, test.want).Result; test.want == Signed {
					n.wantSignature(id)
				} else if len(result) > 0 {
					t.Errorf("result = %x, want none", result)
				}
				if len(n.faults) > 0 {
					t.Errorf("faults = %+v, want none: the sender may just be ahead in the log", n.faults)
				}

				// A retry returns the stored outcome, but only for the same payload and reference.
				n.restart()
				n.wantState(n.propose(params), test.want)
				otherReference := params
				otherReference.Reference = "11"
				for _, p := range []RequestParams{rival, otherReference} {
					if status, _ := n.reactor.Repeated(n, p); status.State == Signed {
						t.Errorf("a different request for reference %s got the stored signature", p.Reference)
					}
				}
			})
		}
	}
}

// TestOversizedOfferDoesNotWaitForTheBinding checks that a faulty member can't fill the proposer's memory with offers.
func TestOversizedOfferDoesNotWaitForTheBinding(t *testing.T) {
	c := newProtectedCluster(t, 2)
	n, peer := c.nodes[0], c.nodes[1]
	id := n.propose(order("8", "a"))
	c.run(2 * hop)

	junk := slices.Repeat([][]byte{make([]byte, schnorr.SignatureSize)}, 2)
	n.receiveMessage(peer, message{typ: msgSignatures, id: id, signatures: junk})

	n.wantState(id, Open)
	if len(n.faults) != 1 || n.faults[0].Kind != FaultBadSignature {
		t.Errorf("faults = %+v, want one %s", n.faults, FaultBadSignature)
	}
}

// TestLoserGetsEveryWinnerSigned checks rules signer-9, signer-12 and signer-14. A hostile payload must either be
// invalid or be signable using the guide's recipe, both under one idempotency key and again after a restart.
func TestLoserGetsEveryWinnerSigned(t *testing.T) {
	hash := make([]byte, 32)
	withFields := func(count int) Payload {
		data, _ := keyPathPSBT(1)
		packet := must.Get(Payload{Kind: PSBT, Data: data}.Packet())
		in := psbt.PInput{WitnessUtxo: packet.Inputs[0].WitnessUtxo}
		for i := range count - 1 {
			in.Unknowns = append(in.Unknowns, &psbt.Unknown{Key: []byte{0xf0, byte(i)}, Value: []byte{1}})
		}
		packet.Inputs[0] = in
		return Payload{Kind: PSBT, Data: must.Get(bitcoin.EncodePSBT(packet))}
	}

	payloads := map[string]struct {
		Payload
		refusal string
	}{
		"hash":                {Payload{Kind: BIP340, Data: hash}, ""},
		"hash with a path":    {Payload{Kind: BIP340, Data: hash, Path: []uint32{1}}, "a path"},
		"hash with a tweak":   {Payload{Kind: BIP340, Data: hash, Taproot: true}, "tweak with a raw hash"},
		"hash with a root":    {Payload{Kind: BIP340, Data: hash, Taproot: true, MerkleRoot: hash}, "a Merkle root"},
		"message":             {Payload{Kind: BIP322, Data: hash, Path: []uint32{0, 1}}, ""},
		"message with a root": {Payload{Kind: BIP322, Data: hash, MerkleRoot: hash}, "a Merkle root"},
		"255 fields":          {withFields(255), ""},
		"256 fields":          {withFields(256), "more than 256 fields"},
	}
	for name, row := range payloads {
		t.Run(name, func(t *testing.T) {
			c := newProtectedCluster(t, 2)
			n, rival := c.nodes[0], c.nodes[1]
			if row.refusal != "" {
				n.receiveRequest(rival, "", func(r *Request) { r.Reference, r.Payload = "7", row.Payload })
				if got := c.lastVerdict(); got.Vote != Refuse || !strings.Contains(got.Reason, row.refusal) {
					t.Errorf("verdict = %+v, want a refusal with %q", got, row.refusal)
				}
				return
			}

			rival.propose(RequestParams{Key: "app", Reference: "7", Payload: row.Payload})
			c.run(2 * hop)
			c.decide(rival.motion(), c.nodes...)
			for range 2 {
				p := order("7", "a")
				p.IdempotencyKey = "order 7"
				p.Payload = n.wantState(n.propose(p), ReferenceConflict).Winner.Payload
				id := n.propose(p)
				c.run(second)
				if result := n.wantState(id, Signed).Result; row.Kind == PSBT {
					must.Get(bitcoin.DecodePSBT(result))
				}
				n.restart()
			}
		})
	}
}

// TestSuccessorInheritsTheReferences checks rules signer-14 and signer-15: a successor key doesn't sign a retired key's
// winner or its rivals, and doesn't expose that key's payload.
func TestSuccessorInheritsTheReferences(t *testing.T) {
	c := newProtectedCluster(t, 1)
	n := c.nodes[0]
	won := n.propose(order("7", "a"))
	c.decide(n.motion(), n)

	successor := n.keys["app"]
	_, public := btcec.PrivKeyFromBytes([]byte("successor"))
	successor.Name = "app/2"
	successor.Public = public.SerializeCompressed()
	n.keys = map[string]keys.Key{successor.Name: successor}

	for _, p := range []RequestParams{order("7", "a"), order("7", "b")} {
		p.Key = successor.Name
		got := n.wantState(n.propose(p), ReferenceConflict).Winner
		if !reflect.DeepEqual(got, Winner{ID: won, Key: "app"}) {
			t.Errorf("winner = %+v, want only the ID %v and the key", got, won)
		}
	}
}

// TestRequestWithTooOldReferenceEnds checks rule signer-22 at each stage of a request whose proposer is the last to see
// the watermark. An earlier outcome is kept, and later requests don't reach a validator.
func TestRequestWithTooOldReferenceEnds(t *testing.T) {
	outcomes := map[string]State{
		"validating":         ReferenceTooOld,
		"proposed":           ReferenceTooOld,
		"bound":              ReferenceTooOld,
		"signed":             Signed,
		"reference_conflict": ReferenceConflict,
		"canceled":           Canceled,
	}
	for stage, want := range outcomes {
		t.Run(stage, func(t *testing.T) {
			c := newProtectedCluster(t, 2)
			n, other := c.nodes[0], c.nodes[1]
			n.cfg.Module.window, other.cfg.Module.window = 1, 1
			if stage == "validating" {
				other.validator = hang
			}

			p, rival := order("7", "a"), order("7", "b")
			p.IdempotencyKey, rival.IdempotencyKey = "k", "k"
			id := n.propose(p)
			c.run(2 * hop)
			switch stage {
			case "bound":
				c.decide(n.motion(), n)
			case "signed":
				c.decide(n.motion(), n, other)
			case "reference_conflict":
				c.decide(bindMotion(7, rival.Payload), n, other)
			case "canceled":
				n.cancel(id)
			}

			for _, member := range []*node{other, n} {
				c.decide(bindMotion(9, p.Payload), member)
				c.decide(bindMotion(10, p.Payload), member)
			}
			n.restart()

			got := n.wantState(n.propose(p), want)
			if got.ID != id {
				t.Errorf("a retry returned request %v, want %v", got.ID, id)
			}
			if got.Winner.Key != "" {
				t.Errorf("a retry reported winner %+v, want none", got.Winner)
			}
			if (got.Reason == ErrReferenceTooOld.Error()) != (want == ReferenceTooOld) {
				t.Errorf("reason = %q in state %v, want ErrReferenceTooOld exactly when too old", got.Reason, want)
			}

			for _, late := range []RequestParams{order("7", "a"), rival, order("8", "a"), order("9", "a")} {
				n.wantState(n.propose(late), ReferenceTooOld)
			}
			c.run(second)
			if got := n.reactor.LowWatermark("app/2"); got != "9" {
				t.Errorf("watermark = %q, want 9", got)
			}
			if err := n.cfg.Module.Decide(nil, bindMotion(7, p.Payload)); !errors.Is(err, errBound) {
				t.Errorf("late decision: %v, want %v", err, errBound)
			}
			if len(other.asked) > 1 {
				t.Errorf("the validator was asked %d times, want at most once", len(other.asked))
			}
		})
	}
}

// TestBindingReplacesVerdicts checks rule signer-16: if the proposer dies, another member gets the signature,
// regardless of what lagging members' validators said in the meantime.
func TestBindingReplacesVerdicts(t *testing.T) {
	c := newProtectedCluster(t, 7)
	dead, heir, slow := c.nodes[0], c.nodes[1], c.nodes[2]
	dead.propose(order("7", "a"))
	c.run(2 * hop)
	motion := dead.motion()
	dead.disconnect()
	setValidators(always(Refuse, "already paid"), c.nodes...)
	slow.validator = hang

	c.decide(motion, heir)
	id := heir.propose(order("7", "a"))
	c.run(second)

	c.decide(motion, slow)
	slow.do(slow.reactor.Verdict(slow, slow.canceled[0], Verdict{Vote: Refuse}))
	c.decide(motion, c.nodes[3:6]...)
	c.run(minute)

	heir.wantSignature(id)
	if got := verdictOf(heir.wantState(id, Signed), c.nodes[3]); got.Vote != Approve || got.Cause != CauseBinding {
		t.Errorf("verdict of a member that refused = %+v, want the binding as its reason", got)
	}
	if len(heir.asked) != 1 {
		t.Errorf("%s asked its validator %d times, want no calls after the decision", heir.id, len(heir.asked))
	}
}

// TestVoteIsOnlyForTheApprovedRequest checks rule signer-15.
func TestVoteIsOnlyForTheApprovedRequest(t *testing.T) {
	c := newProtectedCluster(t, 4)
	proposer, voter, refuser := c.nodes[0], c.nodes[1], c.nodes[3]
	refuser.validator = always(Refuse, "no")
	id := proposer.propose(order("7", "a"))
	proposer.restart()
	c.run(2 * hop)
	motion := proposer.motion()

	wantVote := func(what string, n *node, motion module.Motion, isYes bool) {
		t.Helper()
		if err := n.reactor.Review(n, motion); (err == nil) != isYes {
			t.Errorf("%s: review = %v, want a yes: %v", what, err, isYes)
		}
	}

	wantVote("the approved request", voter, motion, true)
	wantVote("after a refusal", refuser, motion, false)

	forgeries := map[string]module.Motion{
		"another author":   {Body: motion.Body, Author: refuser.id, Deadline: motion.Deadline},
		"a later deadline": {Body: motion.Body, Author: proposer.id, Deadline: motion.Deadline + 1},
		"no deadline":      {Body: motion.Body, Author: proposer.id},
	}
	for what, forged := range forgeries {
		wantVote(what, voter, forged, false)
	}

	for i := range motion.Body {
		forged := motion
		forged.Body = bytes.Clone(motion.Body)
		forged.Body[i]++
		wantVote("a changed byte", voter, forged, false)
	}

	voter.jump = DefaultLifetime
	wantVote("after the deadline", voter, motion, false)
	voter.jump = 0

	voter.reactor.cfg.PauseOf = func(module.MemberID) (string, bool) { return "", true }
	wantVote("during a pause (signer-17)", voter, motion, false)
	voter.reactor.cfg.PauseOf = nil

	proposer.cancel(id)
	c.run(hop)
	wantVote("after the cancellation", voter, motion, false)
	if len(proposer.reactor.Proposing(proposer)) > 0 {
		t.Error("the proposer still lists a canceled request")
	}
}

// TestCancelingWithdrawsImmediately checks rule signer-15. While the log is idle, the driver calls Proposing only after
// Advance has reported a change.
func TestCancelingWithdrawsImmediately(t *testing.T) {
	c := newProtectedCluster(t, 4)
	n := c.nodes[0]
	id := n.propose(order("7", "a"))
	c.run(2 * hop)
	if _, _, err := n.reactor.Cancel(n, id); err != nil {
		t.Fatal(err)
	}
	for i, want := range []bool{true, false} {
		if _, changed, _ := n.reactor.Advance(n); changed != want {
			t.Errorf("call %d of Advance: changed = %v, want %v", i+1, changed, want)
		}
	}
}

// TestReferenceMustFitTheKey checks rule signer-14, both on an honest proposer and on members that receive a faulty
// proposer's request.
func TestReferenceMustFitTheKey(t *testing.T) {
	protected, plain := newProtectedCluster(t, 2), newCluster(t, 2, 2)
	long := strings.Repeat("7", MaxReference+1)
	const syntax = "NUMBER/TEXT"
	reasons := map[string]string{
		"7":       "does not accept a reference",
		"":        "requires a reference",
		"7/7\n":   "printable",
		long:      "128 bytes",
		"order 7": syntax,
		"07":      syntax,
		"+7":      syntax,
		"-7":      syntax,
		"7 ":      syntax,
		"7.0":     syntax,
		"7/":      syntax,
		"/7":      syntax,
		"٧":       syntax,
	}
	for reference, reason := range reasons {
		c := protected
		if reference == "7" {
			c = plain
		}
		proposer := c.nodes[0]
		n := c.nodes[1]
		p := order(reference, "a")
		_, _, err := proposer.reactor.Request(proposer, p)
		if !errors.Is(err, ErrInvalid) || !errors.Is(err, ErrInvalidReference) ||
			!strings.Contains(err.Error(), reason) {
			t.Errorf("reference %q: error = %v, want ErrInvalidReference with %q", reference, err, reason)
		}

		m := message{typ: msgRequest, request: Request{
			Key:       p.Key,
			PublicKey: n.keys[p.Key].Public,
			Payload:   p.Payload,
			Deadline:  n.Date() + minute,
			Reference: strings.ReplaceAll(reference, "\n", "?"),
		}}
		n.receive(proposer, bytes.ReplaceAll(codec.Write(m.layout), []byte("7?"), []byte("7\n")))
		if len(n.asked) > 0 {
			t.Errorf("reference %q reached the validator", reference)
		}
	}

	n := protected.nodes[0]
	p := order("7", "a")
	p.IdempotencyKey = "k"
	n.propose(p)
	p.Reference = "8"
	if _, _, err := n.reactor.Request(n, p); !errors.Is(err, ErrIdempotency) {
		t.Errorf("another reference with the same idempotency key: error = %v, want ErrIdempotency", err)
	}
}

// TestDigestCoversExactlyWhatIsSigned checks rule signer-14. If a vector changes, the winners of existing bindings can
// no longer be signed.
func TestDigestCoversExactlyWhatIsSigned(t *testing.T) {
	digest := func(p Payload) string { return must.Get(newPlan(testKeys()["app"], p)).digest.String() }
	raw := hashRequest("a").Payload
	data, _ := keyPathPSBT(2)
	spend := Payload{Kind: PSBT, Data: data}
	for want, payload := range map[string]Payload{
		"97def9ed657a59a7e436dcde640b80601755dc7706761bcdd798ef6b49de9eff": raw,
		"50c2d873787f19b13ff536ee63fec3dbf188929cee115a9b3a5f12b94664e6c2": spend,
	} {
		if got := digest(payload); got != want {
			t.Errorf("digest of the %v payload = %s, want %s", payload.Kind, got, want)
		}
	}
	if digest(Payload{Kind: BIP340, Data: raw.Data, Taproot: true}) == digest(raw) {
		t.Error("the digest does not cover the signing key")
	}
	packet := must.Get(spend.Packet())
	packet.Inputs[0].TaprootInternalKey = nil
	if digest(Payload{Kind: PSBT, Data: must.Get(bitcoin.EncodePSBT(packet))}) != digest(spend) {
		t.Error("the digest covers the encoding or an optional field")
	}
	packet.UnsignedTx.LockTime++
	if digest(Payload{Kind: PSBT, Data: must.Get(bitcoin.EncodePSBT(packet))}) == digest(spend) {
		t.Error("the digest does not cover the transaction")
	}
}

// TestDigestCoversAllOfALongMessage checks rules signer-14 and signer-18. A refusal applies to every payload with the
// same digest.
func TestDigestCoversAllOfALongMessage(t *testing.T) {
	for kind, key := range map[Kind]keys.Key{BIP322: testKeys()["app"], RFC9591: {Suite: rfc9591.Ed25519}} {
		payload := Payload{Kind: kind, Data: make([]byte, 10_000)}
		for _, i := range []int{0, 5000, 9999} {
			before := must.Get(newPlan(key, payload)).digest
			payload.Data[i]++
			if must.Get(newPlan(key, payload)).digest == before {
				t.Errorf("the digest of a %v payload does not cover byte %d", kind, i)
			}
		}
	}
}

// TestBindingCoversOneReferenceOfOneSeries checks rule signer-14 with three open requests that have the same digest.
func TestBindingCoversOneReferenceOfOneSeries(t *testing.T) {
	c := newProtectedCluster(t, 1)
	n := c.nodes[0]
	twin := n.keys["app"]
	twin.Name = "twin"
	n.keys[twin.Name] = twin
	otherSeries := order("7", "a")
	otherSeries.Key = twin.Name

	id := n.propose(order("7", "a"))
	motion := n.motion()
	others := []module.Hash{n.propose(order("7/x", "a")), n.propose(otherSeries)}
	c.decide(motion, n)

	n.wantSignature(id)
	for _, other := range others {
		n.wantWait(other, WaitBinding)
	}
}

// TestLosingRequestIsNeitherApprovedNorRefused checks rule signer-15. A refusal would end the request before its
// proposer, who is behind in the log, could learn that a rival won.
func TestLosingRequestIsNeitherApprovedNorRefused(t *testing.T) {
	c := newProtectedCluster(t, 2)
	proposer, n := c.nodes[0], c.nodes[1]
	c.decide(bindMotion(7, hashRequest("b").Payload), n)

	id := proposer.propose(order("7", "a"))
	c.run(hop)
	n.answer(id, Refuse, nil)
	c.run(hop)

	if got := verdictOf(proposer.wantState(id, Open), n); got.Vote != RetryLater {
		t.Errorf("verdict = %+v, want RetryLater", got)
	}
}

// TestAdvanceReportsVoteChanges checks rule signer-15. While the log is idle, the driver only casts or retracts a vote
// after Advance reports a change.
func TestAdvanceReportsVoteChanges(t *testing.T) {
	c := newProtectedCluster(t, 2)
	n, peer := c.nodes[0], c.nodes[1]
	n.validator = hang
	id := n.propose(order("7", "a"))
	wantOneChange := func(cause string) {
		t.Helper()
		for i, want := range []bool{true, false} {
			if _, changed, _ := n.reactor.Advance(n); changed != want {
				t.Errorf("Advance call %d after %s: changed = %t, want %t", i+1, cause, changed, want)
			}
		}
	}

	n.apply(n.reactor.Verdict(n, n.hanging[0], Verdict{Vote: Approve}))
	wantOneChange("the validator's approval")

	approval := message{typ: msgVerdict, id: id, verdict: Verdict{Vote: Approve}}
	n.apply(n.reactor.Handle(n, module.Message{From: peer.id, Body: codec.Write(approval.layout)}))
	wantOneChange("reaching a quorum")

	fx, err := n.reactor.Answer(n, id, AnswerParams{Verdict: Verdict{Vote: Refuse}})
	must.Do(t, err)
	n.apply(fx)
	wantOneChange("the operator's refusal")
}
