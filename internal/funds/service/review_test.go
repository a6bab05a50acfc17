package service

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

// listOf returns a list that pays amounts[i] to script i, unless it's 0.
func listOf(id string, amounts ...bitcoin.Sat) bitcoin.PayoutList {
	list := bitcoin.PayoutList{PayoutID: id}
	for i, amount := range amounts {
		if amount != 0 {
			list.Payees = append(list.Payees, bitcoin.Payee{Script: []byte{byte(i)}, Amount: amount})
		}
	}
	return list
}

func TestOverlapFindsCorrectionsButNotRepeatedPayments(t *testing.T) {
	const earlier, own, later = 1, 2, 3
	sent := func(proposal module.ProposalID, amounts ...bitcoin.Sat) otherPayout {
		payees := listOf("", amounts...).Payees
		return otherPayout{proposal: proposal, rows: len(payees), payees: payees}
	}
	open := func(amounts ...bitcoin.Sat) otherPayout {
		other := sent(earlier, amounts...)
		other.isWaiting = true
		return other
	}
	tests := map[string]struct {
		other otherPayout
		want  bool
	}{
		"one amount corrected":          {open(10, 20, 30, 41), true},
		"one address corrected":         {open(10, 20, 30, 0, 40), true},
		"rows added":                    {open(10, 20, 30, 40, 1, 2, 3, 4, 5, 6), true},
		"one row on its own":            {open(0, 0, 30), true},
		"the wrong unit":                {open(1, 2, 3, 4), true},
		"other payees":                  {open(0, 0, 0, 0, 10, 20, 30, 40), false},
		"half of the rows":              {open(10, 20, 0, 0, 30, 40), false},
		"another payment to one payee":  {open(0, 21), false},
		"sent with the same rows":       {sent(earlier, 10, 20, 30, 41), true},
		"sent earlier with new amounts": {sent(earlier, 1, 2, 3, 4), false},
		"sent later with new amounts":   {sent(later, 1, 2, 3, 4), true},
		"ended earlier":                 {otherPayout{proposal: earlier, rows: 4}, false},
		"ended later":                   {otherPayout{proposal: later, rows: 5}, true},
		"ended later with another size": {otherPayout{proposal: later, rows: 8}, false},
	}
	for name, test := range tests {
		if similarity, got := test.other.overlap(listOf("", 10, 20, 30, 40).Payees, own); got != test.want {
			t.Errorf("%s: overlap = %q, %t, want %t", name, similarity, got, test.want)
		}
	}
}

func TestFloodDoesNotHideAnOverlapThatWeApproved(t *testing.T) {
	var others otherPayouts
	for i := range 100 {
		others.add(otherPayout{id: fmt.Sprint("same total ", i), amount: 60})
	}
	stale := otherPayout{id: "stale", rows: 3, payees: listOf("", 10, 20, 31).Payees, isWaiting: true}
	for range 100 {
		others.add(stale)
	}
	stale.proposal = 7
	stale.hasOurSupport = true
	others.add(stale)

	warnings, _, overlap := others.duplicates(listOf("corrected", 10, 20, 30), 0)

	if want := "3 of this list's 3 addresses, 2 with the same amount"; !strings.Contains(warnings[0], want) {
		t.Errorf("the first warning is %q, want it to contain %q", warnings[0], want)
	}
	if got := overlap.GetApprovedProposals(); !slices.Equal(got, []string{"proposals/7"}) {
		t.Errorf("the approved proposals are %q, want only proposals/7", got)
	}
}

func TestDuplicatesHaveTheSameAmountOrASimilarID(t *testing.T) {
	const both = ". If you approve this too, BOTH can be paid."
	tests := []struct {
		id     string
		amount bitcoin.Sat
		want   []string
	}{
		{id: "wages", amount: 5000},
		{id: "week 11", amount: 5001},
		{id: "week 11", amount: 0}, // two payouts of the rest don't have the same amount
		{id: "week 11", amount: 5000, want: []string{`The payout "wages" has the same amount` + both}},
		{id: "Week  lO ", amount: 1, want: []string{`The payout "week\n10" has a similar payout ID` + both}},
	}
	var others otherPayouts
	others.add(otherPayout{subject: "The payout", id: "wages", amount: 5000})
	others.add(otherPayout{subject: "The payout", id: "week\n10"})

	for _, test := range tests {
		got, found, _ := others.duplicates(listOf(test.id, test.amount), 0)
		if !slices.Equal(got, test.want) || found != (test.want != nil) {
			t.Errorf("duplicates(%q, %v) = %q, %t, want %q", test.id, test.amount, got, found, test.want)
		}
	}
}

func TestFloodOfDuplicatesDoesNotHideAFailedSearch(t *testing.T) {
	const failure = "This node couldn't check for duplicates among the approved payouts: stopped."
	for copies, wantCount := range map[int]int{0: 1, 8: 9, 9: 10, 1000: 10} {
		others := otherPayouts{err: errors.New("stopped")}
		for i := range copies {
			others.add(otherPayout{subject: "The payout", id: fmt.Sprint(i), amount: 5000})
		}

		got, _, _ := others.duplicates(listOf("wages", 5000), 0)

		if len(got) != wantCount || got[len(got)-1] != failure {
			t.Errorf("with %d copies, got %q, want %d warnings that end with %q", copies, got, wantCount, failure)
		}
	}
}

func TestSmallBumpRaisesTheFeeByHalf(t *testing.T) {
	if got := bumpedFee(10_000, 1000, 10_004); got != 15_000 {
		t.Errorf("bumpedFee = %d, want 15000", got)
	}
}
