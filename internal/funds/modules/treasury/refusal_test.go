package treasury

import (
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols/module"
)

// oneBlob is a view in which every hash refers to the same blob.
type oneBlob struct {
	module.View
	content []byte
}

func (v oneBlob) Blob(module.Hash) []byte { return v.content }

func TestBadInputsAreRefusedWithTheReason(t *testing.T) {
	load := func(records ...[]byte) error {
		store := newPayoutStore()
		store.volumes = make([]module.Hash, 1)
		return store.load(oneBlob{content: slices.Concat(records...)})
	}
	record := func(number uint64) []byte { return encodePayout(&payout{number: number}) }
	m := new(Module)
	sweep := func(id module.ProposalID) error { return refusal.Of(m.prepareSweep(module.Motion{ID: id}, nil)) }
	refusal.Check(t, refusal.Table{
		{"no request ID", refusal.Of(ReserveOp("", "")), "request ID must be"},
		{"a long request ID", refusal.Of(ReserveOp(strings.Repeat("a", MaxRequestID+1), "")), "request ID must be"},
		{"no payout ID", refusal.Of(CancelProposal("")), "the payout ID is empty"},
		{"a sweep that is not open", sweep(0), "only the module can propose"},
		{"another proposal", sweep(7), "only the module can propose"},
		{"a missing volume", load(), "missing or malformed"},
		{"a truncated volume", load(record(1), record(2)[:5]), "missing or malformed"},
		{"version 3's mark without its fields", load(record(0)), "missing or malformed"},
		{"payout 0", load(encodePayout(&payout{rest: []byte{1}})), "payout number 0"},
		{"a gap", load(record(2)), "payout number 2"},
		{"a payout twice", load(record(1), record(1)), "payout number 1"},
	})
}
