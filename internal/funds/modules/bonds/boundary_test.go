package bonds_test

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// The tests in this file take the module's rules to their limits, so that the recorded logs notice any change to them.
// Some of the outcomes aren't ideal, but changing one takes a new module version.

// newWired returns a federation with wiredSetup whose founders haven't paid yet.
func newWired(t *testing.T, founders int, change ...func(*bonds.Params)) *world {
	t.Helper()
	return newWiredAt(t, new(bonds.Module).NewestVersion(), founders, change...)
}

// newWiredAt is like newWired, but takes the module version that the charter lists.
func newWiredAt(t *testing.T, version uint32, founders int, change ...func(*bonds.Params)) *world {
	t.Helper()
	level.Need(t, level.CI)
	w := newWorldAt(t, version, wiredSetup, founders, change...)
	w.Unchecked = !level.AtLeast(level.Long)
	return w
}

// depositAll pays every founder's deposit, and starts the first bond transaction.
func (w *world) depositAll() (deposits []wire.OutPoint) {
	for _, m := range w.Members {
		deposits = append(deposits, w.deposit(m).OutPoint)
	}
	w.mine(6)
	return deposits
}

// lock gives every founder a bond with six confirmations.
func (w *world) lock() *world {
	w.depositAll()
	w.mine(6)
	return w
}

// step mines blocks one at a time, so that the module sees every height.
func (w *world) step(blocks int) {
	for range blocks {
		w.mine(1)
	}
}

func (w *world) pay(m *member, values ...bitcoin.Sat) []wire.OutPoint {
	return xslices.Map(values, func(v bitcoin.Sat) wire.OutPoint { return w.market.Pay(w.address(m).Script, v) })
}

// setRate makes the federation adopt a fee rate, which takes two blocks.
func (w *world) setRate(rate bitcoin.SatPerKWU) {
	w.market.SetFeeRate(rate)
	w.idle(1)
	w.idle(1)
}

// wantReserved checks which of the outputs a payment spends. want has an x for each that is, and a dash otherwise.
func (w *world) wantReserved(want string, outputs ...wire.OutPoint) {
	w.t.Helper()
	got := bytes.Repeat([]byte("-"), len(outputs))
	for i, at := range outputs {
		if _, ok := w.app().wallet.ReservedBy(at); ok {
			got[i] = 'x'
		}
	}
	if string(got) != want {
		w.t.Errorf("reserved outputs = %s, want %s; waits: %v", got, want, w.Running()[0].Waits())
	}
}

// TestOldestDepositBecomesTheBond checks rule bonds-1. Within a block, the larger deposit wins.
func TestOldestDepositBecomesTheBond(t *testing.T) {
	const enough = amount + entryFee
	tests := map[string]struct {
		first, second bitcoin.Sat
		gap           int
		rotates       bool
		want          bitcoin.Sat
	}{
		"older and smaller":     {first: enough, second: enough + 1, gap: 1, want: enough},
		"older and larger":      {first: 50 * enough, second: enough, gap: 1, want: 50 * enough},
		"older and short":       {first: enough - 1, second: enough + 1, gap: 1, want: enough + 1},
		"same block":            {first: enough, second: enough + 1, want: enough + 1},
		"same block and value":  {first: enough, second: enough, want: enough},
		"two keys":              {first: enough, second: enough + 1, gap: 1, rotates: true, want: enough},
		"two keys in one block": {first: enough, second: enough, rotates: true, want: enough},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWired(t, 2)
			alice, bob := w.Members[0], w.Members[1]
			w.pay(alice, test.first)
			w.mine(test.gap)
			if test.rotates {
				w.Rotate()
			}
			w.pay(alice, test.second)
			w.deposit(bob)
			w.step(13)
			if got := w.status(alice).Value + entryFee; got != test.want {
				t.Errorf("the bond came from a deposit of %v, want %v", got, test.want)
			}
		})
	}
}

// TestDepositExpiresAtHalfItsDelay checks rule bonds-1 with an odd delay, whose half is rounded down.
func TestDepositExpiresAtHalfItsDelay(t *testing.T) {
	for age, want := range map[int]string{9: "xx", 10: "x-"} {
		w := newWired(t, 2, func(p *bonds.Params) { p.DepositDelay = 21 })
		early := w.deposit(w.Members[0])
		w.mine(age - 6)
		late := w.deposit(w.Members[1])
		w.step(6)
		w.wantReserved(want, early.OutPoint, late.OutPoint) // An expired deposit is returned on its own.
	}
}

// TestReturnLimits checks rule bonds-13: the smallest output, the highest fee, and the number of outputs per node.
func TestReturnLimits(t *testing.T) {
	w := newWired(t, 4)
	alice, bob, carol, dave := w.Members[0], w.Members[1], w.Members[2], w.Members[3]
	atTenPercent := w.pay(alice, 1979, 1980) // A return has 99 vB.
	five := w.pay(bob, 5001, 5005, 5003, 5002, 5004)
	w.pay(carol, 3009, 3009, 3009, 3009, 3009)
	smallest := w.pay(dave, 999, 1000)
	coinbase := w.market.MineReward(market.Output(w.address(alice).Script, 50_000))
	w.mine(5)
	w.wantReserved("-x", atTenPercent...)
	w.wantReserved("-xxxx", five...)

	w.setRate(bitcoin.PerVByte(3)) // The bump of carol's returns stops at 300 sat.
	w.idle(wallet.BumpAge)
	w.setRate(bitcoin.MinFeeRate / 2)
	w.wantReserved("-x", smallest...)

	reward := wire.OutPoint{Hash: coinbase.TxHash()}
	w.mine(99 - w.market.Depth(reward.Hash))
	w.wantReserved("-", reward)
	w.mine(1)
	w.wantReserved("x", reward)
}

// TestDonationMustBeWorthItsFee checks rule bonds-9.
func TestDonationMustBeWorthItsFee(t *testing.T) {
	high := bitcoin.PerVByte(20)
	for rate, smallest := range map[bitcoin.SatPerKWU]bitcoin.Sat{500: 1000, high: bitcoin.InputFee(high) + 1} {
		w := newWired(t, 2)
		w.setRate(rate)
		donations := []wire.OutPoint{w.donate(smallest - 1), w.donate(smallest)}
		w.depositAll()
		w.wantReserved("-x", donations...)
	}
}

// TestBumpChoosesDonations checks rule bonds-9. Version 1 only adds donations while there's room. Version 2 also
// replaces smaller ones.
func TestBumpChoosesDonations(t *testing.T) {
	tests := []struct {
		version uint32
		earlier int         // the number of 2,000 sat donations that the first attempt can choose from
		later   bitcoin.Sat // the smaller of two donations that arrive before the bump
		want    string
	}{
		{version: 1, earlier: 14, later: 500_000, want: "xx"},
		{version: 1, earlier: 15, later: 500_000, want: "-x"},
		{version: 1, earlier: 16, later: 500_000, want: "--"},
		{version: 1, earlier: 18, later: 500_000, want: "--"},
		{version: 2, earlier: 14, later: 1999, want: "xx"},
		{version: 2, earlier: 15, later: 2000, want: "-x"},
		{version: 2, earlier: 16, later: 2000, want: "-x"},
		{version: 2, earlier: 16, later: 2001, want: "xx"},
		{version: 2, earlier: 18, later: 500_000, want: "xx"},
	}
	for _, test := range tests {
		t.Run(fmt.Sprintf("v%d, %d earlier, %d sat", test.version, test.earlier, test.later), func(t *testing.T) {
			w := newWiredAt(t, test.version, 2)
			w.donateMany(test.earlier, 2000)
			w.depositAll()
			later := []wire.OutPoint{w.donate(test.later), w.donate(600_000)}
			w.mineTx(w.market.Tx(later[0].Hash), w.market.Tx(later[1].Hash))
			w.idle(5)

			w.bump(8)

			w.wantReserved(test.want, later...)
			w.mineRounds(8) // The renewal takes the rest.
			w.wantReserved("xx", later...)
		})
	}
}

// TestReserveMustPayTheMarketRate checks rule bonds-9. The state output has to stay at or above the dust limit.
func TestReserveMustPayTheMarketRate(t *testing.T) {
	const needed = 10*312 + 330 // the first bond transaction's fee, and dust
	for donation, want := range map[bitcoin.Sat]string{needed - 1: "--", needed: "xx", needed + 1: "xx"} {
		w := newWired(t, 2, func(p *bonds.Params) { p.EntryFee = 0 })
		w.setRate(bitcoin.PerVByte(10))
		w.donate(donation)
		w.wantReserved(want, w.depositAll()...)
		w.step(62) // The reserve is empty, so there's no renewal, even just before the exits.
		w.wantNoBondTx("without a reserve")
	}
}

// TestDonatingTheShortfallEndsTheWait checks rule bonds-11.
func TestDonatingTheShortfallEndsTheWait(t *testing.T) {
	tests := map[string][]bitcoin.Sat{
		"no donations":                    nil,
		"less than a donation is missing": {10*312 + 330 - 1},
		"there's no room for one more":    slices.Repeat([]bitcoin.Sat{1000}, bond.MaxDonations),
	}
	for name, earlier := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWired(t, 2, func(p *bonds.Params) { p.EntryFee = 0 })
			rate := bitcoin.PerVByte(10)
			if len(earlier) > 1 {
				rate = bitcoin.PerVByte(16)
			}
			w.setRate(rate)
			for _, value := range earlier {
				w.donate(value)
			}
			deposits := w.depositAll()
			w.wantReserved("--", deposits...)

			w.donate(w.advisedAmount(`(\d+) sat short`))
			w.step(6)

			w.wantReserved("xx", deposits...)
		})
	}
}

// TestToppingUpAsAdvisedEndsTheWarning checks rule bonds-11.
func TestToppingUpAsAdvisedEndsTheWarning(t *testing.T) {
	w := newWired(t, 2, func(p *bonds.Params) { p.EntryFee = 1000 }).lock()
	w.setRate(bitcoin.PerVByte(6))

	w.donate(w.advisedAmount(`should \w+ (\d+) sat`) - w.advisedAmount(`has (\d+) sat`))
	w.step(6)

	w.wantWait(bonds.WaitReserve, false, "after the donation")
}

// advisedAmount returns the number that a pattern captures from the fee reserve's wait.
func (w *world) advisedAmount(pattern string) bitcoin.Sat {
	w.t.Helper()
	until := w.wantWait(bonds.WaitReserve, true, "before the donation").Until
	match := regexp.MustCompile(pattern).FindStringSubmatch(until)
	if match == nil {
		w.t.Fatalf("the wait is until %q, want a match for %q", until, pattern)
	}
	return bitcoin.Sat(must.Get(strconv.Atoi(match[1])))
}

// TestLowReserveRenewsBeforeTheExits checks rule bonds-9: for the last quarter of the delay, any fee will do.
func TestLowReserveRenewsBeforeTheExits(t *testing.T) {
	w := newWired(t, 2, func(p *bonds.Params) { p.EntryFee = 1000 }).lock()
	w.setRate(bitcoin.PerVByte(6))
	w.mine(30)
	w.step(7)
	w.wantNoBondTx("16 blocks before the exits")
	w.step(1)
	w.unconfirmed(1)
}

// TestFirstBondTxKeepsItsConflictInput pins a flaw of version 1. The oldest input becomes the conflict input, even if
// it's a donation. If the founders then withdraw their deposits, the payment can't be rebuilt or ended, and no other
// first bond transaction can start.
func TestFirstBondTxKeepsItsConflictInput(t *testing.T) {
	for _, withdrawn := range []int{1, 2} {
		w := newWiredAt(t, 1, 2)
		donation := w.donate(5000)
		w.mine(1)
		deposits := w.depositAll()
		first := w.unconfirmed(1)[0]
		if first.Conflict != donation {
			t.Fatalf("conflict input = %v, want the donation", first.Conflict)
		}

		w.idle(int(w.params.DepositDelay))
		w.steal(deposits[:withdrawn]...)
		w.mineRounds(2)
		w.mine(wallet.FinalDepth)
		if withdrawn == 1 {
			w.wantStage(w.Members[1], bonds.Locked, "after the other founder's exit")
			continue
		}

		w.wantReserved("--", w.depositAll()...)
		w.Decide(wallet.Name, wallet.AbandonProposal(first.ID))
		w.Decide(wallet.Name, wallet.CancelProposal(first.ID))
		w.MustDecide(bonds.Name, w.closeProposal("heir"))
		w.mineRounds(2)
		if got := w.unconfirmed(1)[0]; got.ID != first.ID {
			t.Errorf("payment %d is unconfirmed, want %d", got.ID, first.ID)
		}
	}
}

// TestPenaltyRounding checks rule bonds-5. A penalty is rounded down, and a refund that would be dust is left out.
func TestPenaltyRounding(t *testing.T) {
	tests := []struct {
		rate       uint16
		bond, want bitcoin.Sat
	}{
		{3333, 1_239_999, 826_708},
		{2000, 1_005_000, 804_000},
		{9999, 3_290_000, 0},
		{9999, 3_290_001, 330},
		{9999, 9_990_000, 999},
		{9999, 9_990_001, 1000},
		{bond.WholeBond, amount, 0},
		{1, 2_000_000_000_000_000, 1_999_800_000_000_000},
	}
	for _, test := range tests {
		w := newWired(t, 2, func(p *bonds.Params) { p.Penalties.Fault = test.rate }, rareRenewals).lock()
		w.setRate(bitcoin.MinFeeRate / 2)
		cheat := w.NewNode()
		w.MustDecide(membership.Name, membership.SpareProposal(w.Committee().Number, cheat.Card, 0))
		w.pay(cheat, test.bond+entryFee)
		w.mineRounds(2)
		w.convict(cheat, "fault")
		w.mine(6)
		if got := w.status(cheat).Value; got != test.want {
			t.Errorf("refund of %v at %d basis points = %v, want %v", test.bond, test.rate, got, test.want)
		}
		w.mine(91)
		w.step(11) // The bond transaction and the return become final.
	}
}

// TestHighestPenaltyApplies checks rule bonds-5, for offenses in either order and penalties in any order.
func TestHighestPenaltyApplies(t *testing.T) {
	for fault, others := range map[uint16]uint16{0: 1000, 999: 1000, 1000: 1000, 1001: 1000, 10_000: 10_000} {
		penalties := bond.Penalties{Downtime: others, Fault: fault, Equivocation: others}
		w := newWired(t, 5, func(p *bonds.Params) { p.Penalties = penalties }).lock()
		carol, dave, erin := w.Members[2], w.Members[3], w.Members[4]
		w.Holds.Ceremonies = true
		w.convict(carol, "fault")
		w.convict(carol, echo.FaultEquivocation)
		w.convict(dave, echo.FaultEquivocation)
		w.convict(dave, "fault")
		w.MustDecide(membership.Name, membership.RemoveAndSlashProposal(w.Committee().Number, erin.ID, 2))
		w.convict(erin, "fault")
		w.Holds.Ceremonies = false
		w.mineRounds(4)
		for _, m := range []*member{carol, dave, erin} {
			if got, want := w.status(m).Penalty, 100*bitcoin.Sat(max(fault, others)); got != want {
				t.Errorf("penalty of %v under %+v = %v, want %v", m, penalties, got, want)
			}
		}
	}
}

// TestDowntimeOnlyCountsForOneAdmission checks rule bonds-5.
func TestDowntimeOnlyCountsForOneAdmission(t *testing.T) {
	w := newWired(t, 4, rareRenewals).lock()
	dave := w.Members[3]
	w.Remove(dave)
	w.mine(6)
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, dave.Card, "", 0))
	w.deposit(dave)
	w.mineRounds(2)
	w.MustDecide(membership.Name, membership.RemoveAndSlashProposal(w.Committee().Number, dave.ID, 2))
	w.mineRounds(3)
	w.wantRefunded(dave, 2*amount-amount/20)
}

// TestOnlyASilentSpareIsSlashed checks rule bonds-5 for each kind of timeout, under the longest possible periods.
func TestOnlyASilentSpareIsSlashed(t *testing.T) {
	refunds := map[membership.Reason]bitcoin.Sat{
		membership.Silent:   amount - amount/20,
		membership.Stalled:  amount,
		membership.Unbonded: 0, // It has a bond, so it stays.
	}
	for reason, want := range refunds {
		w := newWired(t, 2, func(p *bonds.Params) {
			p.Renewal, p.Delay, p.DepositDelay, p.LeaveTimeout = 65_529, 65_535, 65_535, 65_535
		}).lock()
		spare := w.addSpare()
		_ = w.Observe(membership.Name, overdueObservation(spare.Membership.PendingMembers()[0], reason))
		w.mineRounds(2)
		w.wantRefunded(spare, want)
	}
}

// TestLeaveTimeoutCountsFromTheRequest checks rule bonds-5, for a member that can't depart.
func TestLeaveTimeoutCountsFromTheRequest(t *testing.T) {
	w := newWired(t, 2).lock()
	alice := w.Members[0]
	w.leave(alice)
	w.mine(10)
	w.convict(alice, "fault")
	w.reorg(3)
	w.step(int(w.params.LeaveTimeout) - 12)
	w.wantNoBondTx("a block before the timeout")
	w.step(1)
	w.unconfirmed(1)
}

// TestExitDropsARefund checks rule bonds-6, for one of two departed members whose refunds are unconfirmed.
func TestExitDropsARefund(t *testing.T) {
	w := newWired(t, 4).lock()
	carol, dave := w.Members[2], w.Members[3]
	at := w.status(carol).OutPoint
	w.Together(func() {
		w.Remove(carol)
		w.Remove(dave)
	})
	w.idle(int(w.params.Delay))
	w.steal(at)
	w.mineRounds(2)
	w.wantRefunded(carol, 0)
	w.wantRefunded(dave, amount)
}

// TestRefundsAreForgottenOnceFinal checks rule bonds-13, while a later bond transaction has two open refunds.
func TestRefundsAreForgottenOnceFinal(t *testing.T) {
	w := newWired(t, 5, rareRenewals).lock()
	w.Remove(w.Members[4])
	w.mineRounds(2)
	w.Together(func() {
		w.Remove(w.Members[2])
		w.Remove(w.Members[3])
	})
	w.mineRounds(2)
	w.mine(81)
	for _, want := range []int{2, 1} {
		if got := len(w.app().bonds.States()); got != want {
			t.Errorf("%d bond transactions are listed at height %d, want %d", got, w.market.Height(), want)
		}
		w.step(8)
	}
}

// TestStolenStateOutputEndsTheHistory checks rule bonds-6. The state output has no owner, however old it is.
func TestStolenStateOutputEndsTheHistory(t *testing.T) {
	w := newWired(t, 2).lock()
	state := w.app().bonds.History()[0].OutPoint()
	w.idle(int(w.params.Delay))
	w.MustDecide(wallet.Name, wallet.ResumeProposal(w.steal(state)))
	w.Rotate()
	w.mine(wallet.FinalDepth)
	w.wantNoBondTx("without a state output")
}

// TestRemovalReturnsADepositAtOnce checks rule bonds-13: the return doesn't wait for another block.
func TestRemovalReturnsADepositAtOnce(t *testing.T) {
	w := newWired(t, 2)
	pendingMember, deposit := w.apply()
	w.wantReserved("-", deposit.OutPoint)
	w.Remove(pendingMember)
	w.wantReserved("x", deposit.OutPoint)
}

// TestEndorsementChecks checks rule bonds-7, before and after the first bond transaction is final.
func TestEndorsementChecks(t *testing.T) {
	w := newWired(t, 4, rareRenewals)
	w.Unchecked = false // for History
	alice, dave := w.Members[0], w.Members[3]
	dave.Muted = true
	w.depositAll()
	valid := w.History(bonds.Name)[1].Body
	author := w.Members[w.History(bonds.Name)[1].From]
	w.Unchecked = true
	w.mine(6)
	joiner, _ := w.apply()
	w.mine(6)

	forged := slices.Concat(valid[:32], make([]byte, 64))
	tests := []struct {
		name     string
		from     *member
		directOp []byte
		want     error
	}{
		{"a repeat", author, valid, nil},
		{"a repeat with a bad signature", alice, forged, nil},
		{"a bad signature", dave, forged, module.ErrForged},
		{"another founder's signature", dave, valid, module.ErrForged},
		{"a later member", joiner, valid, bonds.ErrMalformed},
		{"an unknown descriptor", alice, make([]byte, 96), bonds.ErrStale},
		{"a missing byte", author, valid[:95], bonds.ErrMalformed},
		{"an extra byte", author, append(slices.Clip(valid), 0), bonds.ErrMalformed},
	}
	for range 2 {
		for _, test := range tests {
			if err := test.from.Submit(bonds.Name, test.directOp); !errors.Is(err, test.want) {
				t.Errorf("%s: error %v, want %v", test.name, err, test.want)
			}
		}
		w.mine(wallet.FinalDepth)
	}

	dave.Muted = false // It's never too late.
	w.Settle()
	w.verify(3)
}

// TestRebuiltFirstBondTxLosesItsEndorsements checks rule bonds-7, once another descriptor is final.
func TestRebuiltFirstBondTxLosesItsEndorsements(t *testing.T) {
	w := newWired(t, 2, rareRenewals)
	w.deposit(w.Members[0])
	w.mine(1)
	deposit := w.deposit(w.Members[1])
	w.mine(6)
	w.bump(5)
	hash := w.app().bonds.States()[0].Descriptor.Hash()
	repeat := append(hash[:], make([]byte, 64)...)

	w.reorg(8, w.market.DoubleSpend(deposit.OutPoint.Hash))
	w.mine(99)
	must.Do(t, w.Members[0].Submit(bonds.Name, repeat))
	w.mine(1)
	if err := w.Members[0].Submit(bonds.Name, repeat); !errors.Is(err, bonds.ErrStale) {
		t.Errorf("endorsing the replaced descriptor: error %v, want %v", err, bonds.ErrStale)
	}
}

// TestObservationNamesTheStateOutput checks rule bonds-3, while a bond transaction is due.
func TestObservationNamesTheStateOutput(t *testing.T) {
	w := newWired(t, 2).lock()
	due := w.app().bonds.Observation()
	if err := w.Observe(bonds.Name, due); err == nil {
		t.Fatal("a bond transaction started before it was due")
	}

	w.OnEvent = func(m *member, _ module.Event) {
		for _, body := range [][]byte{nil, make([]byte, len(due)), due[:32], append(slices.Clip(due), 0)} {
			if err := m.Check(bonds.Name, module.Observation, body); !errors.Is(err, bonds.ErrStale) {
				t.Errorf("observation %x: error %v, want %v", body, err, bonds.ErrStale)
			}
		}
		if err := m.Check(bonds.Name, module.Proposal, due); !errors.Is(err, bonds.ErrMalformed) {
			t.Errorf("the observation as a proposal: error %v, want %v", err, bonds.ErrMalformed)
		}
	}
	w.Rotate()
	w.unconfirmed(1)
}

// payees returns a script of each type, and the federation's own scripts, by name.
func (w *world) payees() map[string][]byte {
	hash := bytes.Repeat([]byte{7}, 32)
	state, _ := w.market.TXO(w.app().bonds.History()[0].OutPoint())
	locked, _ := w.market.TXO(w.status(w.Members[0]).OutPoint)
	return map[string][]byte{
		"P2PKH":    slices.Concat([]byte{0x76, 0xa9, 20}, hash[:20], []byte{0x88, 0xac}),
		"P2SH":     slices.Concat([]byte{0xa9, 20}, hash[:20], []byte{0x87}),
		"P2WSH":    slices.Concat([]byte{0, 32}, hash),
		"P2TR":     slices.Concat([]byte{0x51, 32}, w.Members[0].Card.Bond[:]),
		"member":   market.Script("wallet of " + w.Members[0].Card.Name),
		"treasury": w.firstAddress(),
		"state":    state.Script,
		"bond":     locked.Script,
		"deposit":  w.address(w.Members[0]).Script,
		"donation": must.Get(bitcoin.ParseAddress(bitcoin.Regtest, w.app().bonds.Reserve().Address)),
	}
}

// TestPayableAddresses checks rules bonds-13 and bonds-14: where a return and the fee reserve may go.
func TestPayableAddresses(t *testing.T) {
	payees := newWired(t, 2).lock().payees()
	for name, script := range payees {
		t.Run(name, func(t *testing.T) {
			w := newWired(t, 2).lock()
			m := w.NewNode()
			must.Do(t, w.admitAs(m, name, must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, script))))
			short := w.pay(m, amount)
			w.mine(6)
			err := w.Decide(bonds.Name, script).Err
			if isRefused := name == "deposit" || name == "donation"; isRefused != (err != nil) {
				t.Errorf("closing: error %v, want a refusal: %t", err, isRefused)
			}
			w.mineRounds(3)
			w.wantReserved(map[bool]string{true: "-", false: "x"}[name == "deposit"], short...)
		})
	}
}

// admitAs proposes to admit a node with another name and refund address.
func (w *world) admitAs(m *member, name, address string) error {
	aux := func() [32]byte { return [32]byte{} }
	card := must.Get(membership.NewCard(m.Secrets, name, 1, nil, aux))
	m.Card = must.Get(card.WithRefundAddress(m.Secrets, address, aux))
	return w.Decide(membership.Name, membership.AdmitProposal(w.Committee().Number, m.Card, "", 0)).Err
}

// TestUnusualCards checks rules bonds-1 and bonds-13. Any valid name can hold a bond, and a node that comes back may
// have a new name or bond key. Its old bond key may also come back with another node.
func TestUnusualCards(t *testing.T) {
	w := newWired(t, 2, rareRenewals).lock()
	first, second := w.NewNode(), w.NewNode()
	address := market.Address("wallet")
	mainnet := must.Get(bitcoin.EncodeAddress(bitcoin.Mainnet, market.Script("wallet")))
	for _, bad := range []string{"", mainnet, address[:len(address)-1]} {
		if err := w.admitAs(first, "first", bad); !errors.Is(err, bonds.ErrRefundAddress) {
			t.Errorf("refund address %q: error %v, want %v", bad, err, bonds.ErrRefundAddress)
		}
	}

	join := func(m *member, name string) {
		must.Do(t, w.admitAs(m, name, strings.ToUpper(address)))
		w.deposit(m)
		w.mineRounds(3)
		w.wantMember(m, true, "as "+name)
	}
	join(first, "_")
	w.Remove(first)
	join(first, "Az09_.-"+strings.Repeat("z", 25))
	w.Remove(first)

	firstSecrets, secondSecrets := *first.Secrets, *second.Secrets // The originals are shared between tests.
	firstSecrets.Bond, secondSecrets.Bond = secondSecrets.Bond, firstSecrets.Bond
	first.Secrets, second.Secrets = &firstSecrets, &secondSecrets
	join(first, "first")
	join(second, "_")
	for _, m := range []*member{first, second} {
		w.convict(m, "fault")
		w.mineRounds(2)
		if got := w.status(m).Penalty; got != amount/5 {
			t.Errorf("penalty of %v = %v, want %v", m, got, amount/5)
		}
	}
}

// TestClosingProposalChecks checks rule bonds-14. An address is only compared with deposit addresses when the proposal
// is opened, and of two proposals in one entry, the first wins.
func TestClosingProposalChecks(t *testing.T) {
	w := newWired(t, 2).lock()
	alice := w.Members[0]
	offCurve := slices.Concat([]byte{0x51, 32}, make([]byte, 32))
	future := slices.Concat([]byte{0x52, 32}, alice.Card.Bond[:])
	opReturn, anchor := []byte{0x6a}, []byte{0x51, 2, 0x4e, 0x73}
	for _, body := range [][]byte{nil, opReturn, anchor, offCurve, future, []byte(market.Address("heir"))} {
		if err := alice.Check(bonds.Name, module.Proposal, body); !errors.Is(err, bonds.ErrMalformed) {
			t.Errorf("closing to %x: error %v, want %v", body, err, bonds.ErrMalformed)
		}
	}

	joiner := w.NewNode()
	first, second := alice.Open(bonds.Name, w.address(joiner).Script), alice.Open(bonds.Name, w.closeProposal("heir"))
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, joiner.Card, "", 0))
	w.Together(func() {
		w.Approve(first)
		w.Approve(second)
	})
	w.mineRounds(3)
	if !first.IsDecided() || second.IsDecided() {
		t.Errorf("the proposals ended with errors %v and %v, want only the first to be decided", first.Err, second.Err)
	}
}

// TestClosingWaitsForAPayoutWithoutChange checks rule bonds-14. Like a sweep, the payout has a single output.
func TestClosingWaitsForAPayoutWithoutChange(t *testing.T) {
	w := newWired(t, 2).lock()
	w.market.Pay(w.firstAddress(), 50_000)
	w.mine(6)
	w.decidePayout("payee", 49_700)
	if outputs := len(w.pending().TxOut); outputs != 1 {
		t.Fatalf("the payout has %d outputs, want 1", outputs)
	}
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.wantNoBondTx("while the payout is unconfirmed")
	w.mine(1)
	w.unconfirmed(1)
}

// TestClosingWaitsForTheFirstBondTx checks rule bonds-14: a first bond transaction that may be signed isn't forgotten.
func TestClosingWaitsForTheFirstBondTx(t *testing.T) {
	w := newWired(t, 2)
	w.depositAll()
	donation := w.donate(30_000)
	w.mineTx(w.market.Tx(donation.Hash))
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.idle(6)
	w.step(14)
	for _, m := range w.Members {
		w.wantRefunded(m, amount)
	}
}
