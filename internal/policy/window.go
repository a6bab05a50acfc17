package policy

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// DayBlocks is the length of the window of the daily limit. It is counted in
// blocks because they survive a restart and are the same for every member; a
// clock is neither.
const DayBlocks = 144

// maxSpendings bounds the purposes that the window tells apart: another member can propose any number of transactions.
const maxSpendings = 1000

// Window remembers what was agreed to leave in the last DayBlocks blocks. It is a
// value: Add returns another one. The zero value is empty.
type Window struct{ spendings []spending }

// Purpose names what is paid. Of the transactions for one purpose at most one can confirm, so
// that they count once, with the largest amount.
type Purpose [32]byte

// spending is the most that may leave for a purpose, and when that was agreed to last.
type spending struct {
	height  bitcoin.Height
	amount  bitcoin.Sat
	purpose Purpose
}

// spent is what the window holds at tip, but for one purpose.
func (w Window) spent(tip bitcoin.Height, but Purpose) (total bitcoin.Sat) {
	for _, s := range w.spendings {
		if live(s, tip) && s.purpose != but {
			total += s.amount
		}
	}
	return total
}

// live reports whether s counts at tip. Heights above tip count too: after a
// reorganisation the chain may be shorter for a while.
func live(s spending, tip bitcoin.Height) bool {
	return uint64(s.height)+DayBlocks > uint64(tip)
}

// Spent is the sum of what was agreed to leave in the window that ends at tip.
func (w Window) Spent(tip bitcoin.Height) bitcoin.Sat { return w.spent(tip, Purpose{}) }

// Check decides whether an amount fits under cfg.DailyLimit at tip. What is in the window for
// the same purpose does not count, so that a retry is not refused for its own sake.
func (w Window) Check(cfg Config, tip bitcoin.Height, leaving bitcoin.Sat, p Purpose) Verdict {
	if spent := w.spent(tip, p); cfg.DailyLimit > 0 && leaving > cfg.DailyLimit-spent {
		return refuse(DailyLimit, "%v would leave after %v in the last %d blocks, the limit is %v", leaving, spent, DayBlocks, cfg.DailyLimit)
	}
	return allow()
}

// CheckOthers is Check for a transaction that another member proposed, which gets half of the limit. With any
// number of transactions for one coin that member could use up what payout lists need.
func (w Window) CheckOthers(cfg Config, tip bitcoin.Height, leaving bitcoin.Sat, p Purpose) Verdict {
	cfg.DailyLimit = (cfg.DailyLimit + 1) / 2
	v := w.Check(cfg, tip, leaving, p)
	if !v.Allow {
		v.Reason += ": half of daily_limit, since another member proposed it"
	}
	return v
}

// Add returns the window with an amount agreed to at tip, and without what is too old. A full window keeps one sum
// for each block: then a retry counts again, but nothing counts less or for longer.
func (w Window) Add(tip bitcoin.Height, amount bitcoin.Sat, p Purpose) Window {
	next := slices.DeleteFunc(slices.Clone(w.spendings), func(s spending) bool { return !live(s, tip) })
	take := func(p Purpose) (amount bitcoin.Sat) {
		if i := slices.IndexFunc(next, func(s spending) bool { return s.purpose == p }); i >= 0 {
			amount = next[i].amount
			next = slices.Delete(next, i, i+1)
		}
		return amount
	}
	if amount = max(amount, take(p)); len(next) >= maxSpendings {
		p = Purpose{0: 1}
		binary.BigEndian.PutUint32(p[1:], uint32(tip))
		amount = min(amount+take(p), bitcoin.MaxMoney)
	}
	next = append(next, spending{tip, amount, p})
	slices.SortFunc(next, compareSpendings)
	return Window{next}
}

// Form is version 1, then 44 bytes for each spending in order: height 4, amount 8, purpose 32.
func (w *Window) Form(c *codec.Codec) {
	c.Const(1)
	codec.Items(c, &w.spendings, func(s *spending) {
		codec.Int(c, 4, &s.height)
		codec.Int(c, 8, &s.amount)
		c.Fixed(s.purpose[:])
		n := len(w.spendings)
		c.Check(s.amount >= 0 && s.amount <= bitcoin.MaxMoney && (n < 2 || compareSpendings(w.spendings[n-2], *s) < 0))
	})
}

func compareSpendings(a, b spending) int {
	return cmp.Or(cmp.Compare(a.height, b.height), bytes.Compare(a.purpose[:], b.purpose[:]))
}
