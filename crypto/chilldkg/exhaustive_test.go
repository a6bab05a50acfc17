//go:build toygroup

package chilldkg

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/crypto/internal/shamir"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
)

// In the toy group, key generation can be run with every polynomial, every bad share and every false complaint. The
// expected results are computed with plain integers.

const q = secp.ToyOrder

func mod(v int) int { return ((v % q) + q) % q }

func scalar(v int) secp.Scalar { return secp.ScalarFromUint(uint64(mod(v))) }

func number(s secp.Scalar) int {
	b := s.Bytes()
	return int(b[31])
}

// tuples calls f with all k-tuples of 0..q-1.
func tuples(k int, f func([]int)) {
	tuple := make([]int, k)
	for {
		f(slices.Clone(tuple))
		i := 0
		for ; i < k; i++ {
			tuple[i]++
			if tuple[i] < q {
				break
			}
			tuple[i] = 0
		}
		if i == k {
			return
		}
	}
}

// subsets returns all sets of k of n ids.
func subsets(k, n int) (out [][]int) {
	for mask := range 1 << n {
		var ids []int
		for id := range n {
			if mask>>id&1 == 1 {
				ids = append(ids, id)
			}
		}
		if len(ids) == k {
			out = append(out, ids)
		}
	}
	return out
}

func eval(poly []int, id int) int {
	y := 0
	for k := len(poly) - 1; k >= 0; k-- {
		y = mod(y*(id+1) + poly[k])
	}
	return y
}

// toy is a ceremony whose participants have host secret keys 1, 2, 3 and so on. Only six keys have distinct x
// coordinates.
type toy struct {
	*testing.T
	params  *SessionParams
	session SessionID
	keys    [][]byte
	draws   int
}

func newToy(t *testing.T, threshold, n int) *toy {
	f := &toy{T: t}
	var pubs [][]byte
	for i := range n {
		key := scalar(i + 1).Bytes()
		pub, err := HostPubkeyGen(key[:])
		if err != nil {
			t.Fatal(err)
		}
		f.keys, pubs = append(f.keys, key[:]), append(pubs, pub[:])
	}
	var err error
	if f.params, err = NewSessionParams(pubs, threshold); err != nil {
		t.Fatal(err)
	}
	f.session = f.params.SessionID([32]byte{1}, 0)
	return f
}

// draw returns new randomness.
func (f *toy) draw() []byte {
	f.draws++
	b := secp.NewTag("draw").Hash(u32(f.draws))
	return b[:]
}

// again calls attempt with new randomness until it succeeds. In the toy group one hash in 13 is zero, which makes
// signing and proving fail.
func (f *toy) again(attempt func(random []byte) error) {
	f.Helper()
	for {
		err := attempt(f.draw())
		if err == nil {
			return
		}
		if !errors.Is(err, secp.ErrSign) && !errors.Is(err, secp.ErrDLEQ) && !errors.Is(err, secp.ErrScalar) {
			f.Fatal(err)
		}
	}
}

// honest deals according to the protocol. It returns the dealing and its polynomial, which it recovers from the
// commitments alone.
func (f *toy) honest(id int) (dealing []byte, poly []int) {
	f.again(func(random []byte) (err error) {
		dealing, err = f.params.Deal(f.keys[id], f.session, random)
		return err
	})
	m, err := f.params.parsePmsg1(dealing[:f.params.pmsg1Size()])
	if err != nil {
		f.Fatal(err)
	}
	for _, com := range m.coms {
		a := 0
		for !secp.SecretBaseMul(scalar(a)).Equal(com) {
			a++
		}
		poly = append(poly, a)
	}
	return dealing, poly
}

// deal deals a chosen polynomial with a chosen encryption nonce, and adds the given errors to the shares.
func (f *toy) deal(id int, poly []int, nu int, offsets map[int]int) []byte {
	p := f.params
	nonce := secp.SecretBaseMul(scalar(nu)).Bytes()
	var b []byte
	for _, a := range poly {
		b = appendPoints(b, []secp.Point{secp.SecretBaseMul(scalar(a))})
	}
	f.again(func(random []byte) error {
		proof, err := pop.Sign(scalar(poly[0]), u32(id), [32]byte(random))
		if err == nil {
			b = append(b, proof[:]...)
		}
		return err
	})

	b = append(b, nonce[:]...)
	for j := range p.N() {
		pad := p.selfPad(scalar(id+1), nonce, id)
		if j != id {
			pad = p.ecdhPad(new(secp.ECDH(scalar(nu), p.points[j])), nonce, j)
		}
		b = appendScalars(b, []secp.Scalar{pad.Add(scalar(eval(poly, j) + offsets[j]))})
	}

	var pok [64]byte
	f.again(func(random []byte) (err error) {
		pok, err = noncePoK.Sign(scalar(nu), noncePoKMessage(f.session, id, b), [32]byte(random))
		return err
	})
	return append(b, pok[:]...)
}

func (f *toy) combine(dealings [][]byte) (*Round1, error) {
	f.Helper()
	opened, err := dealtest.OpenAll(OpenDealing, f.params, f.session, dealings)
	if err != nil {
		f.Fatal(err)
	}
	return Combine(opened)
}

// step2 returns a participant's signature, or the dealers it must accuse. It returns neither if a public share is the
// point at infinity.
func (f *toy) step2(r *Round1, id int) (state *ParticipantState2, sig []byte, bad []int) {
	f.again(func(random []byte) (err error) {
		state, sig, err = r.Step2(f.keys[id], r.dealings[id].bytes, random)
		if e, ok := errors.AsType[*BadSharesError](err); ok {
			bad = e.Dealers
			return nil
		}
		if e, ok := errors.AsType[*InfiniteShareError](err); ok {
			if r.keys != nil || e.Participant != r.infinite {
				f.Fatalf("participant %d reports %v, want only a share that is infinite", id, e)
			}
			return nil
		}
		return err
	})
	return state, sig, bad
}

// complain returns a complaint, or nil if the share is valid.
func (f *toy) complain(r *Round1, id, accused int) (complaint []byte) {
	f.again(func(random []byte) (err error) {
		complaint, err = r.Complain(f.keys[id], accused, random)
		if errors.Is(err, ErrShareValid) {
			return nil
		}
		return err
	})
	return complaint
}

// finish runs the session to completion.
func (f *toy) finish(r *Round1) (outs []*Output, recovery []byte) {
	n := f.params.N()
	states := make([]*ParticipantState2, n)
	sigs := make([][]byte, n)
	for id := range n {
		var bad []int
		if states[id], sigs[id], bad = f.step2(r, id); bad != nil {
			f.Fatalf("participant %d accused honest dealers %v", id, bad)
		}
	}

	for _, s := range states {
		for id, sig := range sigs {
			if err := s.AddCertSig(id, sig); err != nil {
				f.Fatal(err)
			}
		}
		out, data, ok := s.Finish()
		if !ok || (recovery != nil && !bytes.Equal(data, recovery)) {
			f.Fatal("certificate is incomplete or differs")
		}
		outs = append(outs, out)
		recovery = data
	}
	return outs, recovery
}

// TestEveryPolynomial has one participant deal every polynomial of degree less than t <= 3, for all n <= 5, while the
// others follow the protocol. If the sum gives anyone a public share at infinity, nobody signs and nobody is accused.
// Otherwise, any t shares interpolate to the key and can sign with it, and each share can be restored from the recovery
// data.
func TestEveryPolynomial(t *testing.T) {
	sizes := [][2]int{
		{1, 1}, {1, 2}, {1, 3}, {1, 4}, {1, 5}, {2, 2}, {2, 3}, {2, 4}, {2, 5}, {3, 3}, {3, 4}, {3, 5},
	}
	for _, c := range sizes {
		threshold, n := c[0], c[1]
		f := newToy(t, threshold, n)
		others := make([][]byte, n)
		sum := make([]int, threshold)
		for id := 1; id < n; id++ {
			var poly []int
			others[id], poly = f.honest(id)
			for k := range poly {
				sum[k] += poly[k]
			}
		}

		keys, degenerate := 0, 0
		tuples(threshold, func(poly []int) {
			if poly[0] == 0 {
				return // convicted; see TestZeroConstant
			}
			dealings := slices.Clone(others)
			dealings[0] = f.deal(0, poly, 1+keys%(q-1), nil)
			total := make([]int, threshold)
			for k := range total {
				total[k] = mod(sum[k] + poly[k])
			}

			round, err := f.combine(dealings)
			zero := total[0] == 0
			if !zero {
				x := secp.SecretBaseMul(scalar(total[0])).X()
				total[0] = mod(total[0] + number(secp.ReduceScalar(tagTapTweak.Hash(x[:]))))
				zero = total[0] == 0
			}
			if (err != nil) != zero {
				t.Fatalf("polynomial %v: error %v, want an error exactly for a degenerate key", total, err)
			}

			infinite := -1
			for id := n - 1; id >= 0; id-- {
				if eval(total, id) == 0 {
					infinite = id // Combine reports the first one
				}
			}
			if err != nil || infinite >= 0 {
				degenerate++
			}
			if err != nil {
				return
			}
			if infinite >= 0 {
				for id := range n {
					if state, _, bad := f.step2(round, id); state != nil || bad != nil || round.infinite != infinite {
						t.Fatalf("polynomial %v: %d signs or accuses %v", total, id, bad)
					}
				}
				return
			}

			outs, recovery := f.finish(round)
			f.check(total, outs, recovery)
			keys++
			if threshold < 3 || keys%25 == 0 {
				f.sign(outs)
			}
		})

		if keys < degenerate/2 || keys == 0 {
			t.Errorf("t=%d, n=%d: %d keys, %d degenerate", threshold, n, keys, degenerate)
		}
	}
}

// check compares a session's outputs with their polynomial.
func (f *toy) check(poly []int, outs []*Output, recovery []byte) {
	f.Helper()
	n := f.params.N()
	key := secp.SecretBaseMul(scalar(poly[0])).Bytes()
	for id, out := range outs {
		again, _, err := Recover(f.keys[id], recovery)
		if err != nil {
			f.Fatal(err)
		}
		for _, o := range []*Output{out, again} {
			share := scalar(eval(poly, id)).Bytes()
			if o.ThreshPK != key {
				f.Fatalf("polynomial %v: participant %d has the key %x, want %x", poly, id, o.ThreshPK, key)
			}
			if got := o.SecShare.Bytes(); !bytes.Equal(got, share[:]) {
				f.Fatalf("polynomial %v: participant %d has the share %x, want %x", poly, id, got, share)
			}
			for j := range n {
				if o.PubShares[j] != secp.SecretBaseMul(scalar(eval(poly, j))).Bytes() {
					f.Fatalf("wrong public share %d for polynomial %v", j, poly)
				}
			}
		}
	}

	for _, ids := range subsets(f.params.T(), n) {
		var sum secp.Scalar
		for i, lambda := range shamir.Lagrange(ids) {
			share, err := secp.ParseScalar(outs[ids[i]].SecShare.Bytes())
			if err != nil {
				f.Fatal(err)
			}
			sum = sum.Add(lambda.Mul(share))
		}
		if number(sum) != poly[0] {
			f.Fatalf("shares of %v give %d, not %d", ids, number(sum), poly[0])
		}
	}
}

// sign has every t participants sign with the key they generated.
func (f *toy) sign(outs []*Output) {
	f.Helper()
	ti := bip445.ThresholdInfo{T: outs[0].T, ThreshPK: outs[0].ThreshPK}
	for _, p := range outs[0].PubShares {
		ti.PubShares = append(ti.PubShares, slices.Clone(p[:]))
	}
	group, err := bip445.NewGroup(ti)
	if err != nil {
		f.Fatal(err)
	}
	for _, ids := range subsets(f.params.T(), f.params.N()) {
		signers := make([]*bip445.Signer, len(ids))
		for i, id := range ids {
			if signers[i], err = bip445.NewSigner(id, outs[id].SecShare.Bytes()); err != nil {
				f.Fatal(err)
			}
		}
		set, err := group.SignerSet(ids)
		if err != nil {
			f.Fatal(err)
		}
		f.signWith(set, group.TweakCtx(), signers)
	}
}

// signWith redraws nonces until signing succeeds. With honest shares, it only fails if a hash or the sum of the nonces
// is zero, which happens at most 3 times in 13.
func (f *toy) signWith(set *bip445.SignerSet, key bip445.TweakCtx, signers []*bip445.Signer) {
	f.Helper()
	msg := []byte("message")
	for range 40 {
		secs := make([]*bip445.SecNonce, len(signers))
		pubs := make([]bip445.PubNonce, len(signers))
		for i := range signers {
			// In the toy group a nonce is often zero. NonceGen then fails, and the signer draws again.
			for secs[i] == nil {
				secs[i], pubs[i], _ = bip445.NonceGen(bytes.NewReader(f.draw()), bip445.NonceInput{})
			}
		}
		s, err := bip445.NewSession(set, key, bip445.NonceAgg(pubs), msg)
		if err != nil {
			continue
		}

		psigs := make([][32]byte, len(signers))
		for i := range signers {
			if psigs[i], err = signers[i].Sign(&s, secs[i]); err != nil {
				f.Fatal(err)
			}
		}

		if sig, err := s.PartialSigAgg(psigs); err == nil {
			if !key.Verify(msg, sig[:]) {
				f.Fatal("signature does not verify")
			}
			return
		}
		if culprits, err := s.Culprits(pubs, psigs); err != nil || culprits != nil {
			f.Fatalf("Culprits = %v, %v; want none", culprits, err)
		}
	}
	f.Fatal("no signature with 40 draws of nonces")
}

// TestZeroConstant checks that a dealer is convicted if its constant term is zero, regardless of its other
// coefficients.
func TestZeroConstant(t *testing.T) {
	f := newToy(t, 2, 2)
	tuples(1, func(rest []int) {
		dealing := f.deal(0, []int{1, rest[0]}, 1, nil)
		copy(dealing, make([]byte, 33))
		_, err := OpenDealing(f.params, f.session, 0, dealing)
		if e, ok := errors.AsType[*FaultyParticipantError](err); !ok || e.Participant != 0 {
			t.Errorf("error %v, want a FaultyParticipantError about participant 0", err)
		}
	})
}

// TestFewerSharesRevealNothing counts the polynomials consistent with every value of every set of fewer than t shares.
// Each secret must have the same count. With t shares, only one secret is possible.
func TestFewerSharesRevealNothing(t *testing.T) {
	for threshold := 1; threshold <= 3; threshold++ {
		const n = 5
		for k := 0; k <= threshold; k++ {
			for _, ids := range subsets(k, n) {
				count := make(map[[3]int]*[q]int)
				tuples(threshold, func(poly []int) {
					coeffs := make([]secp.Scalar, threshold)
					for i, a := range poly {
						coeffs[i] = scalar(a)
					}
					view := [3]int{}
					for i, id := range ids {
						view[i] = number(evalSecret(coeffs, id))
					}
					if count[view] == nil {
						count[view] = new([q]int)
					}
					count[view][poly[0]]++
				})

				each := 1 // polynomials for one view and secret: q^(t-1-k)
				for range threshold - 1 - k {
					each *= q
				}
				for view, secrets := range count {
					possible := 0
					for _, polynomials := range secrets {
						if polynomials != 0 {
							possible++
						}
						if k < threshold && polynomials != each {
							t.Fatalf("t=%d: shares %v of %v are explained by %v", threshold, view[:k], ids, secrets)
						}
					}
					if k == threshold && possible != 1 {
						t.Fatalf("t=%d: shares %v of %v leave %d secrets", threshold, view[:k], ids, possible)
					}
				}
			}
		}
	}
}

// TestEveryBadShare has one dealer send every wrong value to every subset of the other participants. Exactly the
// victims accuse it, each complaint convicts it, and a participant with a valid share cannot complain.
func TestEveryBadShare(t *testing.T) {
	const n, cheat = 3, 0
	f := newToy(t, 2, n)
	others := make([][]byte, n)
	others[1], _ = f.honest(1)
	others[2], _ = f.honest(2)

	convictions := 0
	tuples(2, func(poly []int) {
		if poly[0] == 0 {
			return
		}
		for offset := range q * 3 {
			offsets := map[int]int{}
			if offset/q != 0 {
				offsets[1] = offset % q
			}
			if offset/q != 1 {
				offsets[2] = mod(offset * (1 + poly[1]%(q-1)))
			}
			dealings := slices.Clone(others)
			dealings[cheat] = f.deal(cheat, poly, 1+offset%(q-1), offsets)
			round, err := f.combine(dealings)
			if err != nil {
				return // no key, regardless of the shares; see TestEveryPolynomial
			}

			for id := range n {
				state, _, bad := f.step2(round, id)
				cheated := offsets[id] != 0
				if signs, want := state != nil, !cheated && round.keys != nil; signs != want {
					t.Fatalf("offsets %v: participant %d signs = %t, want %t", offsets, id, signs, want)
				}
				if cheated != slices.Equal(bad, []int{cheat}) {
					t.Fatalf("offsets %v: participant %d accuses %v, want the cheat exactly if the share is bad",
						offsets, id, bad)
				}
				if id == cheat {
					continue
				}

				complaint := f.complain(round, id, cheat)
				if (complaint != nil) != cheated {
					t.Fatalf("offsets %v: complaint of %d: %x", offsets, id, complaint)
				}
				if other := 3 - id; f.complain(round, id, other) != nil {
					t.Fatalf("offsets %v: %d can complain about %d", offsets, id, other)
				}
				if complaint == nil {
					continue
				}

				guilty, err := f.params.ResolveComplaint(f.session, id, complaint, dealings[cheat])
				if err != nil || guilty != cheat {
					t.Fatalf("offsets %v: %d is guilty, %v", offsets, guilty, err)
				}
				convictions++
			}
		}
	})
	t.Logf("%d convictions", convictions)
}

// TestEveryPairOfBadShares has two dealers add every pair of errors to their shares for a third participant. Errors
// that cancel are harmless and go unnoticed. If the errors do not cancel, exactly the dealers with a non-zero error are
// convicted.
func TestEveryPairOfBadShares(t *testing.T) {
	const n, victim = 3, 2
	f := newToy(t, 2, n)
	own, _ := f.honest(victim)
	tuples(2, func(offsets []int) {
		dealings := [][]byte{
			f.deal(0, []int{1, 2}, 3, map[int]int{victim: offsets[0]}),
			f.deal(1, []int{4, 5}, 6, map[int]int{victim: offsets[1]}),
			own,
		}
		round, err := f.combine(dealings)
		if err != nil {
			t.Fatal(err)
		}

		var want []int
		for id, offset := range offsets {
			if offset != 0 && mod(offsets[0]+offsets[1]) != 0 {
				want = append(want, id)
			}
		}

		_, _, bad := f.step2(round, victim)
		if !slices.Equal(bad, want) {
			t.Fatalf("offsets %v: accused are %v, want %v", offsets, bad, want)
		}

		for _, id := range bad {
			guilty, err := f.params.ResolveComplaint(f.session, victim, f.complain(round, victim, id), dealings[id])
			if err != nil || guilty != id {
				t.Fatalf("offsets %v: %d is guilty, %v", offsets, guilty, err)
			}
		}
	})
}

// TestEveryFalseComplaint tries every claimed Diffie-Hellman point and every proof against an honest dealer. The
// complainant is convicted unless the proof for a false point is accepted, which happens by chance for one challenge
// in 13. In the real group that probability is negligible.
func TestEveryFalseComplaint(t *testing.T) {
	const complainant, accused = 1, 0
	f := newToy(t, 2, 2)
	H := f.params.points[complainant]
	msg := secp.NewTag("frostfed/v1/complaint").Hash(f.session[:], u32(complainant), u32(accused))
	tag := secp.NewTag("BIP0374/challenge")

	complaints, coincidences := 0, 0
	for nu := 1; nu < q; nu++ {
		poly := []int{nu, mod(5 * nu)}
		dealing := f.deal(accused, poly, nu, nil)
		d, err := OpenDealing(f.params, f.session, accused, dealing)
		if err != nil {
			t.Fatal(err)
		}

		truth := mod(nu * (complainant + 1))
		for claim := 1; claim < q; claim++ {
			S := secp.SecretBaseMul(scalar(claim))
			pad := number(f.params.ecdhPad(new(secp.RevealedECDH(S)), d.msg.nonce, complainant))
			looksBad := mod(number(d.msg.shares[complainant])-pad) != eval(poly, complainant)
			tuples(2, func(v []int) {
				s, e := v[0], v[1]
				r1, r2 := mod(s-e*(complainant+1)), mod(s*nu-e*claim)
				var hash [32]byte
				if r1 != 0 && r2 != 0 {
					points := appendPoints(nil, []secp.Point{
						H, d.nonce, S, secp.Generator(), secp.SecretBaseMul(scalar(r1)), secp.SecretBaseMul(scalar(r2)),
					})
					hash = tag.Hash(points, msg[:])
				}
				hit := r1 != 0 && r2 != 0 && number(secp.ReduceScalar(hash)) == e
				b := appendPoints(append(u32(complainant), u32(accused)...), []secp.Point{S})
				b = append(b, hash[:]...)
				b = appendScalars(b, []secp.Scalar{scalar(s)})

				want := complainant
				if hit && looksBad {
					if claim == truth {
						t.Fatal("an honest share looks bad")
					}
					want = accused
					coincidences++
				}

				complaints++
				guilty, err := f.params.ResolveComplaint(f.session, complainant, b, dealing)
				if err != nil || guilty != want {
					t.Fatalf("nonce %d, claim %d, s %d, e %d: %d is guilty, %v", nu, claim, s, e, guilty, err)
				}
			})
		}
	}
	t.Logf("%d of %d false complaints convict by coincidence", coincidences, complaints)
}
