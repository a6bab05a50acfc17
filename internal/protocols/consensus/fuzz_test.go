package consensus

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/alloc"
	"github.com/frostfed/frostfed/protocols"
)

// FuzzDecode checks that the encoding is canonical: anything that decodes re-encodes to the same bytes.
func FuzzDecode(f *testing.F) {
	for _, s := range samples() {
		raw := s.msg.encode()
		f.Add(raw)
		f.Add(append(bytes.Clone(raw), 0))
		f.Add(raw[:len(raw)-1])
	}
	f.Fuzz(func(t *testing.T, raw []byte) { alloc.Canonical(t, raw, 8, decode, (*message).encode, errMessage) })
}

// FuzzProofs checks that a proof is only accepted if the members really signed it.
func FuzzProofs(f *testing.F) {
	f.Add(encodeProof(withCertificate(entryA, kindPrecommit, 7, 2, 0, 1, 3)))
	doubles := doubleVoteProof{culprit: name(3), first: doubleVoteOf(3, 0), second: doubleVoteOf(3, 1)}
	f.Add(codec.Write(doubles.layout))

	f.Fuzz(func(t *testing.T, proof []byte) {
		entry, ok := VerifyProof(logID, fourMembers, drivetest.Verify, 7, proof)
		if ok && !bytes.Equal(entry, entryA.data) {
			t.Errorf("VerifyProof accepted %x, which nobody signed", entry)
		}
		if culprit, err := VerifyDoubleVotes(logID, proof, drivetest.Verify); err == nil && culprit != name(3) {
			t.Errorf("VerifyDoubleVotes convicted %q, who didn't sign anything", culprit)
		}
	})
}

// FuzzRestore checks that a corrupt record causes an error and never a panic.
func FuzzRestore(f *testing.F) {
	w := newWorld(f, 1, 4).start()
	w.decide(1, 1000)
	w.filter = func(_, _ int, msg *message) bool { return msg.kind != kindPrecommit }
	w.decide(1, 500)

	n := w.nodes[1]
	double := doubleVoteOf(3, 0)
	for _, key := range slices.Sorted(maps.Keys(n.Disk)) {
		f.Add(key, n.Disk[key])
	}
	f.Add(keyGuard, record(keyGuard, new(guard).layout).Value)
	f.Add(peerKey(keyDouble, 3), record(keyDouble, double.layout).Value)

	stored := machineRecords(n.Disk.Shuffled(w.Rand))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		records := slices.DeleteFunc(slices.Clone(stored), func(r protocols.Record) bool { return r.Key == key })
		m, _, err := New(n.config(), 1, n.log[0], append(records, protocols.Record{Key: key, Value: value}))
		if err != nil {
			if !errors.Is(err, ErrRecord) {
				t.Fatalf("New: %v, want %v", err, ErrRecord)
			}
			return
		}
		m.View()
		m.PeerUp(0, name(0))
		m.Tick(0)
	})
}

// FuzzStep checks rule consensus-14: a machine survives any message in any state, and uses bounded memory per member.
// Each byte of the script selects a message, its sender, and whether the sender connects or disconnects first.
func FuzzStep(f *testing.F) {
	first := proposal(0, 0, 0, entryA).encode()
	for _, s := range samples() {
		f.Add(first, s.msg.encode(), []byte{0x01, 0x12, 0x31})
	}
	f.Add(first, decision(0, withCertificate(entryA, kindPrecommit, 0, 0, 0, 2, 3)).encode(), []byte{0x00, 0x33, 0x21})
	f.Add(first, roundChange(0, 5, nil).encode(), []byte{0x00, 0x04, 0x21, 0x31})
	for _, k := range []kind{kindPrevote, kindRoundChange, kindDecision} {
		msg := largeMessages()[k]
		f.Add(withCompactEntry(msg).encode(), partMessage(largeCommand(1)).encode(),
			[]byte{0x00, 0x20, 0x02, 0x31, 0x00})
	}

	f.Fuzz(func(t *testing.T, a, b, script []byte) {
		n := alone(t)
		w := n.w
		w.onFault = func(*node, protocols.Fault) {}

		for _, s := range script[:min(len(script), 50)] {
			w.Now += 300
			from := name(int(s>>4) % 4)
			if s&2 != 0 {
				n.do(n.M.PeerUp(w.Now, from))
			}
			if s&4 != 0 {
				n.M.PeerDown(w.Now, from)
			}
			raw := a
			if s&1 != 0 {
				raw = b
			}
			n.do(n.M.Step(w.Now, from, bytes.Clone(raw)))
			n.tick()

			for _, p := range n.M.peers {
				if len(p.assemblies) > 3 || len(p.offers) > 3 {
					t.Fatalf("a peer has %d assemblies and %d offers, want at most 3", len(p.assemblies), len(p.offers))
				}
			}

			held := 0
			for _, ballot := range slices.Concat(n.M.ballots[:]...) {
				if x := ballot.proposal; x != nil {
					held += len(x.data) + len(x.sigs)
				}
			}
			if most := 4 * window * (len(a) + len(b) + len(entryA.data)); held > most {
				t.Fatalf("the machine holds %d bytes of proposals, want at most %d", held, most)
			}
		}
	})
}
