package chainstate

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// All members must build the same transactions, but their Bitcoin nodes produce different fee estimates. Each member
// therefore reports its estimate to the log, and the state uses the median.

// A report contains a member's fee estimate, fee limit and relay policy. It's this module's only direct operation. The
// state uses the same type for the values it derives from all the reports.
type report struct {
	rate       bitcoin.SatPerKWU // 0 if the member's node has no estimate
	feeMax     bitcoin.SatPerKWU
	relaysTRUC bool
}

func (r *report) layout(c *codec.Codec) {
	codec.Int(c, 4, &r.rate, &r.feeMax)
	c.Bool(&r.relaysTRUC)
}

func (r *report) isValid() bool {
	return (r.rate == 0 || r.rate == clampRate(r.rate)) && r.feeMax == clampRate(r.feeMax)
}

func clampRate(rate bitcoin.SatPerKWU) bitcoin.SatPerKWU {
	return min(max(rate, bitcoin.LowestFeeRate), bitcoin.MaxFeeRate)
}

type memberReport struct {
	member module.MemberID
	report
}

func (r *memberReport) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &r.member)
	r.report.layout(c)
}

// findReport returns the index of member's report in s.reports, or the index at which to insert it.
func (s *state) findReport(member module.MemberID) (int, bool) {
	return slices.BinarySearchFunc(s.reports, member, func(r memberReport, id module.MemberID) int {
		return cmp.Compare(r.member, id)
	})
}

// FeeRate returns the market fee rate, capped at FeeMax. It's 0 until a quorum has reported. After that, it only
// changes when a block is connected (spec chain-5).
func (m *Module) FeeRate() bitcoin.SatPerKWU { return min(m.fees.rate, m.fees.feeMax) }

// HasFeeRate reports whether a quorum has reported fee rates.
func (m *Module) HasFeeRate() bool { return m.fees.rate != 0 }

// MarketRate is like FeeRate, but isn't capped at FeeMax. It's 0 until a quorum has reported.
func (m *Module) MarketRate() bitcoin.SatPerKWU { return m.fees.rate }

// FeeMax returns the highest fee rate that a quorum allows. It's 0 until a quorum has reported.
func (m *Module) FeeMax() bitcoin.SatPerKWU { return m.fees.feeMax }

// RelaysTRUC reports whether at least one honest member can broadcast version 3 transactions (BIP 431). That's
// guaranteed once more than f members say they can (spec chain-7).
func (m *Module) RelaysTRUC() bool { return m.fees.relaysTRUC }

// Apply stores a member's fee report.
func (m *Module) Apply(env module.Env, from module.MemberID, directOp []byte) error {
	var r report
	if !codec.Read(directOp, r.layout) || !r.isValid() {
		return ErrMalformed
	}

	if i, ok := m.findReport(from); ok {
		m.reports[i].report = r
	} else {
		m.reports = slices.Insert(m.reports, i, memberReport{member: from, report: r})
	}

	if !m.HasFeeRate() {
		m.setFees(env.Committee())
	}
	return nil
}

// OnHandover forgets the reports of departed members.
func (m *Module) OnHandover(env module.Env) {
	m.reports = slices.DeleteFunc(m.reports, func(r memberReport) bool { return !env.Committee().Has(r.member) })
}

// setFees derives the federation's fee rate, fee limit and relay policy from the members' reports. It does nothing
// until a quorum has reported (spec chain-5, chain-7).
func (s *state) setFees(committee module.Committee) {
	t := committee.Threshold()
	if len(s.reports) < t {
		return
	}

	var rates, limits []bitcoin.SatPerKWU
	relays := 0
	for _, r := range s.reports {
		limits = append(limits, r.feeMax)
		if r.rate != 0 {
			rates = append(rates, r.rate)
		}
		if r.relaysTRUC {
			relays++
		}
	}

	// A node may not have an estimate, for example on regtest. With fewer than t estimates, faulty members could be in
	// the majority and set the median to anything they like, so pad the list with 1 sat/vB.
	for len(rates) < t {
		rates = append(rates, bitcoin.MinFeeRate)
	}

	// If at least t members have an estimate, the faulty ones can't move the lower median outside the range of honest
	// estimates. The t-th highest limit is the highest rate that t members allow.
	slices.Sort(rates)
	slices.Sort(limits)
	median := rates[(len(rates)-1)/2]
	feeMax := limits[len(limits)-t]
	s.fees = report{rate: median, feeMax: feeMax, relaysTRUC: relays > committee.MaxFaulty()}
	s.revision++
}
