package service

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
)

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
	others.add("The payout", "wages", 5000)
	others.add("The payout", "week\n10", 0)

	for _, test := range tests {
		got, found := others.duplicates(test.id, test.amount)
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
			others.add("The payout", fmt.Sprint(i), 5000)
		}

		got, _ := others.duplicates("wages", 5000)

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
