package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// bill is something that is to be paid once. Operators make mistakes: their lists may differ by a
// satoshi at first, or come late, and some take theirs back for a while.
type bill struct {
	lists []bitcoin.PayoutList // versions with one reference; the first one is right
	wants []int                // by member: the version that its operator wants now
	added []map[int]bool       // by version: the members whose operators ever wanted it
}

// none is the version of an operator that wants nothing.
const none = -1

// newBill makes a bill whose payees are not those of another one.
func newBill(w *world, amounts ...bitcoin.Sat) *bill {
	b := &bill{wants: slices.Repeat([]int{none}, len(w.members))}
	for version := range 3 {
		var payees []bitcoin.Payee
		for i, amount := range amounts {
			script := append([]byte{0x00, 0x14, byte(len(w.bills) + 1), byte(i + 1)}, make([]byte, 18)...)
			payees = append(payees, bitcoin.Payee{Script: script, Amount: amount})
		}
		payees[0].Amount += bitcoin.Sat(version)
		list, err := bitcoin.NewPayoutList(bitcoin.Regtest, fmt.Sprintf("week %d", len(w.bills)), payees)
		if err != nil {
			panic(fmt.Sprintf("sim: payout list: %v", err))
		}
		b.lists, b.added = append(b.lists, list), append(b.added, make(map[int]bool))
	}
	w.bills = append(w.bills, b)
	return b
}

func (b *bill) request() federation.RequestID {
	return federation.RequestID(treasury.PayoutDebt(&b.lists[0]))
}

// bill plans what operators do about a new bill of so many payees during the fault period.
func (w *world) bill(payees int) *bill {
	amounts := make([]bitcoin.Sat, payees)
	for i := range amounts {
		amounts[i] = bitcoin.Sat(10_000 + i)
	}
	b := newBill(w, amounts...)
	for _, m := range w.members {
		at := w.rng.Int64N(20_000)
		if w.rng.IntN(4) == 0 {
			at = w.rng.Int64N(w.knobs.FaultTime) // late
		}
		for w.rng.Float64() < w.knobs.Mistakes {
			wrong := w.rng.IntN(len(b.lists)+1) - 1
			w.at(at, func() { w.want(m, b, wrong) })
			at += w.rng.Int64N(40_000)
		}
		w.at(at, func() { w.want(m, b, 0) })
	}
	return b
}

// want has the operator of a member change its mind about a bill.
func (w *world) want(m *member, b *bill, version int) {
	b.wants[m.index] = version
	w.order(m, b)
}

// order tells a member what its operator wants. The operator of a faulty one wants anything.
func (w *world) order(m *member, b *bill) {
	version := b.wants[m.index]
	if m.faulty {
		version = w.rng.IntN(len(b.lists)+1) - 1
	}
	if m.core == nil {
		return
	}
	o := federation.PayoutOptions{FeeRate: bitcoin.PerVByte(w.rng.Int64N(4))}
	m.give(func(now protocols.Time) (fx federation.Effects) {
		var err error
		if version != none {
			b.added[version][m.index] = true
			_, fx, err = m.core.AddPayoutList(now, b.lists[version], o)
		}
		for i := range b.lists {
			if version == none && err == nil && m.holds(b, i) {
				fx, err = m.core.RemovePayoutList(b.lists[i].ID())
			}
		}
		if errors.Is(err, federation.ErrListPaid) {
			w.at(max(w.now, w.knobs.FaultTime)+60_000, func() { w.reconsider(m, b) })
		}
		w.trace.add(w.now, "operator %d wants %s in version %d: %v", m.index, b.lists[0].Reference, version, err)
		return fx
	})
}

// reconsider has an operator that was told "paid already" say its wish again, if a reorganisation has undone that payment.
func (w *world) reconsider(m *member, b *bill) {
	if m.core == nil || m.faulty {
		return // see remind
	}
	if r, err := m.core.Request(b.request().String()); err == nil && r.State != federation.StateConfirmed {
		w.order(m, b)
	}
}

// holds reports whether a member consents to a version of a bill.
func (m *member) holds(b *bill, version int) bool {
	return slices.ContainsFunc(m.core.PayoutLists(), func(v federation.RequestView) bool { return v.List == b.lists[version].ID() && v.Own })
}

// remind has the operator of a member that started give it again what a crash made it forget.
func (w *world) remind(m *member) {
	if m.faulty && (m.kind == "fickle" || m.kind == "hoarder") {
		w.pester(m, 50)
	}
	boot := m.boot
	w.after(1_000, func() {
		for _, b := range w.bills {
			if version := b.wants[m.index]; m.boot == boot && (version == none || !m.holds(b, version)) {
				w.order(m, b)
			}
		}
	})
}

// pester has the operator of a faulty member change its mind all the time, or ask for lists that
// nobody else has.
func (w *world) pester(m *member, times int) {
	boot := m.boot
	w.after(1_000+w.rng.Int64N(8_000), func() {
		if m.boot != boot || times == 0 || len(w.bills) == 0 {
			return
		}
		if m.kind == "fickle" {
			w.order(m, w.bills[w.rng.IntN(len(w.bills))])
		} else {
			script := append([]byte{0x00, 0x14, 0xff, byte(times)}, make([]byte, 18)...)
			list, err := bitcoin.NewPayoutList(bitcoin.Regtest, fmt.Sprintf("junk %d", times), []bitcoin.Payee{{Script: script, Amount: 10_000}})
			if err != nil {
				panic(err)
			}
			m.give(func(now protocols.Time) federation.Effects {
				_, fx, _ := m.core.AddPayoutList(now, list, federation.PayoutOptions{})
				return fx
			})
		}
		w.pester(m, times-1)
	})
}

// pays returns the version of the bill that a transaction pays, and nothing else but change; or none.
func (b *bill) pays(tx *wire.MsgTx) int {
	return slices.IndexFunc(b.lists, func(l bitcoin.PayoutList) bool {
		rest := slices.Clone(tx.TxOut)
		for _, p := range l.Payees {
			i := slices.IndexFunc(rest, func(o *wire.TxOut) bool { return o.Value == int64(p.Amount) && bytes.Equal(o.PkScript, p.Script) })
			if i < 0 {
				return false
			}
			rest = slices.Delete(rest, i, i+1)
		}
		return len(rest) == 0 || len(rest) == 1 && bytes.HasPrefix(rest[0].PkScript, []byte{0x51, 0x20})
	})
}

// billOf returns the bill to whose payees a transaction pays something, or nil.
func (w *world) billOf(tx *wire.MsgTx) *bill {
	for _, b := range slices.Concat(w.bills, w.spent) {
		for _, p := range b.lists[0].Payees {
			if slices.ContainsFunc(tx.TxOut, func(o *wire.TxOut) bool { return bytes.Equal(o.PkScript, p.Script) }) {
				return b
			}
		}
	}
	return nil
}
