//go:build !toygroup

package chilldkg

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/alloc"
)

// FuzzPmsg1 checks that every pmsg1 that decodes also encodes to the same bytes.
func FuzzPmsg1(f *testing.F) {
	fix := newFixture(f, 2, 3, 1)
	size := fix.params.pmsg1Size()
	f.Add(fix.deal(f, 0)[:size])
	f.Add(make([]byte, size))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		var m *pmsg1
		var err error
		alloc.Limit(t, len(b), 16, 0, func() { m, err = fix.params.parsePmsg1(b) })
		if err != nil {
			return
		}
		again := appendPoints(nil, m.coms)
		again = append(again, m.pop...)
		again = append(again, m.nonce[:]...)
		again = appendScalars(again, m.shares)
		if !bytes.Equal(again, b) {
			t.Fatalf("%x re-encodes to %x", b, again)
		}
	})
}

// FuzzDealing checks that a modified dealing does not open. Every byte is covered by the nonce's proof or is part of
// it.
func FuzzDealing(f *testing.F) {
	fix := newFixture(f, 2, 3, 1)
	honest := fix.deal(f, 0)
	f.Add(honest)
	f.Add(fix.mallory(0).deal(f))
	f.Add(make([]byte, len(honest)))
	f.Fuzz(func(t *testing.T, b []byte) {
		d, err := OpenDealing(fix.params, fix.session, 0, b)
		if err != nil {
			wantFaulty(t, err, 0)
			return
		}
		if !bytes.Equal(d.bytes, b) {
			t.Fatal("opening the dealing modified it")
		}
		// Any dealing that opens can be combined and checked without a panic.
		ds := fix.open(t, fix.dealAll(t))
		ds[0] = d
		if round, err := Combine(ds); err == nil {
			_, _, _ = round.Step2(fix.keys[1], ds[1].bytes, bytes32("aux"))
		}
	})
}

func FuzzRecoveryData(f *testing.F) {
	fix := newFixture(f, 2, 3, 1)
	_, recovery := fix.run(f, fix.dealAll(f))
	f.Add(recovery)
	f.Add(recovery[:4])
	f.Add([]byte{0, 0, 0, 128})
	f.Fuzz(func(t *testing.T, b []byte) {
		var a *aggregate
		var cert [][]byte
		var err error
		alloc.Limit(t, len(b), 64, 0, func() { a, cert, err = parseRecovery(b) }) // t and n come from the wire
		if err == nil {
			if again := append(a.eqInput(), bytes.Join(cert, nil)...); !bytes.Equal(again, b) {
				t.Fatalf("%x re-encodes to %x", b, again)
			}
		}
		if _, _, err := Recover(fix.keys[0], b); err == nil && !bytes.Equal(b, recovery) {
			// Only the holder of all three keys can make another certificate.
			t.Fatalf("Recover accepted forged recovery data %x", b)
		}
	})
}

// FuzzResolveComplaint checks that no complaint convicts an honest dealer.
func FuzzResolveComplaint(f *testing.F) {
	fix := newFixture(f, 2, 3, 1)
	honest := fix.deal(f, 0)
	cheat := fix.mallory(2)
	cheat.coeffs[0] = cheat.coeffs[1] // any other polynomial
	f.Add(append(append(u32(1), u32(0)...), make([]byte, 33+64)...))
	f.Add(append(append(u32(1), u32(0)...), bytes.Repeat([]byte{2}, 33+64)...))
	f.Add(append(append(u32(0xffffffff), u32(0)...), make([]byte, 33+64)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		complainant, accused, err := ComplaintParties(fix.params, b)
		if err != nil {
			return
		}
		if complainant == accused || complainant > 2 || accused > 2 {
			t.Fatalf("ComplaintParties = %d, %d; want two different participants", complainant, accused)
		}
		guilty, err := fix.params.ResolveComplaint(fix.session, complainant, b, honest)
		if err == nil && accused == 0 && guilty == 0 {
			t.Fatalf("complaint %x convicted the honest dealer", b)
		}
	})
}
