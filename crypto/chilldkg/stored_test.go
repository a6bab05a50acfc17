//go:build !toygroup

package chilldkg

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"flag"
	"os"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/vectortest"
)

// This file generates the stored answers in testdata. They have the same schema as the draft's official vectors, but
// use our own inputs. The results of valid cases were computed by this package, and the expected errors are written by
// hand below. See docs/security/vectors.md for what stored answers prove.

var update = flag.Bool("update", false, "rewrite the stored answers in testdata")

// TestStoredAnswersAreReproduced checks that testdata matches what this file generates.
func TestStoredAnswersAreReproduced(t *testing.T) {
	sessions := []*storedSession{newStoredSession(t, 2, 3), newStoredSession(t, 3, 4)}
	groups := func(group func(*storedSession) object) object {
		return object{"testGroups": []object{group(sessions[0]), group(sessions[1])}}
	}
	for name, content := range map[string]object{
		"hostpubkey_gen":          sessions[0].hostPubkeyGen(),
		"params_hash":             sessions[0].paramsHash(),
		"recover":                 sessions[0].recovery(),
		"participant_step1":       groups((*storedSession).participantStep1),
		"participant_step2":       groups((*storedSession).participantStep2),
		"participant_finalize":    groups((*storedSession).participantFinalize),
		"participant_investigate": groups((*storedSession).participantInvestigate),
		"coordinator_step1":       groups((*storedSession).coordinatorStep1),
		"coordinator_finalize":    groups((*storedSession).coordinatorFinalize),
		"coordinator_investigate": groups((*storedSession).coordinatorInvestigate),
	} {
		content["description"] = "Stored answers of frostfed, not the official vectors. Written by stored_test.go."
		content["totalTests"] = numberCases(content, 0)
		got, err := json.MarshalIndent(content, "", " ")
		must.Do(t, err)
		got = append(got, '\n')
		file := vectortest.OwnFile(name + "_vectors.json")
		if *update {
			must.Do(t, os.WriteFile(file, got, 0o644))
		}
		want, err := os.ReadFile(file)
		must.Do(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("%s differs from what is generated now; use -update only while the official vectors pass", file)
		}
	}
}

// TestDealVectors compares the hash of a dealing with a stored answer. The proof of knowledge at its end is our own
// addition to the draft, and the complaint vectors only verify such proofs.
func TestDealVectors(t *testing.T) {
	const want = "0fb08de366ba0fc011f4b4e132a4f1a596c6a2e1500d5c14e42515c1c37cd91b"
	if got := sha256.Sum256(newFixture(t, 2, 3, 0).deal(t, 1)); hex.EncodeToString(got[:]) != want {
		t.Errorf("SHA-256 of the dealing is %x, want %s", got, want)
	}
}

type object = map[string]any

func (h hexBytes) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h), nil }

// numberCases assigns a tcId to every case in a file or group, and returns the last one.
func numberCases(o object, last int) int {
	groups, _ := o["testGroups"].([]object)
	for _, group := range groups {
		last = numberCases(group, last)
	}
	for _, key := range []string{"validTestCases", "errorTestCases"} {
		cases, _ := o[key].([]object)
		for _, c := range cases {
			last++
			c["tcId"] = last
		}
	}
	return last
}

// fails returns an error case. The fields are pairs of name and value.
func fails(comment string, err object, fields ...any) object {
	c := object{"comment": comment, "expectedError": err}
	for field := range slices.Chunk(fields, 2) {
		c[field[0].(string)] = field[1]
	}
	return c
}

// Exceptions defined by the draft.
var (
	valueError        = object{"type": "ValueError"}
	hostSeckeyError   = object{"type": "HostSeckeyError"}
	recoveryDataError = object{"type": "RecoveryDataError"}
	faultyCoordinator = object{"type": "FaultyCoordinatorError"}
	faultyUnknown     = object{"type": "UnknownFaultyParticipantOrCoordinatorError"}
)

func faultyEither(id int) object {
	return object{"type": "FaultyParticipantOrCoordinatorError", "participantId": id}
}

var (
	notAPoint  = hexBytes(append([]byte{2}, bytes.Repeat([]byte{0xff}, 32)...)) // x exceeds the field size
	notAScalar = hexBytes(bytes.Repeat([]byte{0xff}, 32))
	zeros      = make(hexBytes, 32)
)

// patched returns a copy of b with part written at the offset.
func patched(b hexBytes, offset int, part []byte) hexBytes {
	b = bytes.Clone(b)
	copy(b[offset:], part)
	return b
}

// flipped returns a copy of b with the lowest bit of one byte inverted. At the start of a point, that negates it.
func flipped(b hexBytes, offset int) hexBytes { return patched(b, offset, []byte{b[offset] ^ 1}) }

// storedSession is an honest session, from which the cases are derived. The participants' cases are those of
// participant 1, so that there is another participant on either side.
type storedSession struct {
	tb                         testing.TB
	t, n                       int
	params                     *SessionParams
	keys, pubkeys              []hexBytes
	randoms, auxRands          []hexBytes
	pmsgs1, pmsgs2             []hexBytes
	cmsg1, cmsg2, recoveryData hexBytes
	public, private            object // the output without and with the secret share of participant 1
}

func newStoredSession(tb testing.TB, t, n int) *storedSession {
	f := newFixture(tb, t, n, 1000+n)
	s := &storedSession{tb: tb, t: t, n: n, params: f.params}
	var states []*ParticipantState1
	for i, key := range f.keys {
		pubkey, err := HostPubkeyGen(key)
		must.Do(tb, err)
		s.keys = append(s.keys, key)
		s.pubkeys = append(s.pubkeys, pubkey[:])
		s.randoms = append(s.randoms, bytes32("stored random %d of %d", i, n))
		s.auxRands = append(s.auxRands, bytes32("stored aux %d of %d", i, n))
		state, pmsg1, err := ParticipantStep1(key, s.params, s.randoms[i])
		must.Do(tb, err)
		states = append(states, state)
		s.pmsgs1 = append(s.pmsgs1, pmsg1)
	}

	coordinator, cmsg1, err := CoordinatorStep1(raw(s.pmsgs1), s.params)
	must.Do(tb, err)
	s.cmsg1 = cmsg1

	var share hexBytes
	for i, state := range states {
		state2, pmsg2, err := ParticipantStep2(s.keys[i], state, cmsg1, s.auxRands[i])
		must.Do(tb, err)
		s.pmsgs2 = append(s.pmsgs2, pmsg2)
		if i == 1 {
			share = state2.out.SecShare.Bytes()
		}
	}

	cmsg2, out, recoveryData, err := CoordinatorFinalize(coordinator, raw(s.pmsgs2))
	must.Do(tb, err)
	s.cmsg2 = cmsg2
	s.recoveryData = recoveryData

	var pubshares []hexBytes
	for _, y := range out.PubShares {
		pubshares = append(pubshares, y[:])
	}
	s.public = object{"secshare": nil, "threshPk": hexBytes(out.ThreshPK[:]), "pubshares": pubshares}
	s.private = object{"secshare": share, "threshPk": hexBytes(out.ThreshPK[:]), "pubshares": pubshares}
	return s
}

func (s *storedSession) paramsJSON() object { return object{"hostpubkeys": s.pubkeys, "t": s.t} }

// badParams returns an error case for every kind of invalid session parameters.
func (s *storedSession) badParams(fields ...any) []object {
	with := func(t int, last hexBytes) []any {
		keys := append(slices.Clone(s.pubkeys[:s.n-1]), last)
		return append([]any{"params", object{"hostpubkeys": keys, "t": t}}, fields...)
	}
	count := object{"type": "ThresholdOrCountError"}
	last := s.n - 1
	return []object{
		fails("t is 0", count, with(0, s.pubkeys[last])...),
		fails("t exceeds n", count, with(s.n+1, s.pubkeys[last])...),
		fails("a host key is not a point",
			object{"type": "InvalidHostPubkeyError", "participantId": last}, with(s.t, notAPoint)...),
		fails("a host key occurs twice",
			object{"type": "DuplicateHostPubkeyError", "participantId1": 0, "participantId2": last},
			with(s.t, s.pubkeys[0])...),
	}
}

func (s *storedSession) hostPubkeyGen() object {
	return object{
		"validTestCases": []object{{"hostseckey": s.keys[0], "expectedHostpubkey": s.pubkeys[0]}},
		"errorTestCases": []object{
			fails("short key", valueError, "hostseckey", s.keys[0][1:]),
			fails("key is 0", hostSeckeyError, "hostseckey", zeros),
			fails("key exceeds the order", hostSeckeyError, "hostseckey", notAScalar),
		},
	}
}

func (s *storedSession) paramsHash() object {
	hash := s.params.Hash()
	return object{
		"validTestCases": []object{{"params": s.paramsJSON(), "expectedParamsHash": hexBytes(hash[:])}},
		"errorTestCases": s.badParams(),
	}
}

func (s *storedSession) participantStep1() object {
	key := s.keys[1]
	random := s.randoms[1]
	step := func(comment string, err object, key, random hexBytes) object {
		return fails(comment, err, "hostseckey", key, "random", random, "params", s.paramsJSON())
	}
	return object{
		"validTestCases": []object{
			{"hostseckey": key, "random": random, "params": s.paramsJSON(), "expectedPmsg1": s.pmsgs1[1]},
		},
		"errorTestCases": append(s.badParams("hostseckey", key, "random", random),
			step("short host key", valueError, key[1:], random),
			step("host key of no participant", hostSeckeyError, flipped(key, 31), random),
			step("short randomness", valueError, key, random[1:]),
			step("randomness is all zeros", object{"type": "RandomnessError"}, key, zeros),
		),
	}
}

// participant returns the fields that describe participant 1 after step 1.
func (s *storedSession) participant() object {
	return object{
		"params":     s.paramsJSON(),
		"hostseckey": s.keys[1],
		"random":     s.randoms[1],
		"auxRand":    s.auxRands[1],
		"pmsg1":      s.pmsgs1[1],
	}
}

func (s *storedSession) participantStep2() object {
	// The offsets of the parts of cmsg1. The commitments to the secrets are at 0.
	sums := pointSize * s.n
	pops := sums + pointSize*(s.t-1)
	nonces := pops + sigSize*s.n
	shares := nonces + pointSize*s.n
	m := s.cmsg1
	infinity := make([]byte, pointSize)
	g := s.participant()
	g["validTestCases"] = []object{{"cmsg1": m, "expectedPmsg2": s.pmsgs2[1]}}
	g["errorTestCases"] = []object{
		fails("host key of another participant", hostSeckeyError, "cmsg1", m, "hostseckey", s.keys[0]),
		fails("short auxiliary randomness", valueError, "cmsg1", m, "auxRand", s.auxRands[1][1:]),
		fails("short message", valueError, "cmsg1", m[:len(m)-1]),
		fails("own nonce is changed", faultyCoordinator, "cmsg1", flipped(m, nonces+pointSize)),
		fails("own commitment is changed", faultyCoordinator, "cmsg1", flipped(m, pointSize)),
		fails("nonce of 2 is not a point", faultyEither(2), "cmsg1", patched(m, nonces+2*pointSize, notAPoint)),
		fails("nonce of 0 is infinity", faultyEither(0), "cmsg1", patched(m, nonces, infinity)),
		fails("commitment of 0 is infinity", faultyEither(0), "cmsg1", patched(m, 0, infinity)),
		fails("proof of possession of 2 is invalid", faultyEither(2), "cmsg1", flipped(m, pops+3*sigSize-1)),
		fails("nonce of 0 is negated", faultyUnknown, "cmsg1", flipped(m, nonces)),
		fails("a sum of commitments is negated", faultyUnknown, "cmsg1", flipped(m, sums)),
		fails("own encrypted share is changed", faultyUnknown, "cmsg1", flipped(m, shares+2*scalarSize-1)),
	}
	return g
}

func (s *storedSession) participantFinalize() object {
	m := s.cmsg2
	g := s.participant()
	g["cmsg1"] = s.cmsg1
	g["pmsg2"] = s.pmsgs2[1]
	g["validTestCases"] = []object{
		{"cmsg2": m, "expectedOutput": object{"dkgOutput": s.private, "recoveryData": s.recoveryData}},
	}
	g["errorTestCases"] = []object{
		fails("a signature is missing", valueError, "cmsg2", m[sigSize:]),
		fails("the last signature is invalid", faultyCoordinator, "cmsg2", flipped(m, len(m)-1)),
		fails("a signature occurs twice", faultyCoordinator, "cmsg2", patched(m, 0, s.pmsgs2[1])),
	}
	return g
}

func (s *storedSession) participantInvestigate() object {
	// cheat returns the coordinator's messages to participant 1 after the sender's share for it was changed.
	cheat := func(sender int) (cmsg1, cinv hexBytes) {
		pmsgs1 := raw(s.pmsgs1)
		pmsgs1[sender] = flipped(pmsgs1[sender], pointSize*s.t+sigSize+pointSize+2*scalarSize-1)
		_, cmsg1, err := CoordinatorStep1(pmsgs1, s.params)
		must.Do(s.tb, err)
		cinvs, err := CoordinatorInvestigate(pmsgs1, s.params)
		must.Do(s.tb, err)
		return cmsg1, cinvs[1]
	}
	cmsg0, cinv0 := cheat(0)
	cmsg1, cinv1 := cheat(1)
	cmsg2, cinv2 := cheat(2)
	investigate := func(comment string, err object, cmsg int, cinv hexBytes) object {
		return fails(comment, err, "cmsg1Index", cmsg, "cinvMsg", cinv)
	}
	g := s.participant()
	g["cmsg1Pool"] = []hexBytes{cmsg0, cmsg1, cmsg2}
	g["errorTestCases"] = []object{
		investigate("share from 0 is wrong", faultyEither(0), 0, cinv0),
		investigate("own share is wrong", faultyCoordinator, 1, cinv1),
		investigate("share from 2 is wrong", faultyEither(2), 2, cinv2),
		investigate("shares do not add up", faultyCoordinator, 0, flipped(cinv0, 3*scalarSize-2)),
		investigate("public shares do not add up", faultyCoordinator, 0, flipped(cinv0, scalarSize*s.n)),
		investigate("short message", valueError, 0, cinv0[1:]),
	}
	return g
}

// indices returns 0..n-2 followed by last.
func (s *storedSession) indices(last ...int) []int {
	var list []int
	for i := range s.n - 1 {
		list = append(list, i)
	}
	return append(list, last...)
}

func (s *storedSession) coordinatorStep1() object {
	all := s.indices(s.n - 1)
	last := s.pmsgs1[s.n-1]
	return object{
		"pmsg1Pool":      append(slices.Clone(s.pmsgs1), last[:len(last)-1]),
		"validTestCases": []object{{"pmsg1Indices": all, "params": s.paramsJSON(), "expectedCmsg1": s.cmsg1}},
		"errorTestCases": append(s.badParams("pmsg1Indices", all),
			fails("a message is missing", valueError, "pmsg1Indices", s.indices(), "params", s.paramsJSON()),
			fails("a message is short", valueError, "pmsg1Indices", s.indices(s.n), "params", s.paramsJSON()),
		),
	}
}

func (s *storedSession) coordinatorFinalize() object {
	last := s.pmsgs2[s.n-1]
	faulty := object{"type": "FaultyParticipantError", "participantId": s.n - 1}
	return object{
		"params":    s.paramsJSON(),
		"pmsgs1":    s.pmsgs1,
		"cmsg1":     s.cmsg1,
		"pmsg2Pool": append(slices.Clone(s.pmsgs2), last[1:], flipped(last, sigSize-1)),
		"validTestCases": []object{{
			"pmsg2Indices":   s.indices(s.n - 1),
			"expectedOutput": object{"cmsg2": s.cmsg2, "dkgOutput": s.public, "recoveryData": s.recoveryData},
		}},
		"errorTestCases": []object{
			fails("a signature is missing", valueError, "pmsg2Indices", s.indices()),
			fails("a signature is short", valueError, "pmsg2Indices", s.indices(s.n)),
			fails("a signature is invalid", faulty, "pmsg2Indices", s.indices(s.n+1)),
			fails("a signature is that of another participant", faulty, "pmsg2Indices", s.indices(0)),
		},
	}
}

func (s *storedSession) coordinatorInvestigate() object {
	cinvs, err := CoordinatorInvestigate(raw(s.pmsgs1), s.params)
	must.Do(s.tb, err)
	var want []hexBytes
	for _, cinv := range cinvs {
		want = append(want, cinv)
	}
	return object{"params": s.paramsJSON(), "pmsgs1": s.pmsgs1, "validTestCases": []object{{"expectedCinvMsgs": want}}}
}

func (s *storedSession) recovery() object {
	key := s.keys[1]
	data := s.recoveryData
	certificate := len(data) - sigSize*s.n
	valid := func(key any, output object) object {
		want := object{"dkgOutput": output, "params": s.paramsJSON()}
		return object{"hostseckey": key, "recoveryData": data, "expectedOutput": want}
	}
	damaged := func(comment string, data hexBytes) object {
		return fails(comment, recoveryDataError, "hostseckey", key, "recoveryData", data)
	}
	return object{
		"validTestCases": []object{valid(key, s.private), valid(nil, s.public)},
		"errorTestCases": []object{
			damaged("data is short", data[:len(data)-1]),
			damaged("t is 0", patched(data, 0, u32(0))),
			damaged("a commitment is not a point", patched(data, 4, notAPoint)),
			damaged("a host key is not a point", patched(data, 4+pointSize*s.t, notAPoint)),
			damaged("an encrypted share exceeds the order", patched(data, certificate-scalarSize, notAScalar)),
			damaged("an encrypted share is changed", flipped(data, certificate-1)),
			damaged("a signature is invalid", flipped(data, len(data)-1)),
			fails("short host key", valueError, "hostseckey", key[1:], "recoveryData", data),
			fails("host key of no participant", hostSeckeyError, "hostseckey", flipped(key, 31), "recoveryData", data),
		},
	}
}
