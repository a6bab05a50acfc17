package chainstate

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

func (c *cluster) wantFeeRate(when string, satPerVByte int64) {
	c.t.Helper()
	if got := c.FeeRate(); got != bitcoin.PerVByte(satPerVByte) {
		c.t.Errorf("%s: fee rate = %v, want %d sat/vB", when, got, satPerVByte)
	}
}

// TestFeeRateIsAMedianThatOneMemberCannotMove checks rule chain-5. Rates are in sat/vB, and 0 means no estimate.
func TestFeeRateIsAMedianThatOneMemberCannotMove(t *testing.T) {
	tests := []struct {
		name          string
		rates, limits [4]int64
		rate, feeMax  int64
	}{
		{
			name:   "honest members",
			rates:  [4]int64{10, 13, 12, 11},
			limits: [4]int64{100, 400, 300, 200},
			rate:   11,
			feeMax: 200,
		},
		{
			name:   "a high report",
			rates:  [4]int64{10, 11, 12, 9000},
			limits: [4]int64{100, 200, 300, 9000},
			rate:   11,
			feeMax: 200,
		},
		{
			name:   "a low report",
			rates:  [4]int64{10, 11, 12, 1},
			limits: [4]int64{100, 200, 300, 1},
			rate:   10,
			feeMax: 100,
		},
		{
			name:   "a market above the limit",
			rates:  [4]int64{90, 90, 90, 90},
			limits: [4]int64{50, 50, 50, 50},
			rate:   50,
			feeMax: 50,
		},
		{name: "two estimates", rates: [4]int64{10, 12, 0, 0}, limits: [4]int64{50, 50, 50, 50}, rate: 10, feeMax: 50},
		{
			name:   "only a faulty member's estimate",
			rates:  [4]int64{0, 0, 0, 9000},
			limits: [4]int64{50, 50, 50, 50},
			rate:   1,
			feeMax: 50,
		},
		{name: "no estimate", rates: [4]int64{}, limits: [4]int64{50, 50, 50, 50}, rate: 1, feeMax: 50},
	}

	for _, test := range tests {
		c := newCluster(t)
		for i, m := range c.members {
			m.rate = bitcoin.PerVByte(test.rates[i])
			m.cfg.FeeMax = bitcoin.PerVByte(test.limits[i])
		}

		c.mine()
		c.wantFeeRate(test.name, test.rate)
		if got := c.FeeMax(); got != bitcoin.PerVByte(test.feeMax) {
			t.Errorf("%s: FeeMax = %v, want %d sat/vB", test.name, got, test.feeMax)
		}
	}
}

// TestFeesNeedTheirQuorumsAtEverySize checks rules chain-5 and chain-7.
func TestFeesNeedTheirQuorumsAtEverySize(t *testing.T) {
	low, high := report{rate: 1000, feeMax: 2000}, report{rate: 1000, feeMax: 9000, relaysTRUC: true}
	for n := 2; n <= 10; n++ {
		committee := module.Committee{Members: make([]module.MemberID, n)}
		for k := range n + 1 {
			var s state
			s.reports = slices.Repeat([]memberReport{{report: high}}, k)
			s.setFees(committee)
			isQuorum := 3*k >= 2*n
			if (s.fees == high) != isQuorum {
				t.Errorf("%d of %d reports give %+v; want fees: %t", k, n, s.fees, isQuorum)
			}
			s.reports = append(s.reports, slices.Repeat([]memberReport{{report: low}}, n-k)...)
			s.setFees(committee)
			want := low
			want.relaysTRUC = 3*k >= n
			if isQuorum {
				want = high
			}
			if s.fees != want {
				t.Errorf("%d high reports among %d give %+v, want %+v", k, n, s.fees, want)
			}
		}
	}
}

// TestFeeRateIsSetByTheThresholdOfReportsAndThenOnlyByBlocks checks rule chain-5.
func TestFeeRateIsSetByTheThresholdOfReportsAndThenOnlyByBlocks(t *testing.T) {
	c := newKeylessCluster(t)
	all := c.members
	c.members = all[:2]
	c.settle()
	if c.HasFeeRate() {
		t.Error("two of four members set the fee rate")
	}
	if wait := c.wantWait(all[0], WaitFees); !slices.Equal(wait.Members, c.env.committee.Members[2:]) {
		t.Errorf("the wait names %q, want carol and dave", wait.Members)
	}
	c.members = all
	c.show(genesis)
	c.wantFeeRate("after the first reports", 2)

	for _, m := range c.members {
		m.rate = bitcoin.PerVByte(30)
	}
	c.show(c.chain)
	c.wantFeeRate("after new reports", 2)
	c.mine()
	c.wantFeeRate("after the next block", 30)
}

func TestDriftingEstimateIsReportedOnlyWithABlock(t *testing.T) {
	c := newCluster(t)
	m := c.members[0]
	m.rate++
	m.Wake()
	m.work()
	if directOps, _ := m.Desired(m.env); directOps != nil {
		t.Error("a change of 0.2 % was reported immediately")
	}
	c.mine()
	if c.reports[0].rate != m.rate {
		t.Errorf("after a block the state has the report %v, want %v", c.reports[0].rate, m.rate)
	}
}

// TestVersion3NeedsMoreThanFNodesThatEnforceTRUC checks rule chain-7.
func TestVersion3NeedsMoreThanFNodesThatEnforceTRUC(t *testing.T) {
	c := newCluster(t)
	for i, want := range []bool{true, true, false, false} {
		c.members[i].relaysTRUC = false
		c.mine()
		if c.RelaysTRUC() != want {
			t.Errorf("with %d such nodes: RelaysTRUC = %v, want %v", 3-i, c.RelaysTRUC(), want)
		}
	}
}

func TestHandoverForgetsTheReportsOfDepartedMembers(t *testing.T) {
	c := newCluster(t)
	c.env.committee = module.NewCommittee(module.Hash{}, 1, []module.MemberID{"alice", "bob", "erin", "frank"})
	c.OnHandover(c.env)
	if len(c.reports) != 2 {
		t.Errorf("the state has %d reports, want the reports of alice and bob", len(c.reports))
	}
	c.setFees(c.env.committee)
	c.wantFeeRate("until the new members report", 2)
}

func TestImpossibleReportIsRefused(t *testing.T) {
	c := newCluster(t)
	for _, r := range []report{{rate: 250}, {rate: 1, feeMax: 250}, {rate: 250, feeMax: bitcoin.MaxFeeRate + 1}} {
		if err := c.Apply(c.env, "alice", codec.Write(r.layout)); !errors.Is(err, ErrMalformed) {
			t.Errorf("Apply of %+v = %v, want %v", r, err, ErrMalformed)
		}
	}
}
