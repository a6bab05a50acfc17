//go:build toygroup

package reshare

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/internal/complaint"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// Over the toy group of 13 elements, resharing can run with every polynomial, every nonce and every bad share. The
// expected results are computed with plain integers. All sessions move one key from 2 of 3 to 2 of 3.

const (
	q       = secp.ToyOrder
	members = 3
)

func mod(v int) int { return (v%q + q) % q }

func toyScalar(v int) secp.Scalar { return secp.ScalarFromUint(uint64(mod(v))) }

func toyPoint(v int) []byte {
	b := secp.BaseMulVartime(toyScalar(v)).BytesOrInfinity()
	return b[:]
}

// hostSecret returns the host secret key of a receiver, which is its index plus 1.
func hostSecret(receiver int) []byte {
	b := toyScalar(receiver + 1).Bytes()
	return b[:]
}

// A line is the polynomial constant + slope·x.
type line struct{ constant, slope int }

func (l line) share(member int) int { return mod(l.constant + l.slope*(member+1)) }

// weight finds the Lagrange coefficient of member i in the set {i, j} by brute force.
func weight(i, j int) (w int) {
	for mod(w*(j-i)) != j+1 {
		w++
	}
	return w
}

func toySession(t *testing.T, old line, absent ...int) *Session {
	p := Params{OldThreshold: 2, NewThreshold: 2, Keys: []Key{{Public: toyPoint(old.constant)}}, Absent: absent}
	for i := range members {
		p.Keys[0].PublicShares = append(p.Keys[0].PublicShares, toyPoint(old.share(i)))
		p.Receivers = append(p.Receivers, [33]byte(toyPoint(i+1)))
	}
	s, err := NewSession(p)
	if err != nil {
		t.Fatalf("NewSession for %+v: %v", old, err)
	}
	return s
}

// toyDealing returns the checked dealing of a line. It returns nil if the nonce of the proof of knowledge is zero,
// which happens once in 13 times in this group.
func toyDealing(t *testing.T, s *Session, dealer, nonce int, l line) *Dealing {
	polynomial := []scalar{s.group.integer(l.constant), s.group.integer(l.slope)}
	b, err := s.encrypt(dealer, toyScalar(nonce), [][]scalar{polynomial})
	if errors.Is(err, secp.ErrSign) {
		return nil
	}
	b = append(b, make([]byte, s.EncryptionSize())...) // see withToyProof
	d, checkErr := s.CheckDealing(dealer, b)
	if err != nil || checkErr != nil {
		t.Fatalf("dealing of %+v by dealer %d: %v, %v, want no error", l, dealer, err, checkErr)
	}
	return d
}

func anyToyDealing(t *testing.T, s *Session, dealer int, l line) *Dealing {
	for nonce := 1; nonce < q; nonce++ {
		if d := toyDealing(t, s, dealer, nonce, l); d != nil {
			return d
		}
	}
	t.Fatalf("no nonce gives a dealing of %+v", l)
	return nil
}

// TestEveryResharingKeepsTheKey checks rule resharing-5 for every old polynomial, every pair of dealers, and every pair
// of polynomials that they can deal. That includes old and new shares of zero, and sums whose slope is zero.
func TestEveryResharingKeepsTheKey(t *testing.T) {
	cases := 0
	for secret := 1; secret < q; secret++ {
		for oldSlope := range q {
			old := line{secret, oldSlope}
			s := toySession(t, old)
			var dealings [members][q]*Dealing // by dealer and slope
			for i := range members {
				for slope := 1; slope < q; slope++ {
					dealings[i][slope] = anyToyDealing(t, s, i, line{old.share(i), slope})
				}
			}
			for _, pair := range [][2]int{{0, 1}, {0, 2}, {1, 2}} {
				i, j := pair[0], pair[1]
				for a := 1; a < q; a++ {
					for b := 1; b < q; b++ {
						want := line{secret, weight(i, j)*a + weight(j, i)*b}
						checkSum(t, s, []*Dealing{dealings[i][a], dealings[j][b]}, want)
						cases++
					}
				}
			}
		}
	}
	t.Logf("%d resharings", cases)
}

func checkSum(t *testing.T, s *Session, dealings []*Dealing, want line) {
	combined, err := s.Combine(dealings)
	if err != nil {
		t.Fatalf("Combine for %+v: %v", want, err)
	}
	transcript, err := ParseTranscript(combined.Bytes())
	if err != nil {
		t.Fatalf("ParseTranscript for %+v: %v", want, err)
	}
	key := transcript.Keys()[0]
	if string(key.Public) != string(toyPoint(want.constant)) {
		t.Fatalf("key = %x, want %d·G", key.Public, want.constant)
	}
	for j := range members {
		_, shares, err := transcript.Shares(hostSecret(j))
		if err != nil || int(shares[0][31]) != want.share(j) {
			t.Fatalf("share %d of %+v = %x, %v, want %d", j, want, shares, err, want.share(j))
		}
		if string(key.PublicShares[j]) != string(toyPoint(want.share(j))) {
			t.Fatalf("public share %d of %+v = %x, want %d·G", j, want, key.PublicShares[j], want.share(j))
		}
	}
}

// TestExactlyTheBadSharesConvict checks rules resharing-3, resharing-6, resharing-7 and resharing-8 for every nonce,
// every polynomial with a right or wrong constant term, every receiver, and every error in its encrypted share.
func TestExactlyTheBadSharesConvict(t *testing.T) {
	old := line{5, 7}
	s := toySession(t, old)
	honest := anyToyDealing(t, s, 1, line{old.share(1), 1})
	cases := 0
	for nonce := 1; nonce < q; nonce++ {
		for constant := range q {
			for slope := 1; slope < q; slope++ {
				d := toyDealing(t, s, 0, nonce, line{constant, slope})
				for receiver := 0; d != nil && receiver < members; receiver++ {
					for shift := range q { // after q increments the share is back at its first value
						checkVerdict(t, s, honest, d, receiver, mod(constant+shift) != old.share(0))
						d.ciphertexts[0][receiver].add(s.group.integer(1))
						cases++
					}
				}
			}
		}
	}
	if all := (q - 1) * q * (q - 1) * members * q; cases < all*10/q {
		t.Errorf("ran %d of %d cases, want about 12 in 13", cases, all)
	}
	t.Logf("%d shares", cases)
}

func checkVerdict(t *testing.T, s *Session, honest, d *Dealing, receiver int, bad bool) {
	dealings := []*Dealing{honest, d}
	transcript, err := s.Combine(dealings)
	if err != nil {
		t.Fatalf("Combine: %v", err)
	}
	if _, _, err := transcript.Shares(hostSecret(receiver)); errors.Is(err, ErrShare) != bad {
		t.Fatalf("Shares = %v, want ErrShare exactly if the share is bad (%t)", err, bad)
	}
	// A proof fails if its nonce is zero, so other randomness may be needed.
	for aux := range byte(255) {
		b, err := s.Complain(dealings, hostSecret(receiver), [32]byte{aux})
		if errors.Is(err, ErrComplaint) == bad {
			t.Fatalf("Complain = %v, want ErrComplaint exactly if the share is good (%t)", err, !bad)
		}
		if !bad { // a faulty receiver complains anyway
			b, err = complaint.Make(toyScalar(receiver+1), s.id, receiver, members+d.dealer, d.nonce, [32]byte{aux})
		}
		if err != nil {
			continue
		}
		if err := s.VerifyComplaint(d, b); (err == nil) != bad {
			t.Fatalf("VerifyComplaint = %v, want nil exactly if the share is bad (%t)", err, bad)
		}
		return
	}
	t.Fatal("no randomness gives a complaint")
}

// withToyProof returns d with a proof that encrypts share for the absent receiver, and which copies stayed closed. Some
// of the 256 nonces that Deal derives would be zero in this group, so the copies take turns using every other nonce.
// spoil returns the error to add to a copy's pad.
func withToyProof(s *Session, d Dealing, share int, spoil func(r int) int) (*Dealing, [allCopies]bool) {
	shares := []scalar{s.group.integer(share)}
	label := s.label(s.id, d.dealer, commitAll(shares))
	var copies [allCopies]secretCopy
	for r := range copies {
		copies[r] = s.newCopy(label, toyScalar(1+r%(q-1)))
		copies[r].pads[0].add(s.group.integer(spoil(r)))
	}
	d.encryption = prove(label, shares, &copies)
	return &d, selectClosed([challengeSize]byte(d.encryption))
}

func unspoiled(int) int { return 0 }

// TestExactlyTheRightShareIsProved checks rule resharing-12 for every absent receiver, every polynomial that a dealer
// can deal, and every share that it can encrypt. That includes shares and pads of zero.
func TestExactlyTheRightShareIsProved(t *testing.T) {
	cases := 0
	for absent := range members {
		for oldSlope := range q {
			old := line{5, oldSlope}
			s := toySession(t, old, absent)
			other := line{old.share(1), 1}
			honest, _ := withToyProof(s, *anyToyDealing(t, s, 1, other), other.share(absent), unspoiled)
			for slope := 1; slope < q; slope++ {
				dealt := line{old.share(0), slope}
				ordinary := anyToyDealing(t, s, 0, dealt)
				for share := range q {
					d, _ := withToyProof(s, *ordinary, share, unspoiled)
					if share == dealt.share(absent) {
						checkSum(t, s, []*Dealing{d, honest}, line{old.constant, weight(0, 1)*slope + weight(1, 0)})
					} else {
						checkUnproven(t, s, d, honest)
					}
					cases++
				}
			}
		}
	}
	t.Logf("%d proofs", cases)
}

// TestEverySpoiledCopyIsCaughtOrHarmless checks rule resharing-12 for every copy and every error in its pad. The proof
// must fail if that copy is opened. If it stays closed, the absent receiver must still get its share.
func TestEverySpoiledCopyIsCaughtOrHarmless(t *testing.T) {
	const absent = 2
	old := line{5, 7}
	s := toySession(t, old, absent)
	dealt := line{old.share(0), 3}
	other := line{old.share(1), 1}
	ordinary := anyToyDealing(t, s, 0, dealt)
	honest, _ := withToyProof(s, *anyToyDealing(t, s, 1, other), other.share(absent), unspoiled)
	want := line{old.constant, weight(0, 1)*dealt.slope + weight(1, 0)*other.slope}

	harmless := 0
	for spoiled := range allCopies {
		for shift := 1; shift < q; shift++ {
			var shifts [allCopies]int
			shifts[spoiled] = shift
			d, isClosed := withToyProof(s, *ordinary, dealt.share(absent), func(r int) int { return shifts[r] })
			if isClosed[spoiled] {
				checkSum(t, s, []*Dealing{d, honest}, want)
				harmless++
			} else {
				checkUnproven(t, s, d, honest)
			}
		}
	}
	if harmless == 0 {
		t.Error("no spoiled copy stayed closed, want about 30 in 256")
	}
	t.Logf("%d of %d spoiled copies stayed closed", harmless, allCopies*(q-1))
}

func checkUnproven(t *testing.T, s *Session, d, honest *Dealing) {
	_, err := s.Combine([]*Dealing{d, honest})
	if invalid, ok := errors.AsType[*EncryptionError](err); !ok || !slices.Equal(invalid.Dealers, []int{d.dealer}) {
		t.Fatalf("Combine = %v, want an EncryptionError for dealer %d", err, d.dealer)
	}
}

// A derived nonce of zero is all but impossible on the real curve, and all but certain here.
func TestZeroNonceIsAnError(t *testing.T) {
	s := toySession(t, line{5, 7}, 2)
	polynomial := []scalar{s.group.integer(1), s.group.integer(1)}
	if _, err := s.encryptVerifiably(0, polynomial, new([32]byte), [32]byte{}); !errors.Is(err, errZero) {
		t.Errorf("encryptVerifiably = %v, want %v", err, errZero)
	}
}
