package sim

import (
	"cmp"
	"flag"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

var weeks = flag.Int("weeks", 0, "the number of weeks in TestYears; 0 for as many as fit into five minutes")

const (
	// quarter is the number of weeks after which the troubles repeat.
	quarter = 13

	// proposalLifetime stands in for the week after which a proposal expires. A real week of pings is too slow to
	// simulate.
	proposalLifetime = 16 * blockInterval

	// operatorDelay is how long the operators take to respond to an alert. An unblocked promotion takes seconds.
	operatorDelay = 4 * blockInterval

	// yearsFeeRate is so low that some of a stranger's dust is worth sweeping.
	yearsFeeRate = bitcoin.MinFeeRate
)

// TestYears checks rules keys-8, membership-10, membership-11, treasury-11 and wallet-10 in a federation of four bonded
// members. Each week, the oldest asks to leave and a spare takes its seat. (With five, it could leave without a
// promotion.) Apart from admitting spares, the operators act only on alerts. With -v it prints the figures of
// docs/performance.md.
func TestYears(t *testing.T) {
	level.Need(t, level.Long)
	total := cmp.Or(*weeks, 7*quarter)
	if hasRealCurve {
		total = cmp.Or(*weeks, quarter)
	}

	y := newYears(t)
	y.cfg.MaxSteps += total * 100_000 // A week takes about 15,000 steps.
	for y.week() < total {
		switch y.week() % quarter {
		case 1, 9:
			y.silenceValidators()
		case 3, 8:
			y.SendDust(100)
		case 5:
			y.stealFromOldKey()
		case 6:
			y.stealFromRetiredKey()
		case 7:
			y.pauseTwoMembers()
		}
		y.changeMembers()
		y.doBusiness()

		if y.week()%quarter == 0 {
			t.Logf("week %d: %d entries; in bytes: %v", y.week(), y.Entries(), y.sizes())
			restarted := y.Members()[1]
			restarted.Stop()
			restarted.Start()
			y.Settle()
		}
	}

	y.checkDelays()
	y.PayEveryAddress()
	y.StopForever()
}

// TestChangesWaitForAnExpiredSweep checks rule membership-10 with two weeks of TestYears.
func TestChangesWaitForAnExpiredSweep(t *testing.T) {
	level.Need(t, level.CI)
	y := newYears(t)
	y.silenceValidators()
	y.changeMembers()
	wantSwept(t, y.World)
}

// years is the world of TestYears.
type years struct {
	*adviceFollowers

	// leaver is the member that has asked to leave and still has its seat, or nil.
	leaver *Node

	// outdatedAt is the height at which each past treasury key's committee ended. changeMembers appends to it.
	outdatedAt []bitcoin.Height

	// handoverBytes is what all nodes have sent during the last ceremony.
	handoverBytes int
}

func newYears(t *testing.T) *years {
	// A real week has a thousand blocks, so members only keep about two weeks of entries, and new members need
	// snapshots.
	tuning := core.Tuning{ProposalLifetime: proposalLifetime, KeepEntries: 120, KeepTime: Minute}
	w := funded(t, Config{Founders: 4, IgnoreAlerts: true, Tuning: tuning}, Funds{Bonds: true})
	w.SetFeeRate(yearsFeeRate)
	w.NewKey("a", keys.Bitcoin, keys.Options{})
	w.NewKey("b", keys.Bitcoin, keys.Options{DoubleSignProtection: true})
	w.NewKey("c", rfc9591.Ed25519, keys.Options{Majority: true})
	w.Settle()

	y := &years{adviceFollowers: advise(w)}
	y.admitSpares()
	y.Mine(chainstate.SafeDepth)
	return y
}

// admitSpares tops up the spares to two, since silenceValidators needs one more change than usual. They have to lock
// their bonds before any trouble starts: nobody can pay a deposit after a theft (spec wallet-10), and the members only
// report a hold while a spare is ready.
func (y *years) admitSpares() {
	for len(y.stock()) < 2 {
		y.Spare()
		y.Settle()
	}
}

// week returns the number of changes so far, which is also the index of the current treasury key.
func (y *years) week() int { return len(y.outdatedAt) }

// askToLeave has the oldest member ask to leave, unless it already has.
func (y *years) askToLeave() {
	if y.leaver == nil {
		y.leaver = y.Members()[0]
		y.Leave(y.leaver)
	}
}

func (y *years) changeMembers() {
	y.askToLeave()
	y.Until("the ceremony begins", Hour, func() bool { return y.ledger.targetCommittee != nil })
	before := y.Bytes
	y.Until("a spare has the seat", Hour, func() bool { return !y.leaver.IsMember() })

	y.handoverBytes = y.Bytes - before
	y.outdatedAt = append(y.outdatedAt, y.Market().Height())
	y.leaver = nil
}

// doBusiness waits for the sweeps, and then plays new spares, a deposit, a signature and seven payouts until they are
// final.
func (y *years) doBusiness() {
	y.Settle()
	audit := &y.economy.audit
	isLeftBehind := func(utxo market.TXO) bool {
		return isWorthASweep(utxo) && audit.scripts[string(utxo.Script)].key < y.week()
	}
	isSwept := false
	y.economy.require("the latest key holds everything worth sweeping", paymentLimit, func() bool {
		isSwept = isSwept || !slices.ContainsFunc(audit.unspent(treasury.Name), isLeftBehind)
		return isSwept
	})

	y.admitSpares()
	y.DepositToNewAddress(y.Author(), BTC/10)
	y.Sign(y.Author(), []string{"a", "b", "c"}[y.week()%3])
	for range 7 {
		y.Pay(2, BTC/200)
	}
	y.Settle()
	y.Mine(chainstate.FinalDepth)
	y.Settle()

	for _, n := range y.Members() {
		if n.waitsFor(membership.WaitHeld, policy.WaitRefused, wallet.WaitUnrecognizedSpend) {
			y.failf("%v still raises an alert at the end of week %d", n, y.week())
		}
	}
}

func isWorthASweep(utxo market.TXO) bool {
	return utxo.Value >= treasury.SweepFactor*bitcoin.InputFee(yearsFeeRate)
}

// silenceValidators plays a week in which the members change, and the sweep of the whole treasury expires.
func (y *years) silenceValidators() {
	y.economy.clients.areValidatorsSilent = true
	y.changeMembers()
	y.Until("a sweep is proposed", Hour, func() bool { return len(y.ledger.open) > 0 })
	proposal := y.ledger.open[0].ID
	y.wantNoChange()
	y.wantAlerts(membership.WaitHeld)

	y.Until("the system proposal expires", proposalLifetime, func() bool { return !y.ledger.isOpen(proposal) })
	y.economy.clients.areValidatorsSilent = false // That alone must not end the hold.
	y.wantNoChange()
	y.wantAlerts(membership.WaitHeld, policy.WaitRefused)

	proposal = y.ledger.open[0].ID
	for _, n := range y.Members() {
		n.try(func() (replica.Ticket, error) { return n.Core.Replica.Cosponsor(n.Now(), proposal, replica.Cosponsor) })
	}
}

// exposedKey returns the index of the newest key of which former members hold t shares.
func (y *years) exposedKey() int { return y.week() - y.Committee().Threshold() }

// payAndSteal has two customers pay an old key, and former members steal one of the payments.
func (y *years) payAndSteal(key int) {
	y.Deposit(y.addressOf(key), BTC/100)
	loot := y.Deposit(y.addressOf(key), BTC/100)
	y.Settle()

	y.economy.outsiders.steal(key, loot)
	if y.economy.isUnspent(loot) {
		y.failf("the theft of %v failed", loot)
	}
	y.Until("the state has read the theft", Hour, y.economy.audit.isAtTip)
}

func (y *years) stealFromOldKey() {
	key := y.exposedKey()
	y.payAndSteal(key)
	y.wantNoChange()
	y.wantAlerts(membership.WaitHeld, wallet.WaitUnrecognizedSpend)

	o := &y.economy.outsiders
	y.insist(keys.Name, keys.RetireProposal(o.names[key]), func() bool { return o.retiredIn[key] > 0 })
	y.wantNoChange()
	y.insist(wallet.Name, wallet.ResumeProposal(o.pausedBy), func() bool { return o.pausedBy == chainhash.Hash{} })
}

// stealFromRetiredKey steals from the key before the one in last week's vote. Operators don't need to act.
func (y *years) stealFromRetiredKey() {
	y.payAndSteal(y.exposedKey() - 2)
	y.wantWarnings(chainstate.WaitRetired)
}

func (y *years) pauseTwoMembers() {
	for _, n := range y.Members()[:2] {
		y.Pause(n, 2*operatorDelay)
	}
	y.wantNoChange()
	y.wantWarnings("paused")
}

// wantNoChange checks that no spare is promoted, although a member is waiting to leave.
func (y *years) wantNoChange() {
	y.t.Helper()
	y.askToLeave()
	y.Run(operatorDelay)
	if !y.leaver.IsMember() || y.ledger.targetCommittee != nil {
		y.failf("membership-10: %v is replaced in week %d, before the operators have acted", y.leaver, y.week())
	}
}

// wantWarnings checks that every member's status has a warning of each kind.
func (y *years) wantWarnings(kinds ...string) {
	y.t.Helper()
	y.look()
	for _, n := range y.Members() {
		for _, kind := range kinds {
			if !y.screens[n].shows(kind) {
				y.failf("%v shows %v, want a warning of %s", n, y.screens[n].diagnoses, kind)
			}
		}
	}
}

// wantAlerts is like wantWarnings, for waits that a Prometheus alert must also match.
func (y *years) wantAlerts(reasons ...string) {
	y.t.Helper()
	y.wantWarnings(reasons...)

	rules := must.Get(os.ReadFile("../../deploy/alerts.yml"))
	for _, reason := range reasons {
		if !regexp.MustCompile(`expr: .*["|]` + reason + `["|]`).Match(rules) {
			y.failf("no alert selects %s", reason)
		}
	}
}

// checkDelays reports the longest time that unstolen funds stayed at an old key, and checks that none stayed through
// two membership changes.
func (y *years) checkDelays() {
	e := y.economy
	var longest bitcoin.Height
	for _, address := range filter(e.audit.ours, func(a address) bool { return a.key < y.week() }) {
		for _, utxo := range filter(e.outputsTo(address.script), isWorthASweep) {
			if _, isStolen := e.outsiders.thefts[utxo.SpentBy]; isStolen {
				continue
			}

			since := max(utxo.Height, y.outdatedAt[address.key])
			isMeanwhile := func(change bitcoin.Height) bool { return since <= change && change < utxo.SpentAt }
			if utxo.SpentAt == 0 || xslices.Count(y.outdatedAt, isMeanwhile) > 1 {
				y.t.Errorf("%v were at an old key from block %d to %d", utxo.Value, since, utxo.SpentAt)
			}
			if utxo.SpentAt > since {
				longest = max(longest, utxo.SpentAt-since)
			}
		}
	}
	y.t.Logf("the longest delay was %d blocks; a system proposal expires after %d",
		longest, proposalLifetime/blockInterval)
}

// sizes measures what can grow with the changes, in bytes at the oldest member.
func (y *years) sizes() map[string]int {
	n := y.Members()[0]
	b := wiring.Of(n.Core)
	snapshots := slices.Concat(n.Core.Keys.Snapshot(), n.Core.Membership.Snapshot(),
		b.Chain.Snapshot(), b.Wallet.Snapshot(), b.Treasury.Snapshot(), b.Bonds.Snapshot())
	sizes := map[string]int{
		"snapshots":     len(snapshots),
		"recovery file": len(must.Get(must.Get(n.Core.Recovery(n.Now())).Encode())),
		"invitation":    len(n.invite().String()),
		"handover":      y.handoverBytes,
	}
	for _, value := range n.disk {
		sizes["database"] += len(value)
	}
	return sizes
}
