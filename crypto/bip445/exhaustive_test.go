//go:build toygroup

package bip445

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// In the toy group a test can try every key, share, nonce, challenge, tweak and invalid partial signature. The expected
// results are computed with plain integers.

const q = secp.ToyOrder

// mod returns v in 0..q-1.
func mod(v int) int { return ((v % q) + q) % q }

func scalar(v int) secp.Scalar { return secp.ScalarFromUint(uint64(mod(v))) }

func encode(v int) [32]byte { return scalar(v).Bytes() }

func inverse(v int) int {
	for i := range q {
		if mod(i*v) == 1 {
			return i
		}
	}
	panic("no inverse")
}

// coefficient is λ_i of the signer at a position of ids, as the BIP defines it.
func coefficient(ids []int, position int) int {
	num, den := 1, 1
	for k, id := range ids {
		if k != position {
			num, den = mod(num*(id+1)), mod(den*(id-ids[position]))
		}
	}
	return mod(num * inverse(den))
}

func eval(poly []int, id int) int {
	y := 0
	for k := len(poly) - 1; k >= 0; k-- {
		y = mod(y*(id+1) + poly[k])
	}
	return y
}

// tuples calls f with all k-tuples of 0..base-1.
func tuples(k, base int, f func([]int)) {
	tuple := make([]int, k)
	for {
		f(slices.Clone(tuple))
		i := 0
		for ; i < k; i++ {
			tuple[i]++
			if tuple[i] < base {
				break
			}
			tuple[i] = 0
		}
		if i == k {
			return
		}
	}
}

// subsets returns every set of at least t of the n IDs, in varying orders.
func subsets(t, n int) (out [][]int) {
	for mask := range 1 << n {
		var ids []int
		for id := range n {
			if mask>>id&1 == 1 {
				ids = append(ids, id)
			}
		}
		if mask%3 == 1 {
			slices.Reverse(ids)
		}
		if len(ids) >= t {
			out = append(out, ids)
		}
	}
	return out
}

// toyKey deals the shares of a polynomial. NewGroup must reject a polynomial whose key or any of whose shares is zero.
func toyKey(t *testing.T, poly []int, n int) (group *Group, signers []*Signer, ok bool) {
	ti := ThresholdInfo{T: len(poly), ThreshPK: secp.SecretBaseMul(scalar(poly[0])).BytesOrInfinity()}
	zero := poly[0] == 0
	for id := range n {
		y := eval(poly, id)
		b := encode(y)
		pub := secp.SecretBaseMul(scalar(y)).BytesOrInfinity()
		ti.PubShares = append(ti.PubShares, pub[:])
		s, err := NewSigner(id, b[:])
		if (err == nil) != (y != 0) {
			t.Fatalf("share %d: error %v, want an error only for the share 0", y, err)
		}
		if err == nil && s.PubShare() != pub {
			t.Fatalf("wrong public share for %d", y)
		}
		signers = append(signers, s)
		zero = zero || y == 0
	}

	group, err := NewGroup(ti)
	if (err == nil) == zero {
		t.Fatalf("polynomial %v for %d participants: error %v, want an error only for a zero key or share",
			poly, n, err)
	}
	return group, signers, !zero
}

// hashReader produces different randomness for each nonce.
type hashReader struct{ n uint64 }

func (r *hashReader) Read(p []byte) (int, error) {
	r.n++
	b := secp.NewTag("randomness").Hash([]byte{byte(r.n), byte(r.n >> 8), byte(r.n >> 16), byte(r.n >> 24)})
	return copy(p, b[:]), nil
}

// nonce generates a nonce, and retries while either half is zero.
func (r *hashReader) nonce(t *testing.T) (*SecNonce, PubNonce) {
	for {
		sec, pub, err := NonceGen(r, NonceInput{})
		if err == nil {
			return sec, pub
		}
		if !errors.Is(err, ErrPrecondition) {
			t.Fatal(err)
		}
	}
}

// TestEveryPartialSignature signs with every share, nonce pair, nonce coefficient, challenge, parity of R and Q, and
// accumulated sign, as three signers with different coefficients. In each case, the one correct value must be accepted
// and the other twelve rejected.
func TestEveryPartialSignature(t *testing.T) {
	ids := []int{3, 0, 1}
	cases := 0
	for position, id := range ids {
		for d := 1; d < q; d++ {
			share := encode(d)
			signer, err := NewSigner(id, share[:])
			if err != nil {
				t.Fatal(err)
			}
			set := newSignerSet([33]byte{}, ids)
			set.shares = make([]pubShare, len(ids))
			set.shares[position] = signer.pubshare
			lambda := coefficient(ids, position)
			tuples(4, q-1, func(v []int) {
				k1, k2, b, e := v[0]+1, v[1]+1, v[2]+1, v[3]+1
				for flags := range 8 {
					oddR := flags&1 == 1
					oddQ := flags&2 == 2
					gacc := flags&4 == 4
					s := Session{set: set, b: scalar(b), e: scalar(e), oddR: oddR, key: TweakCtx{gacc: gacc}}
					s.key.enc[0] = 2
					if oddQ {
						s.key.enc[0] = 3
					}

					want := mod(k1 + b*k2)
					if oddR {
						want = mod(-want)
					}
					if oddQ != gacc {
						want = mod(want - e*lambda*d)
					} else {
						want = mod(want + e*lambda*d)
					}

					nonce := newSecNonce(scalar(k1), scalar(k2))
					pub := nonce.secret.pub
					psig, err := signer.Sign(&s, nonce)
					if err != nil || psig != encode(want) {
						t.Fatalf("d=%d %v flags %d: %x, %v, want %d", d, v, flags, psig[31], err, want)
					}
					if _, err := signer.Sign(&s, nonce); !errors.Is(err, ErrNonceUsed) {
						t.Fatalf("second use of a nonce: %v", err)
					}

					for z := range q {
						if err := s.PartialSigVerify(position, pub, encode(z)); (err == nil) != (z == want) {
							t.Fatalf("d=%d %v flags %d: %d verifies: %v, want %d", d, v, flags, z, err, want)
						}
					}
					cases++
				}
			})
		}
	}
	t.Logf("%d partial signatures, each against %d values", cases, q)
}

// session is a real signing session, including all its hashes.
type session struct {
	ids   []int
	key   TweakCtx
	s     Session
	pubs  []PubNonce
	psigs [][32]byte
}

// coverage counts the challenges, coefficients and parities seen.
type coverage map[[5]int]int

func (c coverage) note(s *Session) {
	b, e := s.b.Bytes(), s.e.Bytes()
	flag := map[bool]int{true: 1}
	c[[5]int{int(b[31]), int(e[31]), flag[s.oddR], int(s.key.Parity()), flag[s.key.gacc]}]++
}

// sign creates partial signatures under key, even if the signers don't hold shares of it. signers is indexed by
// position in the set. sign redraws nonces while any hash is zero, and fails the test on any other error.
func sign(t *testing.T, r *hashReader, set *SignerSet, key TweakCtx, signers []*Signer, msg []byte) *session {
	for {
		x := &session{ids: slices.Clone(set.ids), key: key}
		secs := make([]*SecNonce, len(x.ids))
		x.pubs = make([]PubNonce, len(x.ids))
		for i := range secs {
			secs[i], x.pubs[i] = r.nonce(t)
		}

		agg := NonceAgg(x.pubs)
		var err error
		x.s, err = NewSession(set, key, agg, msg)
		if err != nil {
			xonly := key.XonlyPK()
			b := nonceCoef(set.encoded, &agg.enc, &xonly, msg)
			p := agg.r[0].Add(secp.MulVartime(b, agg.r[1]))
			if p.IsInfinity() {
				p = secp.Generator()
			}
			if rx := p.X(); !b.IsZero() && !challenge(&rx, &xonly, msg).IsZero() {
				t.Fatalf("NewSession: %v, want an error only for a zero hash", err)
			}
			continue
		}

		r.n++
		for i := range secs {
			psig, err := signers[i].Sign(&x.s, secs[i])
			if err != nil {
				t.Fatal(err)
			}
			x.psigs = append(x.psigs, psig)
		}

		// R = O is replaced by G, which honest nonces can't produce a signature for.
		if agg.r[0].Add(secp.MulVartime(x.s.b, agg.r[1])).IsInfinity() {
			if _, err := x.s.PartialSigAgg(x.psigs); set.shares != nil && !errors.Is(err, ErrInvalidSignature) {
				t.Fatalf("signature without a nonce: %v", err)
			}
			continue
		}
		return x
	}
}

func at(signers []*Signer, ids []int) []*Signer {
	out := make([]*Signer, len(ids))
	for i, id := range ids {
		out[i] = signers[id]
	}
	return out
}

// TestEverySigning runs full sessions for every polynomial of degree less than t <= 3, every set of at least t of n <=
// 5 signers, and every tweak value and mode. It then tries every way to corrupt a single partial signature.
func TestEverySigning(t *testing.T) {
	r := &hashReader{}
	covered := coverage{}
	sessions := 0
	msg := []byte("message")
	tests := []struct{ t, n, everyTweak int }{
		{1, 1, 1}, {1, 2, 1}, {1, 3, 1}, {1, 4, 1}, {2, 2, 1}, {2, 3, 1}, {2, 4, 1}, {2, 5, 5}, {3, 3, 13}, {3, 4, 29},
		{3, 5, 31},
	}
	for _, c := range tests {
		turn := 0
		tuples(c.t, q, func(poly []int) {
			group, signers, ok := toyKey(t, poly, c.n)
			if !ok {
				return
			}
			for _, ids := range subsets(c.t, c.n) {
				set, err := group.SignerSet(ids)
				if err != nil {
					t.Fatal(err)
				}
				for tweak := range 3 * q {
					turn++
					if turn%c.everyTweak != 0 {
						continue
					}
					key, secret, ok := tweaked(t, group.TweakCtx(), poly[0], tweak)
					if !ok {
						continue
					}

					x := sign(t, r, set, key, at(signers, ids), msg)
					covered.note(&x.s)
					sessions++
					sig, err := x.s.PartialSigAgg(x.psigs)
					if err != nil || !key.Verify(msg, sig[:]) {
						t.Fatalf("polynomial %v, signers %v, tweak %d: error %v, want a valid signature",
							poly, ids, tweak, err)
					}
					if key.PlainPK() != secp.SecretBaseMul(scalar(secret)).Bytes() {
						t.Fatalf("%v tweak %d: wrong key", poly, tweak)
					}
					x.corruptEach(t)
				}
			}
		})
	}

	if want := (q - 1) * (q - 1) * 8; len(covered) != want {
		t.Errorf("covered %d combinations of b, e and parities, want all %d", len(covered), want)
	}
	t.Logf("%d sessions", sessions)
}

// tweaked applies the ith of 39 tweaks (plain, x-only, or plain followed by x-only). It also returns the tweaked secret
// key, computed with integers.
func tweaked(t *testing.T, key TweakCtx, secret, i int) (TweakCtx, int, bool) {
	type step struct {
		by    int
		xonly bool
	}
	steps := map[int][]step{0: {{i % q, false}}, 1: {{i % q, true}}, 2: {{i % q, false}, {5, true}}}[i/q]
	for _, s := range steps {
		if s.xonly && secp.SecretBaseMul(scalar(secret)).HasOddY() {
			secret = -secret
		}
		secret = mod(secret + s.by)
		b := encode(s.by)
		next, err := key.Apply(b[:], s.xonly)
		if (err == nil) != (secret != 0) {
			t.Fatalf("tweak %d of mode %v: %v", s.by, s.xonly, err)
		}
		if err != nil {
			return key, 0, false
		}
		key = next
	}
	return key, secret, true
}

// corruptEach lets each signer in turn send every wrong value. Aggregation must fail and Culprits must return that
// signer.
func (x *session) corruptEach(t *testing.T) {
	for i := range x.psigs {
		right := x.psigs[i]
		for delta := 1; delta < q; delta++ {
			x.psigs[i] = encode(int(right[31]) + delta)
			if _, err := x.s.PartialSigAgg(x.psigs); !errors.Is(err, ErrInvalidSignature) {
				t.Fatalf("offset %d in partial signature %d: error %v, want ErrInvalidSignature", delta, i, err)
			}
			culprits, err := x.s.Culprits(x.pubs, x.psigs)
			if err != nil || !slices.Equal(culprits, []int{i}) {
				t.Fatalf("offset %d in partial signature %d: culprits %v, error %v; want only its signer",
					delta, i, culprits, err)
			}
		}
		x.psigs[i] = right
	}
}

// TestEveryCoalitionOfCheaters lets all signers add arbitrary errors to their partial signatures. The culprits must be
// exactly the signers with a non-zero error. The sum is a valid signature only if the errors cancel.
func TestEveryCoalitionOfCheaters(t *testing.T) {
	r := &hashReader{}
	for _, poly := range [][]int{{1}, {2}, {6}, {1, 5}, {2, 7}, {3, 0}, {4, 1, 9}, {12, 3, 6}} {
		n := len(poly) + 1
		group, signers, ok := toyKey(t, poly, n)
		if !ok {
			t.Fatalf("polynomial %v is unusable; choose another", poly)
		}
		for _, ids := range subsets(len(poly), n) {
			if len(ids) > 3 {
				continue // 13^4 coalitions
			}
			set, err := group.SignerSet(ids)
			if err != nil {
				t.Fatal(err)
			}
			x := sign(t, r, set, group.TweakCtx(), at(signers, ids), []byte("message"))

			tuples(len(ids), q, func(offsets []int) {
				psigs := make([][32]byte, len(offsets))
				sum := 0
				var want []int
				for i, offset := range offsets {
					psigs[i] = encode(int(x.psigs[i][31]) + offset)
					sum += offset
					if offset != 0 {
						want = append(want, i)
					}
				}

				_, err := x.s.PartialSigAgg(psigs)
				if (err == nil) != (mod(sum) == 0) {
					t.Fatalf("offsets %v: error %v, want none exactly if they add up to 0", offsets, err)
				}
				if got, err := x.s.Culprits(x.pubs, psigs); err != nil || !slices.Equal(got, want) {
					t.Fatalf("offsets %v: culprits %v, error %v; want the signers with an offset", offsets, got, err)
				}
			})
		}
	}
}

// TestEveryMixOfTwoKeys has some signers use their share of another key, like a member that confuses two epochs. A
// signer that knows the public shares refuses to sign. Otherwise, its partial signature is valid if and only if the two
// shares are equal. The sum is a valid signature if and only if the weighted differences between the shares cancel,
// which happens one time in 13 in the toy group and with negligible probability in the real one.
func TestEveryMixOfTwoKeys(t *testing.T) {
	r := &hashReader{}
	mixed, valid := 0, 0
	msg := []byte("message")

	// mix signs for the key of f. The signers whose bit is set in foreign use their shares of g.
	mix := func(f, g, ids []int, foreign int) {
		group, signers, ok := toyKey(t, f, len(f)+1)
		_, others, ok2 := toyKey(t, g, len(f)+1)
		if !ok || !ok2 {
			return
		}
		set, err := group.SignerSet(ids)
		if err != nil {
			t.Fatal(err)
		}
		key := group.ThreshPK()
		blind, err := NewSignerSet(len(f), len(f)+1, key[:], ids, nil)
		if err != nil {
			t.Fatal(err)
		}

		mixedSigners := at(signers, ids)
		difference := 0
		var want []int
		for i, id := range ids {
			if foreign>>i&1 == 0 {
				continue
			}
			mixedSigners[i] = others[id]
			difference += coefficient(ids, i) * (eval(g, id) - eval(f, id))
			if eval(g, id) != eval(f, id) {
				want = append(want, i)
				nonce, pub := r.nonce(t)
				s := Session{set: set, key: group.TweakCtx()}
				if _, err := others[id].Sign(&s, nonce); !errors.Is(err, ErrPrecondition) {
					t.Fatalf("signed with a share of another key and nonce %x: %v", pub.enc, err)
				}
			}
		}

		x := sign(t, r, blind, group.TweakCtx(), mixedSigners, msg)
		_, err = x.s.PartialSigAgg(x.psigs)
		if (err == nil) != (mod(difference) == 0) {
			t.Fatalf("keys %v and %v, signers %v, foreign %b: %v", f, g, ids, foreign, err)
		}
		if err == nil {
			valid++
		}
		mixed++

		x.s.set = set
		if got, err := x.s.Culprits(x.pubs, x.psigs); err != nil || !slices.Equal(got, want) {
			t.Fatalf("keys %v and %v, signers %v, foreign %b: culprits %v, want %v", f, g, ids, foreign, got, want)
		}
	}

	tuples(2, q, func(f []int) {
		tuples(2, q, func(g []int) {
			mix(f, g, []int{2, 0}, 1+(f[0]+g[0])%2)
		})
	})
	tuples(3, q, func(g []int) {
		for foreign := 1; foreign < 7; foreign++ {
			mix([]int{4, 1, 9}, g, []int{3, 0, 1}, foreign)
		}
	})

	t.Logf("%d of %d mixes are signatures by coincidence", valid, mixed)
	if valid*q < mixed/2 || valid*q > mixed*2 {
		t.Errorf("%d of %d mixes are signatures, want about one in %d", valid, mixed, q)
	}
}

// TestEveryThresholdInfo compares both checks of public shares with the BIP's rule, on all tuples of points.
// Interpolation must agree exactly. NewGroup's random sum must accept every valid tuple, and an invalid tuple only with
// probability 1/q, where q is the order of the group.
func TestEveryThresholdInfo(t *testing.T) {
	sizes := [][2]int{{1, 1}, {1, 2}, {1, 3}, {2, 2}, {2, 3}, {3, 3}}
	for _, c := range sizes {
		threshold, n := c[0], c[1]
		wrong, accepted := 0, 0
		ids := []int{0, 1, 2}[:n]
		tuples(n+1, q-1, func(v []int) {
			logs := make([]int, n+1) // logarithms of the key and the shares, none of which is O
			for i := range v {
				logs[i] = v[i] + 1
			}
			ti := ThresholdInfo{T: threshold, ThreshPK: secp.SecretBaseMul(scalar(logs[0])).Bytes()}
			for _, y := range logs[1:] {
				b := secp.SecretBaseMul(scalar(y)).Bytes()
				ti.PubShares = append(ti.PubShares, b[:])
			}

			sum := 0
			for i := range ids {
				sum += coefficient(ids, i) * logs[i+1]
			}
			_, err := NewSignerSet(threshold, n, ti.ThreshPK[:], ids, ti.PubShares)
			if (err == nil) != (mod(sum-logs[0]) == 0) {
				t.Fatalf("signer set with logarithms %v: error %v, want none exactly if the shares give the key",
					logs, err)
			}

			right := interpolates(logs, threshold)
			err = ti.Validate()
			switch {
			case right && err != nil:
				t.Fatalf("validating the consistent logarithms %v: %v", logs, err)
			case !right:
				wrong++
				if err == nil {
					accepted++
				}
			}
		})

		if accepted*(q-3) > wrong || accepted*(q+3) < wrong {
			t.Errorf("t=%d, n=%d: accepted %d of %d invalid groups, want about one in %d",
				threshold, n, accepted, wrong, q)
		}
	}
}

// interpolates reports whether the key (logs[0]) and the shares after it lie on one polynomial of degree less than t,
// so that the first t shares determine the rest.
func interpolates(logs []int, t int) bool {
	for x := range logs {
		sum := 0
		for i := range t {
			num, den := 1, 1
			for k := range t {
				if k != i {
					num, den = mod(num*(x-k-1)), mod(den*(i-k))
				}
			}
			sum += num * inverse(den) * logs[i+1]
		}
		if mod(sum) != logs[x] {
			return false
		}
	}
	return true
}
