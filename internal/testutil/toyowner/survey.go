package toyowner

import (
	"crypto/sha256"
	"fmt"
	"sort"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// A fingerprint is a running hash. Only add numbers and flags to it, and not text that a release could change.
type fingerprint [8]byte

func (f *fingerprint) addf(format string, args ...any) {
	sum := sha256.Sum256(fmt.Appendf(f[:], format, args...))
	copy(f[:], sum[:])
}

// addQuote adds a quote's answers for a few weights, and for budgets on both sides of each threshold.
func (f *fingerprint) addQuote(quote wallet.Quote) {
	for _, weight := range []bitcoin.Weight{444, 798, 4000} {
		fee, _ := quote.Fee(weight, bitcoin.MaxMoney) // An error leaves no budgets to search.
		least := sort.Search(int(fee), func(budget int) bool {
			_, err := quote.Fee(weight, bitcoin.Sat(budget))
			return err == nil
		})
		f.addf("fee %d, least budget %d", fee, least)

		marketFee := quote.Rate.Fee(weight)
		for _, budget := range []bitcoin.Sat{marketFee - 1, marketFee, bitcoin.MaxMoney} {
			fee, err := quote.Fee(weight, budget)
			f.addf("%d %t %t", fee, err == nil, quote.CheckMarket(weight, budget) == nil)
		}
	}
}

// notice adds a payment to what the owner has seen, along with the wallet's progress at the time.
func (t *Owner) notice(call string, p wallet.Payment) {
	_, isOpen := t.wallet.Payment(p.ID)
	_, isReserved := t.wallet.ReservedBy(p.Conflict)
	t.seen.addf("%s %d: %d %d %d %d %t %t %t", call, p.ID, p.State, p.Height, p.MinedIndex, len(p.Attempts),
		p.IsAbandoned(), isOpen, isReserved)
	t.seen.addf("%t %d", p.Cancellation() == wallet.NotCanceled, t.wallet.Revision())
}

// survey asks the wallet the questions that real owners base their decisions on.
func (t *Owner) survey() {
	w := t.wallet
	t.seen.addf("%d %t %t %t %t", w.BaselineRate(), w.IsSpike(), w.CheckUnrecognizedSpends() == nil,
		w.CheckTerms(wallet.Terms{Owner: t.name}) == nil,
		w.CheckTerms(wallet.Terms{Owner: t.name, Exempt: true}) == nil)

	for _, utxo := range w.Spendable(t.name) {
		t.seen.addf("spendable %x %d", utxo.OutPoint.Hash[:], utxo.OutPoint.Index)
	}
	for utxo, p := range w.Reserved(t.name) {
		newest, _ := w.ReservedBy(utxo.OutPoint) // At least p reserves it.
		t.seen.addf("reserved %d %d %d", utxo.Value, p.ID, newest.ID)
	}
	for utxo := range t.chain.Recent(t.name) {
		t.seen.addf("recent %d %t", w.MissingConfirmations(utxo), w.IsFree(utxo))
	}
	for _, key := range t.chain.TreasuryKeys() {
		count, sum := w.FreeTotal(t.name, key, 10_000)
		t.seen.addf("free %d %d", count, sum)
	}
	for i, p := range w.Unconfirmed(t.name) {
		t.notice("waiting", p)
		if quote, err := w.QuoteReplacement(p); err == nil && i == 0 {
			t.seen.addQuote(quote)
			t.seen.addQuote(quote.WithoutRace())
			t.seen.addf("%t", quote.WithLock(0, 1).WithLock(1e6, 1).CheckMarket(444, 0) == nil)
		}
	}
}
