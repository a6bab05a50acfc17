package evidence

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/testutil/judge"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

// In these tests, the culprit signs whatever it's given, so that only the rule under test can refuse the evidence.

func wantConviction(t *testing.T, want bool, what string, e Evidence) {
	t.Helper()
	if verdict, err := verifyBytes(t, e.Bytes()); (verdict.Culprit == ids[culprit]) != want {
		t.Errorf("Verify with %s = %+v, %v, want a conviction: %t", what, verdict, err, want)
	}
}

// signedBroadcast returns the culprit's signature on a broadcast, in the wire format of package echo.
func signedBroadcast(scope Ceremony, topic string, hash []byte) []byte {
	id := scope.ID()
	preimage := slices.Concat(sized("frostfed/v1/echo send"), id[:], sized(string(ids[culprit])), sized(topic), hash)
	sig := must.Get(members[culprit].sign(preimage))
	return sig[:]
}

func twoBroadcasts(scope Ceremony, topic string, hashes ...byte) Evidence {
	proof := slices.Concat([]byte{1}, sized(string(ids[culprit])), sized(topic))
	for _, last := range hashes {
		hash := []byte{31: last}
		proof = slices.Concat(proof, hash, signedBroadcast(scope, topic, hash))
	}
	return Evidence{source: sourceEcho, ceremony: scope, proof: proof}
}

type vote struct {
	kind               byte
	slot, round, entry uint32
}

func fourVotes(scope module.Committee, votes ...vote) Evidence {
	signer := sized(string(ids[culprit]))
	proof := signer
	for _, v := range votes {
		b := binary.BigEndian.AppendUint64([]byte{v.kind}, uint64(v.slot))
		b = append(binary.BigEndian.AppendUint32(b, v.round), []byte{31: byte(v.entry)}...)
		preimage := slices.Concat(sized("frostfed/v1/agreement vote"), scope.ID[:], signer, b)
		sig := must.Get(members[culprit].sign(preimage))
		proof = slices.Concat(proof, b, sig[:])
	}
	return Evidence{source: sourceConsensus, committee: scope, proof: proof}
}

var earlierVotes = []vote{{1, 0, 0, 0}, {1, 0, 0, 1}}

func TestEquivocationBoundaries(t *testing.T) {
	for _, size := range []int{0, 1, 128, 129} {
		e := twoBroadcasts(ceremony, strings.Repeat("\x00", size), 0, 1)
		wantConviction(t, size == 1 || size == 128, fmt.Sprint("a topic of ", size), e)
	}
	for _, hashes := range [][]byte{{1}, {1, 1}, {2, 1}, {1, 2, 3}} {
		wantConviction(t, false, fmt.Sprint("hashes ", hashes), twoBroadcasts(ceremony, "topic", hashes...))
	}
}

// TestDoubleVoteBoundaries checks rule consensus-12. The two pairs don't need to be alike or in any order.
func TestDoubleVoteBoundaries(t *testing.T) {
	pairs := []struct {
		name    string
		a, b    vote
		isValid bool
	}{
		{"prevotes", vote{1, 1, 0, 1}, vote{1, 1, 0, 2}, true},
		{"precommits much later", vote{2, 1 << 31, 1 << 31, 2}, vote{2, 1 << 31, 1 << 31, 1}, true},
		{"another round of the same slot", vote{2, 0, 1, 1}, vote{2, 0, 1, 2}, false},
		{"two kinds", vote{1, 1, 0, 1}, vote{2, 1, 0, 2}, false},
		{"two slots", vote{1, 1, 0, 1}, vote{1, 2, 0, 2}, false},
		{"two rounds", vote{2, 1, 0, 1}, vote{2, 1, 1, 2}, false},
		{"one entry", vote{1, 1, 0, 1}, vote{1, 1, 0, 1}, false},
		{"no kind", vote{0, 1, 0, 1}, vote{0, 1, 0, 2}, false},
		{"round changes", vote{3, 1, 0, 1}, vote{3, 1, 0, 2}, false},
	}
	for _, p := range pairs {
		pair := []vote{p.a, p.b}
		wantConviction(t, p.isValid, p.name+" first", fourVotes(committee, slices.Concat(pair, earlierVotes)...))
		wantConviction(t, p.isValid, p.name+" last", fourVotes(committee, slices.Concat(earlierVotes, pair)...))
	}
	wantConviction(t, false, "one pair", fourVotes(committee, earlierVotes...))
}

// TestScopeBoundaries checks the limits on a committee or ceremony. It doesn't have to be one that could really exist,
// and only a committee has to include the culprit.
func TestScopeBoundaries(t *testing.T) {
	self := ids[culprit]
	crowd := []module.MemberID{self}
	for i := range protocols.MaxMembers {
		crowd = append(crowd, module.MemberID(fmt.Sprint(i)))
	}
	long := module.MemberID(strings.Repeat("x", protocols.MaxNodeID))
	scopes := []struct {
		members []module.MemberID
		isValid bool
	}{
		{nil, true}, {crowd[1:3], true}, {crowd[:1], true}, {crowd[:protocols.MaxMembers], true}, {crowd, false},
		{[]module.MemberID{self, self}, true}, {[]module.MemberID{self, ""}, false},
		{[]module.MemberID{self, long}, true}, {[]module.MemberID{self, long + "x"}, false},
	}

	votes := append([]vote{{1, 1, 0, 0}, {1, 1, 0, 1}}, earlierVotes...)
	for i, scope := range scopes {
		c := Ceremony{Federation: federation, Number: uint64(i) << 32}
		for _, id := range scope.members {
			c.Participants = append(c.Participants, Participant{ID: id})
		}
		wantConviction(t, scope.isValid, fmt.Sprint("ceremony ", i), twoBroadcasts(c, "topic", 1, 2))

		e := fourVotes(module.NewCommittee(federation, uint32(i/3), scope.members), votes...)
		wantConviction(t, scope.isValid && slices.Contains(scope.members, self), fmt.Sprint("committee ", i), e)
	}
}

// TestSizeBoundary uses a malformed dealing as padding.
func TestSizeBoundary(t *testing.T) {
	topic := generateKey(nil).sent[culprit][0].Topic
	padded := func(size int) Evidence {
		payload := make([]byte, size)
		hash := ceremony.BroadcastVerifier(nil).Hash(payload)
		proof := slices.Concat([]byte{4, 1}, dkgParams.Ceremony[:], []byte{byte(dkg.Bitcoin), threshold, culprit},
			signedBroadcast(ceremony, topic, hash[:]), binary.BigEndian.AppendUint32(nil, uint32(size))[1:], payload)
		return Evidence{source: sourceDKG, ceremony: ceremony, proof: proof}
	}

	empty := padded(0)
	room := MaxSize - len(empty.Bytes())
	wantConviction(t, true, "MaxSize bytes", padded(room))
	wantConviction(t, false, "one more byte", padded(room+1))
}

// TestResharingSessionBoundaries checks which sessions evidence against a dealer can refer to.
func TestResharingSessionBoundaries(t *testing.T) {
	var points [][]byte
	for i := range reshare.MaxMembers + 1 {
		point := must.Get(chilldkg.HostPubkeyGen(bytes32("point ", i)))
		points = append(points, point[:])
	}
	infinity := make([]byte, 33)
	negated := append([]byte{points[1][0] ^ 1}, points[1][1:]...)

	type session struct {
		version, suite                    byte
		oldT, newT, n, keyCount, dealers  int
		absent, receiver, key, share, end []byte
	}
	absent := func(n, newT int, indices ...byte) func(*session) {
		return func(s *session) { s.version, s.n, s.newT, s.absent = 2, n, newT, sized(string(indices)) }
	}
	valid := map[string]func(*session){
		"one dealer":            func(s *session) { s.oldT, s.dealers = 1, 1 },
		"the most dealers":      func(s *session) { s.oldT, s.dealers = 128, 128 },
		"low thresholds":        func(s *session) { s.oldT, s.dealers, s.n = 1, 128, 128 },
		"unanimous receivers":   func(s *session) { s.newT, s.n = 128, 128 },
		"the most keys":         func(s *session) { s.keyCount = 64 },
		"the last suite":        func(s *session) { s.suite = 4 },
		"a share at infinity":   func(s *session) { s.share = infinity },
		"an invalid share":      func(s *session) { s.share = bytes.Repeat([]byte{0xff}, 33) },
		"a third absent":        absent(6, 4, 0, 5),
		"a quarter absent":      absent(4, 2, 1),
		"many absent receivers": absent(30, 2, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9),
	}
	invalid := map[string]func(*session){
		"no old threshold":          func(s *session) { s.oldT = 0 },
		"too few dealers":           func(s *session) { s.oldT = 4 },
		"too many dealers":          func(s *session) { s.dealers = 129 },
		"a new threshold of one":    func(s *session) { s.newT = 1 },
		"too few receivers":         func(s *session) { s.newT = 4 },
		"too many receivers":        func(s *session) { s.n = 129 },
		"a repeated receiver":       func(s *session) { s.receiver = points[1] },
		"a negated receiver":        func(s *session) { s.receiver = negated },
		"a receiver at infinity":    func(s *session) { s.receiver = infinity },
		"no keys":                   func(s *session) { s.keyCount = 0 },
		"too many keys":             func(s *session) { s.keyCount = 65 },
		"a key at infinity":         func(s *session) { s.key = infinity },
		"an invalid key":            func(s *session) { s.key = bytes.Repeat([]byte{0xff}, 33) },
		"an unknown suite":          func(s *session) { s.suite = 5 },
		"version 0":                 func(s *session) { s.version = 0 },
		"version 3":                 func(s *session) { s.version = 3 },
		"a trailing byte":           func(s *session) { s.end = []byte{0} },
		"an empty absent list":      absent(6, 2),
		"over a third absent":       absent(5, 2, 0, 1),
		"fewer present than needed": absent(6, 5, 0, 5),
		"an absent stranger":        absent(6, 2, 6),
		"a repeated absence":        absent(6, 2, 1, 1),
		"descending absences":       absent(6, 2, 1, 0),
		"an absence with two keys":  func(s *session) { s.version, s.absent, s.keyCount = 2, []byte{1, 0}, 2 },
	}

	u32 := func(v int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(v)) }
	for want, changes := range map[bool]map[string]func(*session){true: valid, false: invalid} {
		for name, change := range changes {
			s := session{version: 1, oldT: 2, newT: 2, n: 3, keyCount: 1, dealers: 3}
			s.receiver, s.key, s.share = points[0], points[0], points[0]
			change(&s)
			key := slices.Concat(s.key, bytes.Repeat(s.share, s.dealers))
			encoded := slices.Concat([]byte("FFRS"), []byte{s.version, s.suite}, federation[:], u32(0), u32(s.oldT),
				u32(s.newT), u32(s.n), u32(s.keyCount), s.receiver, slices.Concat(points[1:s.n]...), s.absent,
				u32(s.dealers), bytes.Repeat(key, s.keyCount), s.end)

			var verdict []any
			parsed, err := reshare.ParseSession(encoded)
			if err == nil {
				verdict = []any{parsed.ID(), parsed.DealingSize()}
			}
			judge.Record(t, recording.Setup{Name: "reshare-session"}, encoded, err, verdict...)
			if (err == nil) != want {
				t.Errorf("ParseSession with %s = %v, want success: %t", name, err, want)
			}
		}
	}
}

// TestDealerIsWhoeverSignedTheDealing checks rule resharing-11. A session doesn't list the dealers' IDs, and a signed
// dealing that fails the public checks isn't evidence.
func TestDealerIsWhoeverSignedTheDealing(t *testing.T) {
	r := newResharing(false)
	complaint := r.complaint()
	signed := func(signer int, dealing []byte) *Evidence {
		sig := must.Get(members[signer].sign(DealingPreimage(federation, r.session.ID(), dealing)))
		return FromDealing(r.session, ids[signer], dealing, sig, complaint)
	}

	if verdict, err := verifyBytes(t, signed(victim, r.dealing).Bytes()); verdict.Culprit != ids[victim] {
		t.Errorf("Verify of a dealing that its victim signed = %+v, %v, want the victim's conviction", verdict, err)
	}
	mustProveNothing(t, "a malformed dealing", signed(culprit, r.dealing[1:]))
}
