//go:build !toygroup

package chilldkg

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
)

func TestRefusalsGiveTheirReason(t *testing.T) {
	f, other := newFixture(t, 2, 2, 1), newFixture(t, 2, 2, 2)
	dealings := f.dealAll(t)
	round := f.combine(t, dealings)
	_, data := f.run(t, dealings)
	binding := round.Binding()
	must.Do(t, f.params.VerifyBinding(f.session, data, binding))

	other.session = f.session
	mixed := []*Dealing{round.dealings[0], other.open(t, other.dealAll(t))[1]}
	a, b := f.mallory(0), f.mallory(1)
	b.coeffs[0] = a.coeffs[0].Neg()
	canceling := f.open(t, [][]byte{a.deal(t), b.deal(t)})

	eqInput := bytes.Clone(data[:len(data)-2*sigSize])
	eqInput[len(eqInput)-1] ^= 1 // in the last participant's share
	falseShare := bytes.Clone(eqInput)
	for id, key := range f.keys {
		sig, err := certEq.sign(f.params, id, secp.ReduceScalar([32]byte(key)), eqInput, [32]byte{})
		must.Do(t, err)
		falseShare = append(falseShare, sig[:]...)
	}

	refusal.Check(t, refusal.Table{
		{"a binding of another session", f.params.VerifyBinding(SessionID{1}, data, binding), "different session"},
		{"a binding of other hosts", other.params.VerifyBinding(f.session, data, binding), "parameters do not match"},
		{"a short binding", f.params.VerifyBinding(f.session, data, binding[1:]), "parameters do not match"},
		{"a complaint without randomness", refusal.Of(round.Complain(f.keys[0], 1, nil)), "randomness has 0 bytes"},
		{"a dealing for other hosts", refusal.Of(Combine(mixed)), "different session"},
		{"secrets that add up to zero", refusal.Of(Combine(canceling)), "public key is the point at infinity"},
		{"a certified false share", refusal.Of(Recover(f.keys[1], falseShare)), "does not contain participant"},
	})
}
