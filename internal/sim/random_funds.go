package sim

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/protocols/membership"
)

// RandomFundsConfig returns the configuration of a world with funds for a seed.
func RandomFundsConfig(seed uint64) Config {
	cfg := RandomConfig(seed)
	random := newStream(seed, "funds config", 0)
	cfg.Validators = Range{0, Time(random.intN(3)) * 5 * Second}
	cfg.Operators = Range{0, 20 * Second}
	cfg.Tuning.Timeouts = membership.Timeouts{
		Silence:            20 * Minute,
		MemberSteps:        20 * Minute,
		PendingMemberSteps: 10 * Minute,
	}
	cfg.Tuning.Heartbeat = 2 * Minute

	cfg.Funds = &Funds{
		Bonds:         random.chance(2),
		Pool:          random.chance(2),
		SpikeInterval: pick(random, []int{0, 30, 100}),
		Propagation:   Range{0, Time(random.intN(3)) * 4 * Second},
	}
	cfg.Funds.Limits = pick(random, []policy.Limits{{}, {Payee: BTC / 2}, {Spend: 2 * BTC}, {Daily: 4 * BTC}})
	cfg.Funds.Limits.Batch = !random.chance(8)
	return cfg
}

// Fund gives the treasury three 4 BTC UTXOs, and returns once they're too deep to be reorged out.
func (w *World) Fund() {
	w.t.Helper()
	for range 3 {
		w.Deposit(w.Address(), 4*BTC)
	}
	w.economy.escrow.tend()
	w.Mine(chainstate.FinalDepth)
	w.Settle()
}

// PlayFunds is like [Play] for a world with funds. The scenario ends with all members stopping permanently.
func PlayFunds(t testing.TB, cfg Config, episodes int) *World {
	s := &fundsScenario{scenario: &scenario{World: New(t, cfg)}}
	s.logf("%+v %+v", cfg, *cfg.Funds)
	s.cast()
	s.OnEvent = s.disturbAtEvent
	s.Settle()
	s.restartStream()
	s.reward()
	s.Fund()
	s.economy.hasAuditor = true

	for range episodes {
		if random := s.nextStream("canceled ID"); random.chance(8) {
			s.withStream(random, func() { s.CancelID(s.draw(Range{0, 2 * blockInterval})) })
		}
		s.withStream(s.nextStream("rewards"), s.mineRewards)
		s.withStream(s.nextStream("orders"), s.order)
		if random := s.nextStream("limits"); random.chance(8) {
			s.withStream(random, s.squeeze)
		}
		s.restartStream()
		episode := pick(s, s.episodes())
		episode()

		s.restartStream()
		if s.chance(6) {
			s.Settle()
		} else {
			s.Run(s.draw(Range{0, pick(s, []Time{40 * cfg.Latency.Max, 4 * blockInterval})}))
		}
	}

	s.pay()
	s.finishRollouts()
	s.PayEveryAddress()
	s.Consolidate()
	if l := cfg.Funds.Limits; l.Payee+l.Spend+l.Daily == 0 { // any limit would block paying out the rest
		s.PayRest()
		if cfg.Seed%2 == 0 { // other worlds leave funds for fallback payouts and exits
			s.Close()
		}
	}

	s.Mine(chainstate.FinalDepth)
	s.Run(s.draw(Range{0, 3 * blockInterval}))
	s.StopForever()
	return s.World
}

// A fundsScenario is a scenario with deposits and payouts.
type fundsScenario struct {
	*scenario

	deposits []wire.OutPoint
	reorgs   int
}

func (s *fundsScenario) episodes() []func() {
	return []func(){
		s.pay, s.pay, s.pay, s.pay, s.pay, s.cancel, s.deposit, s.deposit, s.dust, s.reward, s.reward, s.age,
		s.cancel, s.jam, s.jam, s.reorganize, s.reorganize, s.reorganize, s.pause, s.failNode, s.mislead,
		s.rotate, s.join, s.replace, s.leave, s.escalate, s.admitBlocker, s.disturb, s.disturb, s.sleep, s.stopAll,
		s.flood, s.retireOldKey, s.misuseKey, s.upgrade, s.skewClocks,
	}
}

// order sometimes adds a burst or a change to the cold addresses, which the next episode can then disturb.
func (s *fundsScenario) order() {
	if s.chance(3) {
		pick(s, []func(){s.burst, s.burst, s.moveToCold, s.moveToCold, s.replaceColdAddresses})()
	}
}

// mineRewards sometimes adds several rewards, which the operators may dispute during the next episode.
func (s *fundsScenario) mineRewards() {
	if s.economy.Pool && s.chance(10) {
		pick(s, []func(){s.streak, s.dispute, s.dispute, s.dispute})()
	}
}

// pay requests some payouts. A long payout list needs several transactions.
func (s *fundsScenario) pay() {
	for range 1 + s.intN(2) {
		rows := pick(s, []int{1, 1, 1, 5, 5, 5, 5, 400})
		s.Pay(rows, BTC/10/bitcoin.Sat(rows))
	}
}

// cancel cancels the latest payout, which may be long confirmed or stuck in a jam, or else a sweep or payday.
func (s *fundsScenario) cancel() {
	if s.chance(2) {
		s.CancelNextSystemPayment()
		s.rotate()
		return
	}

	if s.chance(2) {
		s.jam()
		s.Run(blockInterval)
	}
	if payouts := s.economy.clients.payouts; len(payouts) > 0 {
		s.Cancel(payouts[len(payouts)-1])
	}
}

// deposit pays to any key. Payouts spend large deposits first, so double-spending one affects them.
func (s *fundsScenario) deposit() {
	amount := pick(s, []bitcoin.Sat{BTC / 10, 5 * BTC})
	if s.chance(4) {
		s.DepositToNewAddress(s.Author(), amount)
		return
	}

	key := s.intN(len(s.economy.audit.keys))
	deposit := s.Deposit(s.addressOf(key), amount)
	s.deposits = append(s.deposits, deposit)
	if s.chance(2) {
		s.Mine(chainstate.SafeDepth)
	}
}

func (s *fundsScenario) dust() { s.SendDust(1 + s.intN(40)) }

// flood sends enough dust to require consolidation, as long as there are only a few keys.
func (s *fundsScenario) flood() { s.SendDust(400 * min(2, len(s.economy.audit.keys))) }

// retireOldKey retires a key at an arbitrary moment, regardless of its balance.
func (s *fundsScenario) retireOldKey() {
	key := s.oldKey()
	s.Retire(s.economy.outsiders.names[key])
}

func (s *fundsScenario) misuseKey() { s.MisuseKey(s.oldKey()) }

// oldKey returns the index of a treasury key other than the current one, rotating first if necessary.
func (s *fundsScenario) oldKey() int {
	for len(s.economy.audit.keys) < 2 {
		s.Rotate()
		s.Settle()
	}
	return s.intN(len(s.economy.audit.keys) - 1)
}

func (s *fundsScenario) reward() {
	if s.economy.Pool {
		s.MineReward()
	}
}

// age lets rewards mature, payments settle and renewals fall due.
func (s *fundsScenario) age() {
	s.Settle()
	s.Mine(1 + s.intN(renewalAge))
}

// jam makes the next blocks require higher fees than estimated, so that payments get bumped and pinned.
func (s *fundsScenario) jam() {
	s.Jam(pick(s, []int{2, 6}), bitcoin.PerVByte(pick(s, []int64{10, 60, 600})))
	s.pay()
}

// reorganize replaces up to 99 blocks. Each reorg can delay a renewal by 200 blocks, so the scenario gives the
// federation time to recover in between.
func (s *fundsScenario) reorganize() {
	e := s.economy
	s.reorgs++
	if s.reorgs > 1 && (e.Bonds || e.Pool) {
		s.Settle()
	}

	victims := slices.Clone(s.deposits)
	for _, n := range filter(s.Nodes, func(n *Node) bool { return !n.IsHonest() && e.Bonds }) {
		victims = append(victims, e.escrow.deposits[n])
	}

	// The two attacks aren't always possible. Fall back to a plain reorg.
	isDone := false
	if s.chance(2) {
		isDone = s.SwapAttempt()
	}
	if !isDone && s.chance(2) && len(victims) > 0 {
		isDone = s.DoubleSpend(pick(s, victims))
	}
	if !isDone {
		s.Reorg(pick(s, []int{1, 2, 7, 1 + s.intN(chainstate.FinalDepth-1), chainstate.FinalDepth - 1}))
	}
}

func (s *fundsScenario) pause() {
	for _, n := range filter(s.Members(), func(n *Node) bool { return n.isCorrect() && s.chance(2) }) {
		s.Pause(n, s.draw(Range{0, 6 * blockInterval}))
	}
}

func (s *fundsScenario) failNode() {
	s.FailBitcoinNode(s.Author(), s.draw(Range{0, 4 * blockInterval}))
}

// mislead feeds false chain data to a member that already counts as faulty.
func (s *fundsScenario) mislead() {
	if nodes := filter(s.Members(), func(n *Node) bool { return !n.IsHonest() || n == s.fragile }); len(nodes) > 0 {
		s.Mislead(pick(s, nodes), s.draw(Range{0, 20 * blockInterval}))
	}
}

// skewClocks sets the wall clocks of any number of honest nodes wrong for the rest of the run. Deadlines keep running,
// because no error comes close to the week after which a proposal expires.
func (s *fundsScenario) skewClocks() {
	for _, n := range filter(s.running(), func(*Node) bool { return !s.chance(3) }) {
		limit := pick(s, []Time{Minute, Hour, Day})
		skew := s.draw(Range{-limit, limit})
		if s.cfg.Line && n == s.fragile {
			skew = max(skew, n.clockError) // Forwarding can fail after a restore at an earlier date (spec timing-6).
		}
		n.clockError = skew
		s.logf("the clock of %v is wrong by %v", n, duration(skew))
	}
}
