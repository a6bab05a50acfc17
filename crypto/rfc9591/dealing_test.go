//go:build !toygroup

package rfc9591

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/complaint"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Even with the same host keys, ceremony and randomness, a suite's sessions have nothing in common with another suite's
// or with ChillDKG's.
func TestSuitesAreSeparate(t *testing.T) {
	sessions := make(map[chilldkg.SessionID]Suite)
	secrets := make(map[string]Suite)
	for _, suite := range Suites() {
		f := newFixture(t, suite, 2, 3)
		if other, seen := sessions[f.session]; seen ||
			f.session == f.params.Hosts().SessionID([32]byte(bytes32("ceremony")), 0) {
			t.Errorf("%v shares its session with %v or with ChillDKG", suite, other)
		}
		sessions[f.session] = suite
		_, shares := f.run(t)
		for _, s := range shares {
			if other, seen := secrets[string(s.secret)]; seen {
				t.Errorf("%v and %v have the same share", suite, other)
			}
			secrets[string(s.secret)] = suite
		}
	}

	// Both groups have the same curve and order, but the shares must still differ.
	f := newFixture(t, Secp256k1, 2, 3)
	session := f.params.Hosts().SessionID([32]byte(bytes32("ceremony")), 0)
	var dealings [][]byte
	for id := range f.keys {
		d, err := f.params.Hosts().Deal(f.keys[id], session, bytes32("random %d", id))
		must.Do(t, err)
		dealings = append(dealings, d)
	}
	opened, err := dealtest.OpenAll(chilldkg.OpenDealing, f.params.Hosts(), session, dealings)
	must.Do(t, err)
	round, err := chilldkg.Combine(opened)
	must.Do(t, err)
	_, err = round.Certify(f.keys[0], dealings[0], bytes32("aux"))
	must.Do(t, err)

	if _, err := dealtest.OpenAll(OpenDealing, f.params, f.session, dealings); err == nil {
		t.Error("dealings of ChillDKG open as dealings of RFC 9591")
	}
	if _, _, err := Recover(nil, round.EqInput()); !errors.Is(err, chilldkg.ErrRecoveryData) {
		t.Errorf("recovery data of ChillDKG: %v", err)
	}
	if _, _, err := chilldkg.Recover(nil, f.certify(t, f.dealAll(t))); !errors.Is(err, chilldkg.ErrRecoveryData) {
		t.Errorf("recovery data of RFC 9591 in ChillDKG: %v", err)
	}
}

// Dealing again in the same session gives the same bytes, and another session gives different bytes.
func TestDealingIsDeterministic(t *testing.T) {
	f := newFixture(t, Ed25519, 2, 3)
	if !bytes.Equal(f.deal(t, 1), f.deal(t, 1)) {
		t.Error("dealing twice in one session gave different bytes")
	}
	g := newFixture(t, Ed25519, 2, 3)
	g.session[0]++
	a, b := f.deal(t, 1), g.deal(t, 1)
	if size := Ed25519.PublicKeySize(); bytes.Equal(a[1:1+size], b[1:1+size]) {
		t.Error("two sessions used the same polynomial")
	}
}

// Each kind of invalid dealing convicts its dealer and nobody else.
func TestBadDealings(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		f := newFixture(t, suite, 2, 3)
		honest := f.dealAll(t)

		size := suite.PublicKeySize()
		scalars := f.params.bodySize() - scalarSize*3
		with := func(change func(m *mallory)) []byte {
			m := f.mallory(1)
			change(m)
			return m.deal(t)
		}
		edit := func(at int, with []byte) []byte {
			b := bytes.Clone(honest[1])
			copy(b[at:], with)
			return b
		}

		g := suite.group()
		cases := map[string][]byte{
			"empty":                   {},
			"too long":                append(bytes.Clone(honest[1]), 0),
			"another suite":           edit(0, []byte{byte(suite)%4 + 1}),
			"of another participant":  honest[2],
			"identity as commitment":  edit(1+size, make([]byte, size)),
			"commitment not decoding": edit(1+size, bytes.Repeat([]byte{0xff}, size)),
			"scalar too large":        edit(scalars, bytes.Repeat([]byte{0xff}, scalarSize)),
			"nonce not decoding":      edit(scalars-33, make([]byte, 33)),
			"nonce of another":        edit(scalars-33, honest[2][scalars-33:scalars]),
			"changed share":           edit(scalars, make([]byte, scalarSize)),
			"identity committed": with(func(m *mallory) {
				m.change = func(c []*ecc.Element, _ []*ecc.Scalar) { c[0] = g.NewElement() }
			}),
			"possession of another": with(func(m *mallory) { m.popID = 2 }),
			"possession elsewhere":  with(func(m *mallory) { m.session[0]++ }),
			"rogue key": with(func(m *mallory) {
				m.change = func(coms []*ecc.Element, _ []*ecc.Scalar) {
					other, err := suite.element(honest[0][1 : 1+size])
					must.Do(t, err)
					coms[0].Subtract(other)
				}
			}),
		}

		for name, dealing := range cases {
			_, err := OpenDealing(f.params, f.session, 1, dealing)
			var fault *chilldkg.FaultyParticipantError
			if !errors.As(err, &fault) || fault.Participant != 1 {
				t.Errorf("OpenDealing (%s): error %v, want a fault of participant 1", name, err)
			}
		}

		unchanged := with(func(*mallory) {})
		if _, err := OpenDealing(f.params, f.session, 1, unchanged); err != nil {
			t.Errorf("mallory's honest dealing was rejected: %v", err)
		}
		two := must.Get(dealtest.OpenAll(OpenDealing, f.params, f.session, honest[:2]))
		if _, err := Combine(two); !errors.Is(err, chilldkg.ErrMalformed) {
			t.Errorf("two of three dealings: %v", err)
		}
	})
}

// A participant that receives a bad share complains, and everyone convicts the dealer. The other participants can't
// complain.
func TestBadShares(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		f := newFixture(t, suite, 2, 4)
		dealings := f.dealAll(t)
		m := f.mallory(3)
		m.change = func(_ []*ecc.Element, shares []*ecc.Scalar) {
			shares[0].Add(suite.group().NewScalar().One())
			shares[2].Zero()
		}
		dealings[3] = m.deal(t)
		round := f.combine(t, dealings)

		for id := range 4 {
			_, err := round.Certify(f.keys[id], dealings[id], bytes32("aux"))
			if id == 1 || id == 3 {
				must.Do(t, err)
				_, gotErr := round.Complain(f.keys[id], (id+1)%4, bytes32("aux"))
				if !errors.Is(gotErr, chilldkg.ErrShareValid) {
					t.Errorf("participant %d complained about a valid share: %v", id, gotErr)
				}
				continue
			}

			var bad *chilldkg.BadSharesError
			if !errors.As(err, &bad) || !slices.Equal(bad.Dealers, []int{3}) {
				t.Fatalf("participant %d: error %v, want a BadSharesError about dealer 3", id, err)
			}

			c, err := round.Complain(f.keys[id], 3, bytes32("aux"))
			must.Do(t, err)
			if guilty, err := f.params.ResolveComplaint(f.session, id, c, dealings[3]); err != nil || guilty != 3 {
				t.Errorf("ResolveComplaint = %d, %v; want dealer 3", guilty, err)
			}
			_, gotErr := f.params.ResolveComplaint(f.session, 1, c, dealings[3])
			if !errors.Is(gotErr, chilldkg.ErrMalformed) {
				t.Errorf("complaint on behalf of another participant: %v", gotErr)
			}

			for _, at := range []int{8, 41, 73} { // S, and both halves of the proof
				forged := bytes.Clone(c)
				forged[at+5] ^= 1
				guilty, err := f.params.ResolveComplaint(f.session, id, forged, dealings[3])
				if err != nil || guilty != id {
					t.Errorf("forged complaint: guilty is %d, %v", guilty, err)
				}
			}
		}
	})
}

// A complaint about an honest dealer always convicts its author. A complaint about a dealer without a valid proof of
// knowledge of its nonce convicts the dealer.
func TestFalseComplaint(t *testing.T) {
	f := newFixture(t, P256, 2, 3)
	dealings := f.dealAll(t)
	round := f.combine(t, dealings)
	h, err := secp.ParseScalarNonZero(f.keys[1])
	must.Do(t, err)
	for name, c := range map[string]struct {
		key     secp.Scalar
		nonce   secp.Point
		session chilldkg.SessionID
	}{
		"of a valid share":   {h, round.dealings[0].point, f.session},
		"with another key":   {h.Add(h), round.dealings[0].point, f.session},
		"of another nonce":   {h, secp.Generator(), f.session},
		"of another session": {h, round.dealings[0].point, chilldkg.SessionID{}},
	} {
		b, err := complaint.Make(c.key, c.session, 1, 0, c.nonce, [32]byte{})
		must.Do(t, err)
		if guilty, err := f.params.ResolveComplaint(f.session, 1, b, dealings[0]); err != nil || guilty != 1 {
			t.Errorf("%s: ResolveComplaint = %d, %v; want the complainant", name, guilty, err)
		}
		unproved := bytes.Clone(dealings[0])
		unproved[len(unproved)-1] ^= 1
		if guilty, err := f.params.ResolveComplaint(f.session, 1, b, unproved); err != nil || guilty != 0 {
			t.Errorf("%s, nonce unproved: guilty is %d, %v", name, guilty, err)
		}
	}
}

// Mallory deals last, and chooses commitments that make an honest participant's public share equal to the identity or
// to another participant's. The victim detects the bad share and convicts her, and nobody convicts the victim.
func TestFraming(t *testing.T) {
	attacks := map[string]func(g ecc.Group, rest, coms []*ecc.Element){
		"identity": func(g ecc.Group, rest, coms []*ecc.Element) {
			// Y_0 = K_0 + K_1: choose C_1 so that it is O.
			coms[1] = rest[0].Copy().Add(coms[0]).Add(rest[1]).Negate()
		},
		"equal shares": func(_ ecc.Group, rest, coms []*ecc.Element) { coms[1] = rest[1].Copy().Negate() },
	}
	for name, frame := range attacks {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, Ed25519, 2, 3)
			dealings := f.dealAll(t)
			g := f.params.suite.group()
			rest := []*ecc.Element{g.NewElement(), g.NewElement()}
			for _, d := range f.combine(t, dealings).dealings[:2] {
				rest[0].Add(d.coms[0])
				rest[1].Add(d.coms[1])
			}

			m := f.mallory(2)
			m.change = func(coms []*ecc.Element, _ []*ecc.Scalar) { frame(g.Group, rest, coms) }
			dealings[2] = m.deal(t)
			round := f.combine(t, dealings)
			if round.keys.usable[0] {
				t.Fatal("bad test setup: the attack did not work")
			}

			_, err := round.Certify(f.keys[0], dealings[0], bytes32("aux"))
			var bad *chilldkg.BadSharesError
			if !errors.As(err, &bad) || !slices.Equal(bad.Dealers, []int{2}) {
				t.Fatalf("Certify by the victim: error %v, want a BadSharesError about dealer 2", err)
			}

			c, err := round.Complain(f.keys[0], 2, bytes32("aux"))
			must.Do(t, err)
			if guilty, err := f.params.ResolveComplaint(f.session, 0, c, dealings[2]); err != nil || guilty != 2 {
				t.Errorf("ResolveComplaint = %d, %v; want dealer 2", guilty, err)
			}
		})
	}
}

// Mallory deals valid shares that make her own public share the identity. The key must work without her share.
func TestUselessOwnShare(t *testing.T) {
	f := newFixture(t, Ristretto255, 2, 3)
	dealings := f.dealAll(t)
	round := f.combine(t, dealings)

	// Participant 2 deals itself the negated sum of the shares from the others, so that its share becomes zero.
	share, pads := round.aggregate.decrypt(2, mustScalar(t, f.keys[2]))
	own := round.dealings[2].shares[2].Copy().Subtract(pads[2])
	dealt := share.Subtract(own)
	m := f.mallory(2)
	x := f.params.suite.group().NewScalar().SetUInt64(3)
	m.coeffs[1] = dealt.Add(m.coeffs[0]).Multiply(f.params.suite.group().NewScalar().MinusOne()).Multiply(x.Invert())
	dealings[2] = m.deal(t)
	round = f.combine(t, dealings)
	if !slices.Equal(round.UnusableShares(), []int{2}) {
		t.Fatalf("usable shares = %v, want all but that of participant 2", round.keys.usable)
	}

	data := round.EqInput()
	for id, key := range f.keys {
		sig, err := round.Certify(key, dealings[id], bytes32("aux"))
		if id == 2 {
			sig, err = round.aggregate.params.signCert(mustScalar(t, key), 2, round.EqInput(), [32]byte{})
		}
		must.Do(t, err)
		data = append(data, sig[:]...)
	}

	out, _, err := Recover(f.keys[0], data)
	must.Do(t, err)
	other, _, err := Recover(f.keys[1], data)
	must.Do(t, err)
	signed(t, out.Key, []*Share{out.Share, other.Share}, []byte("works"))
	if out.Key.PublicShare(2) != nil {
		t.Error("accepted the identity as a public share")
	}
}

func mustScalar(t testing.TB, b []byte) secp.Scalar {
	t.Helper()
	s, err := secp.ParseScalarNonZero(b)
	must.Do(t, err)
	return s
}

func TestGuards(t *testing.T) {
	f := newFixture(t, Ed25519, 2, 3)
	dealings := f.dealAll(t)
	round := f.combine(t, dealings)

	aux := bytes32("aux")
	tests := []struct {
		name          string
		key, own, aux []byte
		want          error
	}{
		{name: "own dealing replaced", key: f.keys[0], own: dealings[1], aux: aux, want: chilldkg.ErrOwnMessage},
		{name: "foreign key", key: bytes32("outsider"), own: dealings[0], aux: aux, want: chilldkg.ErrHostSeckey},
		{name: "short key", key: f.keys[0][1:], own: dealings[0], aux: aux, want: chilldkg.ErrMalformed},
		{name: "short aux", key: f.keys[0], own: dealings[0], aux: nil, want: chilldkg.ErrMalformed},
	}
	for _, c := range tests {
		if _, err := round.Certify(c.key, c.own, c.aux); !errors.Is(err, c.want) {
			t.Errorf("Certify (%s): error %v, want %v", c.name, err, c.want)
		}
	}

	for _, accused := range []int{-1, 0, 3} {
		if _, err := round.Complain(f.keys[0], accused, bytes32("aux")); !errors.Is(err, chilldkg.ErrMalformed) {
			t.Errorf("complaint about %d: got %v", accused, err)
		}
	}

	if _, err := f.params.Deal(f.keys[0], f.session, make([]byte, 32)); !errors.Is(err, chilldkg.ErrRandomness) {
		t.Errorf("zero randomness: got %v", err)
	}

	one, err := chilldkg.NewSessionParams([][]byte{hostOf(f, 0), hostOf(f, 1)}, 1)
	must.Do(t, err)
	if _, err := NewParams(Ed25519, one); !errors.Is(err, chilldkg.ErrThresholdOrCount) {
		t.Errorf("NewParams with t = 1: error %v, want ErrThresholdOrCount", err)
	}
	for _, suite := range []Suite{0, 5, 255} {
		if _, err := NewParams(suite, f.params.Hosts()); !errors.Is(err, ErrSuite) {
			t.Errorf("NewParams with suite %d: error %v, want ErrSuite", suite, err)
		}
	}
}

func hostOf(f *fixture, id int) []byte {
	key := f.params.hosts.HostPubkey(id)
	return key[:]
}

// Recovery data verifies, and any modification is detected.
func TestRecovery(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		f := newFixture(t, suite, 2, 3)
		data := f.certify(t, f.dealAll(t))
		if len(data) != f.params.RecoverySize() {
			t.Fatalf("recovery data has %d bytes, want %d", len(data), f.params.RecoverySize())
		}

		out, p, err := Recover(nil, data)
		must.Do(t, err)
		if out.Share != nil {
			t.Error("Recover without a host key returned a share, want none")
		}
		if p.Suite() != suite {
			t.Errorf("recovered suite = %v, want %v", p.Suite(), suite)
		}
		if got, want := p.Hosts().Hash(), f.params.Hosts().Hash(); got != want {
			t.Errorf("hash of the recovered parameters = %x, want %x", got, want)
		}
		if out.Session != f.session {
			t.Errorf("recovered session = %x, want %x", out.Session, f.session)
		}
		if _, _, err := Recover(bytes32("outsider"), data); !errors.Is(err, chilldkg.ErrHostSeckey) {
			t.Errorf("Recover by an outsider: error %v, want ErrHostSeckey", err)
		}

		step := max(1, len(data)/97)
		for at := 0; at < len(data); at += step {
			changed := bytes.Clone(data)
			changed[at] ^= 1
			if _, _, err := Recover(nil, changed); !errors.Is(err, chilldkg.ErrRecoveryData) {
				t.Errorf("Recover with byte %d changed: error %v, want ErrRecoveryData", at, err)
			}
		}
		for _, bad := range [][]byte{nil, data[:len(data)-1], append(bytes.Clone(data), 0), data[:headSize]} {
			if _, _, err := Recover(nil, bad); !errors.Is(err, chilldkg.ErrRecoveryData) {
				t.Errorf("Recover of %d bytes: error %v, want ErrRecoveryData", len(bad), err)
			}
		}
	})
}
