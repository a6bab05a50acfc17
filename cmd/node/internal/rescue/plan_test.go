package rescue

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/rescue"
)

func TestImmatureCoinbasesShareOneRow(t *testing.T) {
	leftOut := func(height bitcoin.Height, reason error) rescue.LeftOut {
		return rescue.LeftOut{UTXO: rescue.UTXO{Height: height, Amount: 1e8}, Reason: reason}
	}
	immature := func(height bitcoin.Height) rescue.LeftOut {
		return leftOut(height, fmt.Errorf("%w until %d", rescue.ErrImmature, height+99))
	}

	var out strings.Builder
	printLeftOut(&out, []rescue.LeftOut{immature(2), leftOut(9, rescue.ErrSigners), immature(3), immature(1)})

	want := regexp.MustCompile(`\n *3 +3\.0+ +immature coinbase until 102\n *1 +1\.0+ +wrong signers\n$`)
	if !want.MatchString(out.String()) {
		t.Errorf("got %q, want a match of %q", out.String(), want)
	}
}

func TestEveryPlansFeeIsChecked(t *testing.T) {
	cheap := &rescue.Job{Plan: new(rescue.Plan), Total: 1e8, Fee: 1000, Weight: 400}
	costly := map[string]*rescue.Job{
		"a high fee rate":  {Plan: new(rescue.Plan), Total: 1e8, Fee: 1e6, Weight: 400},
		"90% of its total": {Plan: new(rescue.Plan), Total: 1000, Fee: 900, Weight: 400},
	}
	if err := checkRescueFees([]*rescue.Job{cheap, cheap, cheap}, false); err != nil {
		t.Fatalf("three cheap plans: %v", err)
	}

	for fee, job := range costly {
		for i := range 3 {
			jobs := []*rescue.Job{cheap, cheap, cheap}
			jobs[i] = job

			if err := checkRescueFees(jobs, false); err == nil {
				t.Errorf("plan %d of 3 pays %s, but was accepted", i+1, fee)
			}
		}
	}
}
