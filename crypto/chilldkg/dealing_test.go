//go:build !toygroup

package chilldkg

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/internal/complaint"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestOpenDealingConvicts corrupts every part of a dealing that can be checked without secrets.
func TestOpenDealingConvicts(t *testing.T) {
	f := newFixture(t, 3, 4, 1)
	honest := f.deal(t, 1)
	_, err := OpenDealing(f.params, f.session, 1, honest)
	must.Do(t, err)

	const popAt, nonceAt, sharesAt = 3 * 33, 3*33 + 64, 3*33 + 64 + 33
	patch := func(at int, b ...byte) []byte {
		d := bytes.Clone(honest)
		copy(d[at:], b)
		return d
	}
	with := func(change func(m *mallory)) []byte {
		m := f.mallory(1)
		change(m)
		return m.deal(t)
	}
	other, err := OpenDealing(f.params, f.session, 0, f.deal(t, 0))
	must.Do(t, err)
	ff := bytes.Repeat([]byte{0xff}, 32)
	replay := f.params.SessionID([32]byte(bytes32("ceremony 1")), 1)
	again, err := f.params.Deal(f.keys[1], replay, bytes32("random 1"))
	must.Do(t, err)
	if !bytes.Equal(again[:f.params.pmsg1Size()], honest[:f.params.pmsg1Size()]) {
		t.Fatal("fixture is not deterministic")
	}

	for name, dealing := range map[string][]byte{
		"empty":                    {},
		"truncated":                honest[:len(honest)-1],
		"appended":                 append(bytes.Clone(honest), 0),
		"commitment prefix 04":     patch(33, 4),
		"commitment 00 with bytes": patch(33, 0),
		"commitment x >= p":        patch(34, ff...),
		"commitment to zero":       with(func(m *mallory) { m.coeffs[0] = secp.Scalar{} }),
		"proof of possession":      patch(popAt, honest[popAt]^1),
		"nonce is O":               patch(nonceAt, make([]byte, 33)...),
		"nonce prefix 06":          patch(nonceAt, 6),
		"foreign nonce":            patch(nonceAt, other.msg.nonce[:]...),
		"share >= order":           patch(sharesAt, ff...),
		"another share":            patch(sharesAt+31, honest[sharesAt+31]^1),
		"nonce proof":              patch(len(honest)-1, honest[len(honest)-1]^1),
		"nonce proof >= order":     patch(len(honest)-32, ff...),
		"another attempt":          again,
		"dealing of another":       other.bytes,
		"proof of another id":      with(func(m *mallory) { m.popID = 2 }),
		"rogue key": with(func(m *mallory) {
			m.change = func(coms []secp.Point, _ []secp.Scalar) { coms[0] = coms[0].Sub(other.msg.coms[0]) }
		}),
	} {
		t.Run(name, func(t *testing.T) {
			d, err := OpenDealing(f.params, f.session, 1, dealing)
			wantFaulty(t, err, 1)
			if d != nil {
				t.Error("a faulty dealing was opened")
			}
		})
	}
}

// TestInfiniteCommitments covers the allowed cases: a polynomial of lower degree, and commitments that sum to the point
// at infinity.
func TestInfiniteCommitments(t *testing.T) {
	f := newFixture(t, 2, 2, 1)
	lower, cancel := f.mallory(0), f.mallory(1)
	lower.coeffs[1] = secp.Scalar{}
	f.run(t, [][]byte{lower.deal(t), f.deal(t, 1)})

	opposite := f.mallory(0)
	opposite.coeffs[1] = cancel.coeffs[1].Neg()
	outs, recovery := f.run(t, [][]byte{opposite.deal(t), cancel.deal(t)})
	if k1 := recovery[4+33 : 4+66]; !bytes.Equal(k1, make([]byte, 33)) {
		t.Errorf("K_1 is %x, want O", k1)
	}
	if outs[0].PubShares[0] != outs[0].ThreshPK || outs[0].PubShares[1] != outs[0].ThreshPK {
		t.Error("shares of a constant polynomial differ from the key")
	}
	_, _, err := Recover(f.keys[0], recovery)
	must.Do(t, err)
}

// TestSteeredPublicShare has Mallory see the honest dealing and then choose her polynomial so that her own public share
// is O, which has no encoding.
func TestSteeredPublicShare(t *testing.T) {
	f := newFixture(t, 2, 2, 1)
	honest := f.deal(t, 0)
	opened, err := OpenDealing(f.params, f.session, 0, honest)
	must.Do(t, err)
	h, err := parseHostSeckey(f.keys[1])
	must.Do(t, err)
	received := opened.msg.shares[1].Sub(f.params.ecdhPad(new(secp.ECDH(h, opened.nonce)), opened.msg.nonce, 1))

	m := f.mallory(1)
	x := opened.msg.coms[0].Add(secp.SecretBaseMul(m.coeffs[0])).X()
	tweak := secp.ReduceScalar(tagTapTweak.Hash(x[:]))
	two := secp.ScalarFromUint(2) // mallory's coordinate
	m.coeffs[1] = received.Add(m.coeffs[0]).Add(tweak).Neg().Mul(two.InverseVartime())
	round, err := Combine(f.open(t, [][]byte{honest, m.deal(t)}))
	must.Do(t, err)
	_, _, err = round.Step2(f.keys[0], honest, bytes32("aux"))
	if e, ok := errors.AsType[*InfiniteShareError](err); !ok || e.Participant != 1 {
		t.Fatalf("error %v, want an InfiniteShareError about participant 1", err)
	}
}

// TestSteeredVictim lets Mallory see the other commitments and then choose a commitment whose logarithm she does not
// know, so that an honest participant's public share is the point at infinity. Only Mallory must be convicted.
func TestSteeredVictim(t *testing.T) {
	const n, mallory, victim = 4, 3, 1
	f := newFixture(t, 3, n, 1)
	dealings := f.dealAll(t)
	opened := f.open(t, dealings)

	// Mallory chooses her commitments last, so that the victim's public share becomes the point at infinity.
	m := f.mallory(mallory)
	m.change = func(coms []secp.Point, _ []secp.Scalar) {
		sum := slices.Clone(coms)
		for i, d := range opened {
			for k := range sum {
				if i != mallory {
					sum[k] = sum[k].Add(d.msg.coms[k])
				}
			}
		}
		x := sum[0].X()
		sum[0] = sum[0].Add(secp.SecretBaseMul(secp.ReduceScalar(tagTapTweak.Hash(x[:]))))
		y := evalPublic(sum, victim) // C_1 counts (victim+1) times in it
		coms[1] = coms[1].Sub(secp.MulVartime(secp.ScalarFromUint(victim+1).InverseVartime(), y))
	}
	dealings[mallory] = m.deal(t)

	round, err := Combine(f.open(t, dealings))
	must.Do(t, err)
	if !slices.Equal(round.UnusableShares(), []int{victim}) {
		t.Fatalf("the public share of %d is not infinite", victim)
	}

	for id := range mallory {
		_, _, err := round.Step2(f.keys[id], dealings[id], bytes32("aux"))
		bad, ok := errors.AsType[*BadSharesError](err)
		if !ok || !slices.Equal(bad.Dealers, []int{mallory}) {
			t.Fatalf("participant %d: error %v, want a BadSharesError about the cheat", id, err)
		}

		complaint, err := round.Complain(f.keys[id], mallory, bytes32("aux"))
		must.Do(t, err)
		guilty, err := f.params.ResolveComplaint(f.session, id, complaint, dealings[mallory])
		if err != nil || guilty != mallory {
			t.Fatalf("ResolveComplaint = %d, %v; want the cheat", guilty, err)
		}
	}
}

func TestCombineRejectsForeignDealings(t *testing.T) {
	f, g := newFixture(t, 2, 3, 1), newFixture(t, 2, 3, 2)
	ds, foreign := f.open(t, f.dealAll(t)), g.open(t, g.dealAll(t))
	for name, dealings := range map[string][]*Dealing{
		"none":          nil,
		"one missing":   ds[:2],
		"permuted":      {ds[1], ds[0], ds[2]},
		"twice":         {ds[0], ds[1], ds[1]},
		"other session": {ds[0], ds[1], foreign[2]},
	} {
		if _, err := Combine(dealings); !errors.Is(err, ErrMalformed) {
			t.Errorf("Combine (%s): error %v, want ErrMalformed", name, err)
		}
	}
}

// TestBadShares has Mallory send bad shares to one, to t-1 and to all other participants. Only the victims can
// complain, and every complaint convicts Mallory.
func TestBadShares(t *testing.T) {
	const n, cheat = 5, 2
	f := newFixture(t, 3, n, 1)
	for _, victims := range [][]int{{0}, {1, 4}, {0, 1, 3, 4}} {
		m := f.mallory(cheat)
		m.change = func(_ []secp.Point, shares []secp.Scalar) {
			for _, v := range victims {
				shares[v] = shares[v].Add(secp.ScalarFromUint(1))
			}
		}
		dealings := f.dealAll(t)
		dealings[cheat] = m.deal(t)
		round := f.combine(t, dealings)

		for id := range n {
			state, sig, err := round.Step2(f.keys[id], dealings[id], bytes32("aux"))
			if !slices.Contains(victims, id) {
				must.Do(t, err)
				if id == cheat {
					continue
				}
				if _, err := round.Complain(f.keys[id], cheat, bytes32("aux")); !errors.Is(err, ErrShareValid) {
					t.Errorf("participant %d complained about a valid share: %v", id, err)
				}
				continue
			}

			var bad *BadSharesError
			if !errors.As(err, &bad) || !slices.Equal(bad.Dealers, []int{cheat}) || state != nil || sig != nil {
				t.Fatalf("participant %d: error %v, want only a BadSharesError about the cheat", id, err)
			}

			complaint, err := round.Complain(f.keys[id], cheat, bytes32("aux"))
			must.Do(t, err)
			guilty, err := f.params.ResolveComplaint(f.session, id, complaint, dealings[cheat])
			if err != nil || guilty != cheat {
				t.Errorf("ResolveComplaint = %d, %v; want the cheat", guilty, err)
			}

			_, gotErr := f.params.ResolveComplaint(f.session, (id+1)%n, complaint, dealings[cheat])
			if !errors.Is(gotErr, ErrMalformed) {
				t.Errorf("complaint on behalf of another participant: %v", gotErr)
			}
		}
	}
}

// TestTwoCheats checks that both dealers of bad shares are reported, even if their errors partly cancel.
func TestTwoCheats(t *testing.T) {
	f := newFixture(t, 2, 4, 1)
	dealings := f.dealAll(t)
	for i, id := range []int{1, 3} {
		m := f.mallory(id)
		m.change = func(_ []secp.Point, shares []secp.Scalar) {
			shares[0] = shares[0].Add(secp.ScalarFromUint(uint64(i + 1)).NegIf(i == 1))
		}
		dealings[id] = m.deal(t)
	}
	_, _, err := f.combine(t, dealings).Step2(f.keys[0], dealings[0], bytes32("aux"))
	var bad *BadSharesError
	if !errors.As(err, &bad) || !slices.Equal(bad.Dealers, []int{1, 3}) {
		t.Errorf("error %v, want a BadSharesError about dealers 1 and 3", err)
	}
}

// TestFalseComplaint forges complaints about an honest dealer.
func TestFalseComplaint(t *testing.T) {
	f := newFixture(t, 2, 3, 1)
	dealings := f.dealAll(t)
	honest := f.open(t, dealings)[0]
	h, err := parseHostSeckey(f.keys[1])
	must.Do(t, err)
	forge := func(key secp.Scalar, base secp.Point, session SessionID) []byte {
		b, err := complaint.Make(key, session, 1, 0, base, [32]byte{})
		must.Do(t, err)
		return b
	}
	for name, b := range map[string][]byte{
		"of a valid share":   forge(h, honest.nonce, f.session),
		"with another key":   forge(h.Add(h), honest.nonce, f.session),
		"of another nonce":   forge(h, secp.Generator(), f.session),
		"of another session": forge(h, honest.nonce, SessionID{}),
	} {
		if guilty, err := f.params.ResolveComplaint(f.session, 1, b, dealings[0]); err != nil || guilty != 1 {
			t.Errorf("%s: ResolveComplaint = %d, %v; want the complainant", name, guilty, err)
		}
	}
}

func TestStep2Guards(t *testing.T) {
	f := newFixture(t, 2, 3, 1)
	dealings := f.dealAll(t)
	round := f.combine(t, dealings)

	aux := bytes32("aux")
	tests := []struct {
		name          string
		key, own, aux []byte
		want          error
	}{
		{name: "own dealing replaced", key: f.keys[0], own: dealings[1], aux: aux, want: ErrOwnMessage},
		{name: "foreign key", key: bytes32("outsider"), own: dealings[0], aux: aux, want: ErrHostSeckey},
		{name: "short key", key: f.keys[0][1:], own: dealings[0], aux: aux, want: ErrMalformed},
		{name: "short aux", key: f.keys[0], own: dealings[0], aux: nil, want: ErrMalformed},
	}
	for _, c := range tests {
		if _, _, err := round.Step2(c.key, c.own, c.aux); !errors.Is(err, c.want) {
			t.Errorf("Step2 (%s): error %v, want %v", c.name, err, c.want)
		}
	}

	for _, accused := range []int{-1, 0, 3} {
		if _, err := round.Complain(f.keys[0], accused, bytes32("aux")); !errors.Is(err, ErrMalformed) {
			t.Errorf("complaint about %d: got %v", accused, err)
		}
	}

	if _, err := f.params.Deal(f.keys[0], f.session, make([]byte, 32)); !errors.Is(err, ErrRandomness) {
		t.Errorf("zero randomness: got %v", err)
	}
}

// TestCertificate adds signatures in the wrong places before the right ones.
func TestCertificate(t *testing.T) {
	f := newFixture(t, 2, 3, 1)
	dealings := f.dealAll(t)
	round := f.combine(t, dealings)
	states := make([]*ParticipantState2, 3)
	sigs := make([][]byte, 3)
	for i := range states {
		var err error
		states[i], sigs[i], err = round.Step2(f.keys[i], dealings[i], bytes32("aux"))
		must.Do(t, err)
		must.Do(t, f.params.VerifyCertSig(i, round.EqInput(), sigs[i]))
	}

	s := states[0]
	wantFaulty(t, s.AddCertSig(1, sigs[2]), 1)
	wantFaulty(t, s.AddCertSig(1, sigs[1][:63]), 1)
	must.Do(t, s.AddCertSig(1, sigs[1]))
	must.Do(t, s.AddCertSig(1, sigs[1]))
	if _, _, ok := s.Finish(); ok {
		t.Fatal("finished without a signature")
	}

	must.Do(t, s.AddCertSig(2, sigs[2]))
	out, recovery, ok := s.Finish()
	if !ok {
		t.Fatal("not finished with all signatures")
	}
	if !bytes.Equal(recovery[:len(recovery)-3*64], round.EqInput()) {
		t.Error("recovery data does not begin with eq_input")
	}

	s.Wipe()
	if !bytes.Equal(out.SecShare.Bytes(), make([]byte, 32)) {
		t.Error("Wipe did not erase the share")
	}
}

// TestInvestigation identifies a cheating participant with the coordinator's help, and also detects a cheating
// coordinator.
func TestInvestigation(t *testing.T) {
	f := newFixture(t, 2, 3, 1)
	m := f.mallory(2)
	m.change = func(_ []secp.Point, shares []secp.Scalar) { shares[0] = secp.ScalarFromUint(1) }
	dealings := f.dealAll(t)
	dealings[2] = m.deal(t)
	pmsgs1 := make([][]byte, 3)
	for i, d := range dealings {
		pmsgs1[i] = d[:f.params.pmsg1Size()]
	}

	_, cmsg1, err := CoordinatorStep1(pmsgs1, f.params)
	must.Do(t, err)
	cinvs, err := CoordinatorInvestigate(pmsgs1, f.params)
	must.Do(t, err)
	state, err := RestoreParticipantState1(f.params, 0, pmsgs1[0])
	must.Do(t, err)
	step2 := func(cmsg1 []byte) *UnknownFaultyParticipantOrCoordinatorError {
		_, _, err := ParticipantStep2(f.keys[0], state, cmsg1, bytes32("aux"))
		var unknown *UnknownFaultyParticipantOrCoordinatorError
		if !errors.As(err, &unknown) {
			t.Fatalf("step 2: error %v, want a fault of an unknown party", err)
		}
		return unknown
	}

	var either *FaultyParticipantOrCoordinatorError
	if err := ParticipantInvestigate(step2(cmsg1), cinvs[0]); !errors.As(err, &either) || either.Participant != 2 {
		t.Errorf("cheating participant: got %v", err)
	}

	// The coordinator changes E_0, the first of the last three scalars.
	fiddled := bytes.Clone(cmsg1)
	fiddled[len(fiddled)-3*32+31] ^= 1
	var coordinator *FaultyCoordinatorError
	if err := ParticipantInvestigate(step2(fiddled), cinvs[0]); !errors.As(err, &coordinator) {
		t.Errorf("cheating coordinator: got %v", err)
	}

	if err := ParticipantInvestigate(step2(cmsg1), cinvs[0][1:]); !errors.Is(err, ErrMalformed) {
		t.Errorf("short message: got %v", err)
	}
}

// TestOpenDealingBlamesDealer checks that each kind of invalid dealing is blamed on its dealer, whatever its position.
func TestOpenDealingBlamesDealer(t *testing.T) {
	const n = 10
	f := newFixture(t, 2, n, 1)
	for id := range n {
		wrongID, zeroSecret := f.mallory(id), f.mallory(id)
		wrongID.popID++
		zeroSecret.coeffs[0] = secp.Scalar{}
		badNonceProof := f.mallory(id).deal(t)
		badNonceProof[len(badNonceProof)-1] ^= 1
		short := f.mallory(id).deal(t)[1:]

		for _, dealing := range [][]byte{wrongID.deal(t), zeroSecret.deal(t), badNonceProof, short} {
			_, err := OpenDealing(f.params, f.session, id, dealing)
			wantFaulty(t, err, id)
		}
	}
}

// TestBatchOfCertificate finds the bad signature in a certificate that's large enough for batch verification.
func TestBatchOfCertificate(t *testing.T) {
	const n = 10
	f := newFixture(t, 2, n, 1)
	dealings := f.dealAll(t)
	_, recovery := f.run(t, dealings)
	pmsgs1, pmsgs2 := make([][]byte, n), make([][]byte, n)
	for i := range n {
		pmsgs1[i] = dealings[i][:f.params.pmsg1Size()]
		pmsgs2[i] = bytes.Clone(recovery[len(recovery)-64*(n-i):][:64])
	}
	state, _, err := CoordinatorStep1(pmsgs1, f.params)
	must.Do(t, err)
	_, _, _, err = CoordinatorFinalize(state, pmsgs2)
	must.Do(t, err)
	pmsgs2[7][63] ^= 1
	pmsgs2[9][63] ^= 1
	_, _, _, err = CoordinatorFinalize(state, pmsgs2)
	wantFaulty(t, err, 7)
}
