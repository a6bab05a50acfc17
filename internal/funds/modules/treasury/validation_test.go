package treasury_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// These tests encode their own operations, because the package's encoders reject invalid ones.

func rawList(id string, rest []byte, rows ...bitcoin.Payee) []byte {
	l := bitcoin.PayoutList{Network: bitcoin.Regtest, PayoutID: id, Payees: rows, Rest: rest}
	return append([]byte{byte(treasury.PayList), 0, 0}, l.Encode()...)
}

func prefixed(s string) []byte { return append([]byte{byte(len(s))}, s...) }

func row(script []byte, amount sat) bitcoin.Payee {
	return bitcoin.Payee{Script: script, Amount: amount}
}

// try checks whether the treasury accepts a proposal that all members vote for.
func (w *world) try(want bool, body []byte) {
	w.t.Helper()
	if err := w.Decide(treasury.Name, body).Err; (err == nil) != want {
		w.t.Errorf("proposal %.80x: %v, want accepted = %t", body, err, want)
	}
}

// tryList is try for a list with a new payout ID.
func (w *world) tryList(want bool, rest []byte, rows ...bitcoin.Payee) {
	w.t.Helper()
	w.try(want, rawList(fmt.Sprint("list ", w.Entries), rest, rows...))
}

// TestWhichPayoutIDsAreAccepted checks rules treasury-1 and treasury-8. IDs are compared exactly.
func TestWhichPayoutIDsAreAccepted(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	ids := map[bool][]string{
		true: {strings.Repeat("x", 64), "payouts", "Payouts/a", "a/payouts/b", "payout/a", "proposals/1", "a  b", "..",
			"../a", "01", "rest", "=1+1", "%41"},
		false: {strings.Repeat("x", 65), "", "payouts/", "payouts/a", " a", "a ", "a\tb", "a\x00", "é", "a\n"},
	}
	for c := byte(0x1f); c <= 0x80; c++ {
		isPrintable := c >= ' ' && c <= '~'
		ids[isPrintable] = append(ids[isPrintable], string([]byte{'a', c, 'b'}))
		ids[isPrintable && c != ' '] = append(ids[isPrintable && c != ' '], string([]byte{c}))
	}

	for _, want := range []bool{false, true} {
		for _, id := range ids[want] {
			cancel := append([]byte{byte(treasury.Cancel)}, prefixed(id)...)
			w.try(false, cancel)
			w.try(want, rawList(id, nil, payees("same", 1000)...))
			w.try(want, cancel)
		}
	}
}

// TestWhichListsAreAccepted checks rule treasury-1 for scripts, amounts, sizes and encodings.
func TestWhichListsAreAccepted(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true

	const key = "79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
	zeros := strings.Repeat("0", 64)
	var all []bitcoin.Payee
	for _, c := range []struct {
		script string
		dust   sat // 0 if the script can't be paid
	}{
		{"0014" + zeros[:40], 294}, {"0020" + zeros, 330}, {"5120" + key, 330},
		{"76a914" + zeros[:40] + "88ac", 546}, {"a914" + key[:40] + "87", 540},
		{"5120" + zeros, 0}, {"5120" + strings.Repeat("f", 64), 0}, {"5220" + key, 0}, {"6020" + key, 0},
		{"5114" + key[:40], 0}, {"0015" + key[:42], 0}, {"51024e73", 0}, {"6a0100", 0}, {"51", 0}, {"", 0},
		{"2102" + key + "ac", 0}, {"512102" + key + "51ae", 0},
	} {
		script := append([]byte{}, must.Get(hex.DecodeString(c.script))...)
		w.tryList(c.dust > 0, nil, row(script, 1000))
		if len(script) > 0 {
			w.tryList(c.dust > 0, script)
		}
		if c.dust > 0 {
			w.tryList(false, nil, row(script, c.dust-1))
			w.tryList(true, nil, row(script, c.dust))
			all = append(all, row(script, 10_000))
		}
	}

	a, b := all[0].Script, all[1].Script
	w.tryList(true, market.Script("rest"), all...)
	w.tryList(false, nil)
	w.tryList(false, nil, all[1], all[0])
	w.tryList(false, nil, all[0], row(a, 20_000))
	w.tryList(false, nil, all[0], all[1], all[1])
	w.tryList(false, a, all...)
	w.tryList(false, b, all...)
	for _, amount := range []sat{0, bitcoin.MaxMoney, bitcoin.MaxMoney + 1, 1 << 62} {
		w.tryList(amount == bitcoin.MaxMoney, nil, row(a, amount))
	}
	w.tryList(true, nil, row(a, bitcoin.MaxMoney-1000), row(b, 1000))
	w.tryList(false, nil, row(a, bitcoin.MaxMoney-1000), row(b, 1001))

	valid := rawList("odd", nil, all[0])
	w.try(false, append(slices.Clone(valid), 0)) // an empty rest
	w.try(false, append(rawList("odd", b, all[0]), 0))
	w.try(false, valid[:len(valid)-1])
	w.try(false, nil)
	for _, i := range []int{0, 3, 4} { // the action, version and network
		for value := range byte(6) {
			if body := slices.Clone(valid); body[i] != value {
				body[i] = value
				w.try(false, body)
			}
		}
	}
	if w.Observe(treasury.Name, valid) == nil {
		t.Error("a list was accepted as an observation")
	}
	for _, size := range []int{treasury.MaxContext + 1, treasury.MaxContext} {
		context := bytes.Repeat([]byte{0xff, 0}, size)[:size]
		length := binary.BigEndian.AppendUint16(nil, uint16(size))
		w.try(size == treasury.MaxContext, slices.Concat(valid[:1], length, context, valid[3:]))
	}
	w.fund(btc)
	w.step(3)

	var many []bitcoin.Payee
	for i := range uint16(bitcoin.MaxPayees + 1) {
		many = append(many, row(binary.BigEndian.AppendUint16(slices.Clone(a[:20]), i), 1000))
	}
	w.tryList(false, nil, many...)
	w.tryList(true, b, many[1:]...)
}

// TestWhichOwnAddressesCanBePaid checks rule treasury-1 for a retired key, an older key and the current key.
func TestWhichOwnAddressesCanBePaid(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	var keys []bitcoin.Key
	for i := range 3 {
		if i > 0 {
			w.Rotate()
		}
		must.Get(w.reserve(w.Members[0]))
		must.Get(w.reserve(w.Members[1]))
		key, _ := w.node().chain.CurrentKey()
		keys = append(keys, key)
	}

	for retired := range len(keys) {
		if retired > 0 {
			w.retire(retired)
		}
		for i, key := range keys {
			for branch := range bitcoin.Branches {
				for _, index := range []uint32{0, 1, 2, treasury.ChangeAddresses - 1, treasury.ChangeAddresses} {
					script := must.Get(key.Derive(bitcoin.Path{Branch: branch, Index: index})).Script
					isChange := i == len(keys)-1 && branch == bitcoin.Change && index < treasury.ChangeAddresses
					isRetired := i < retired && (index == 0 || (branch == bitcoin.Receive && index == 1))
					for _, body := range [][]byte{rawList("a", script), rawList("a", nil, row(script, 1000))} {
						err := w.Members[0].Check(treasury.Name, module.Proposal, body)
						if (err != nil) != (isChange || isRetired) {
							t.Errorf("key %d with %d retired, address %d/%d: %v", i, retired, branch, index, err)
						}
					}
				}
			}
		}
	}
}

// TestWhichReservationsAreAccepted checks rule treasury-9. A request ID may be any bytes, and nothing is normalized.
func TestWhichReservationsAreAccepted(t *testing.T) {
	w := newWorld(t, options{founders: 2, gapLimit: 60})
	w.Unchecked = true
	long := strings.Repeat("é", 64)
	for _, c := range []struct {
		want      bool
		id, label string
	}{
		{true, "a", ""}, {true, "", "a"}, {true, "a", "a"}, {true, "A", ""}, {true, "", "A"}, {true, "a ", ""},
		{true, "", " a "}, {true, "", " "}, {true, " ", ""}, {true, "\x00\xff\n", ""}, {true, "", "=\"<a>,/\\%"},
		{true, long[:64], long}, {true, "", "\u00a0\u200b\u2027\u202f\u2065\u206a\ufeff\ufffd😀"},
		{false, "", ""}, {false, long[:64] + "a", ""}, {false, long[:64] + "a", "a"}, {false, "a", long + "a"},
		{false, "", "\xff"}, {false, "a", "\t"}, {false, "", "\x00"}, {false, "", "\x1f"}, {false, "", "\x7f"},
		{false, "", "\u009f"}, {false, "", "\u2028"}, {false, "", "\u202e"},
		{false, "", "\u2066"}, {false, "", "\u2069"},
	} {
		op := slices.Concat([]byte{1}, prefixed(c.id), prefixed(c.label))
		if err := w.Members[0].Submit(treasury.Name, op); (err == nil) != c.want {
			t.Errorf("request ID %q with label %q: %v, want accepted = %t", c.id, c.label, err, c.want)
		}
	}
	for _, op := range []string{"", "\x02\x01b\x00", "\x01\x01b\x00\x00", "\x01\x01b"} {
		if w.Members[0].Submit(treasury.Name, []byte(op)) == nil {
			t.Errorf("operation %x was accepted", op)
		}
	}
}

// TestWhichQuotasAreAccepted checks rule treasury-10. Either limit can be raised alone, and neither can be lowered.
func TestWhichQuotasAreAccepted(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	watch := func(gap, unpaid uint32) []byte {
		return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte{byte(treasury.Watch)}, gap), unpaid)
	}
	for _, gap := range []uint32{0, gapLimit - 1, gapLimit, gapLimit + 1, chainstate.MaxGapLimit, 100_001} {
		for _, unpaid := range []uint32{0, 999, 1000, 1001, treasury.MaxUnpaid, treasury.MaxUnpaid + 1} {
			isInRange := gap >= gapLimit && gap <= 100_000 && unpaid >= 1000 && unpaid <= treasury.MaxUnpaid
			want := isInRange && (gap != gapLimit || unpaid != 1000)
			if err := w.Members[0].Check(treasury.Name, module.Proposal, watch(gap, unpaid)); (err == nil) != want {
				t.Errorf("gap limit %d with %d unpaid: %v, want accepted = %t", gap, unpaid, err, want)
			}
		}
	}
	w.try(true, watch(gapLimit, treasury.MaxUnpaid))
	w.try(true, watch(gapLimit+1, treasury.MaxUnpaid))
}

// TestWhichOperationsAreAcceptedBeforeTheFirstKey checks rules treasury-1 and treasury-9. Only addresses need a key.
func TestWhichOperationsAreAcceptedBeforeTheFirstKey(t *testing.T) {
	w := newWorld(t, options{founders: 2, holds: moduletest.Holds{KeyProofs: true}})
	w.paying(list("a", 1000), list("b", 1000)).canceling("b").mine(1)
	w.try(true, must.Get(treasury.WatchProposal(treasury.Quota{GapLimit: 11, Unpaid: treasury.DefaultUnpaid})))
	if _, err := w.reserve(w.Members[0]); !errors.Is(err, treasury.ErrNoKey) {
		t.Errorf("reserving an address: %v, want ErrNoKey", err)
	}

	w.Holds.KeyProofs = false
	w.Settle()
	w.with(btc).wantState("a", treasury.Paying)
}
