package federation

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// A wish is a payment that this member judges: a payout list that its operator added, or a
// transaction that some member proposed. It consents in the log to those that its own policy
// allows; the log never consents for it.
type wish struct {
	payload treasury.PayloadID
	debt    treasury.DebtID
	kind    Kind
	key     KeyID             // from which the operator wants it paid; zero: any
	rate    bitcoin.SatPerKWU // that the operator asked for; 0: none
	force   bool              // the operator insists
	opinion
}

// Verdicts on transactions that policies do not give.
const (
	ExpiredRule   policy.Rule = "expired"   // it was not signed in time
	WithdrawnRule policy.Rule = "withdrawn" // the operator took the consent back
)

// keepExpired is for how many blocks an expired proposal is shown.
const keepExpired = 1008

// consent is the verdict shown for a member that consents in the log.
var consent = policy.Verdict{Allow: true, Rule: policy.Allowed}

// over reports whether nothing but the operator can change the verdict.
func (w *wish) over() bool {
	return slices.Contains([]policy.Rule{policy.ExternalRefused, ExpiredRule, WithdrawnRule}, w.verdict.Rule)
}

// consenting reports whether this member wants a payload to be paid.
func (c *Core) consenting(id treasury.PayloadID) bool {
	w := c.wishes[id]
	return w != nil && w.verdict.Allow
}

// backs reports whether the log shows a member's consent to pay a debt with a payload. The debt may be nil.
func backs(d *treasury.Debt, member int, payload treasury.PayloadID) bool {
	if d == nil {
		return false
	}
	id, ok := d.Consent(member)
	return ok && id == payload
}

func (c *Core) sortedWishes() []*wish {
	return slices.SortedFunc(maps.Values(c.wishes), func(a, b *wish) int { return cmp.Compare(a.order, b.order) })
}

// demands lists what this member wants the log to show.
func (l *log) demands() []treasury.Op {
	if l.era.making != nil {
		return l.words() // founders have no money yet
	}
	out := append([]treasury.Op{l.reportFees()}, l.words()...)
	consents := make(map[treasury.DebtID]bool)
	wishes := l.core.sortedWishes()
	preferred := l.preferred(wishes)
	for _, w := range wishes {
		if w.inherited() {
			consents[w.debt] = true // it stays as it is, see resumeWishes
			continue
		}
		p := l.core.payloads[w.payload]
		// The log of the last epoch completes what it began to pay; this one takes that over.
		if home := l.core.home(w.debt); preferred[w.debt] != w || home == nil || home != l && (l != l.core.acting.log || p.list == nil) {
			continue
		}
		consents[w.debt] = true
		o := treasury.Consent{Kind: treasury.Kind(w.kind), Debt: w.debt, Payload: w.payload, Size: uint32(len(p.raw)),
			Key: w.key, Wish: w.rate}
		if p.foreign != nil {
			o.Born, o.Seconds = p.foreign.Born, !p.wanted
		}
		out = append(out, o)
	}
	for _, d := range l.state.Debts() {
		if _, ok := d.Consent(l.era.index); ok && !consents[d.ID] && d.Kind != treasury.Payday {
			out = append(out, treasury.Withdraw{Debt: d.ID})
		}
	}
	return slices.Concat(out, l.lost(), l.credits(), l.certified(), l.wantedAddresses())
}

// preferred chooses for each debt one of the wishes that are allowed. The log holds one consent of a member to a debt, so two
// would replace each other without end. Several members may stand behind versions of one transaction: then the one that was
// proposed in the latest block counts, and of equals this member's own, or else the first by ID, as for every member.
func (l *log) preferred(wishes []*wish) map[treasury.DebtID]*wish {
	rank := func(w *wish) int64 {
		switch p := l.core.payloads[w.payload]; {
		case p.foreign == nil, !p.wanted && !l.claimed(w): // the log has forgotten it
			return 0
		case p.wanted:
			return 2*int64(p.foreign.Born) + 2
		default:
			return 2*int64(p.foreign.Born) + 1
		}
	}
	best := make(map[treasury.DebtID]*wish)
	for _, w := range wishes {
		if !w.verdict.Allow || l.core.payloads[w.payload] == nil {
			continue
		}
		if old := best[w.debt]; old == nil || cmp.Or(cmp.Compare(rank(w), rank(old)), bytes.Compare(old.payload[:], w.payload[:])) > 0 {
			best[w.debt] = w
		}
	}
	return best
}

// claimed reports whether the log holds the payload of a wish.
func (l *log) claimed(w *wish) bool {
	d := l.state.Debt(w.debt)
	return d != nil && slices.ContainsFunc(d.Claims, func(c treasury.Claim) bool { return c.Payload == w.payload })
}

// home is the log that pays a debt, or nil if nobody can here. A payout list is for the members that
// act, unless another epoch began to pay it: an earlier one, or the next one before a reorganisation undid the
// transition. A transaction is for those whose key it spends from.
func (c *Core) home(debt treasury.DebtID) *log {
	if _, paid := c.paid[debt]; paid {
		return nil
	}
	if l := c.attempting(debt); l != nil {
		return l
	}
	for _, w := range c.wishes { // all versions of a transaction spend from one key
		if p := c.payloads[w.payload]; w.debt == debt && p != nil && p.foreign != nil {
			if k := c.keys.keys[p.foreign.Key]; k != nil {
				return k.era.log
			}
			if l := c.acting.log; l != nil && l.state.Debt(debt) != nil {
				return l // which took it over
			}
			return nil
		}
	}
	return c.acting.log
}

// reportFees states this member's estimate and limits. A node estimates no less than it relays; without
// an estimate it is what every node relays. Small changes of the estimate are not worth an entry.
func (l *log) reportFees() treasury.Report {
	r := treasury.Report{FeeRate: max(cmp.Or(l.core.feeRate, bitcoin.MinFeeRate), l.core.cfg.Policy.LeastRate()), MaxFeeRate: bitcoin.PerVByte(l.core.cfg.Policy.FeeMax),
		Confirmations: min(max(l.core.cfg.Policy.MinConfirmations, 1), treasury.Final), Release: l.state.Newest()}
	r.FeeRate = min(r.FeeRate, r.MaxFeeRate)
	if last := l.state.Report(l.era.index); last.Release != 0 && 4*r.FeeRate <= 5*last.FeeRate && 4*last.FeeRate <= 5*r.FeeRate {
		r.FeeRate = last.FeeRate
	}
	return r
}

// changedWishes has the logs hear what this member wants now.
func (c *Core) changedWishes() {
	for l := range c.logs() {
		l.outdated = true
	}
}

// considerProposals judges the transactions that a log names, and keeps the payloads that it names.
func (l *log) considerProposals(now protocols.Time, out *Effects) {
	for _, d := range l.state.Debts() {
		if d.Kind == treasury.Payday {
			continue // it follows from what the log knows
		}
		for _, claim := range d.Claims {
			p := l.core.payloads[claim.Payload]
			if p == nil {
				l.want(fetchKind(d.Kind), claim.Payload, claim.Author)
				continue
			}
			if !p.kept {
				l.core.keepPayload(out, claim.Payload)
			}
			if p.foreign != nil && l.core.wishes[claim.Payload] == nil && claim.Consents.Has(claim.Author) {
				l.takeUp(out, &wish{payload: claim.Payload, debt: d.ID, kind: KindTransaction}, claim.Author)
			}
		}
	}
	for _, w := range l.core.sortedWishes() {
		if l.core.home(w.debt) == l && l.abandoned(w) && !l.withdrew(w) {
			l.core.dropWish(out, w)
		}
	}
	l.core.expireWishes(out)
	l.core.judgeWishes(now, out)
}

// takeUp has this member judge a version of a transaction that the log names.
func (l *log) takeUp(out *Effects, w *wish, author int) {
	old := l.core.wishFor(w.debt)
	if old != nil && author == l.era.index {
		return // its operator has replaced it, and the log will hear of that
	}
	if old != nil && old.verdict.Rule == WithdrawnRule && !l.core.sweeps(w) {
		w.verdict = old.verdict // an operator withdraws from a request, not from one version
	}
	l.core.addWish(out, w)
}

// withdrew reports whether a wish is the newest one of a request that the log holds and that the operator withdrew from. It
// is kept for takeUp: the next version may come long after the entry that names it.
func (l *log) withdrew(w *wish) bool {
	return w.verdict.Rule == WithdrawnRule && l.state.Debt(w.debt) != nil && l.core.wishFor(w.debt) == w
}

// expireWishes ends proposals that were not signed in time, and forgets them later.
func (c *Core) expireWishes(out *Effects) {
	for _, w := range c.sortedWishes() {
		p := c.payloads[w.payload]
		switch {
		case p == nil:
			c.dropWish(out, w)
		case p.foreign == nil || c.height() <= p.foreign.Born+expiry || c.attempting(w.debt) != nil:
		case c.height() > p.foreign.Born+keepExpired:
			c.dropWish(out, w)
		case w.verdict.Rule != ExpiredRule:
			w.verdict, w.asked = policy.Verdict{Rule: ExpiredRule, Reason: "not enough members agreed in time"}, externalNotAsked
			c.saveWish(out, w)
		}
	}
}

// attempting returns the first log with a live transaction for a debt, or nil.
func (c *Core) attempting(debt treasury.DebtID) *log {
	for l := range c.logs() {
		if len(l.state.Attempts(debt)) > 0 {
			return l
		}
	}
	return nil
}

// abandoned reports whether the member that proposed a transaction took it back, or put another
// one in its place: then nobody else consents to it either.
func (l *log) abandoned(w *wish) bool {
	d, p := l.state.Debt(w.debt), l.core.payloads[w.payload]
	if d == nil || p == nil || p.foreign == nil || p.wanted {
		return false
	}
	return slices.ContainsFunc(d.Claims, func(c treasury.Claim) bool { return c.Payload == w.payload && !c.Consents.Has(c.Author) })
}

func (c *Core) addWish(out *Effects, w *wish) {
	c.nextWish++
	w.order = c.nextWish
	c.wishes[w.payload] = w
	c.saveWish(out, w)
}

// dropWishes drops all payloads of a debt but one.
func (c *Core) dropWishes(out *Effects, debt treasury.DebtID, but treasury.PayloadID) {
	for _, w := range c.sortedWishes() {
		if w.debt == debt && w.payload != but {
			c.dropWish(out, w)
		}
	}
}

func (c *Core) dropWish(out *Effects, w *wish) {
	delete(c.wishes, w.payload)
	c.post(nil, unwanted{})
	c.persist(out, wishKey(w.payload), nil)
	if p := c.payloads[w.payload]; p != nil && p.wanted {
		p.wanted = false
		c.keepPayload(out, w.payload)
	}
	c.changedWishes()
}

// SetPolicy replaces what this member's operator allows, except for the external command: questions to the old
// one may be under way. What was refused is judged again; consent that this member gave stands. The caller has
// validated p.
func (c *Core) SetPolicy(now protocols.Time, p policy.Config) (out Effects) {
	p.External, p.ExternalStays, p.ExternalTimeout = c.cfg.Policy.External, c.cfg.Policy.ExternalStays, c.cfg.Policy.ExternalTimeout
	c.cfg.Policy = p
	c.changedWishes()
	c.judgeWishes(now, &out)
	return out
}

// judgeWishes judges what is not allowed yet. A refusal may be lifted later; the no of the
// operator, or of its command, which is asked once, stands. Consent stands until the operator
// takes it back, or it expires.
func (c *Core) judgeWishes(now protocols.Time, out *Effects) {
	if c.rereading() || c.bonded != nil && !c.bonded.alive {
		return
	}
	if !c.chainReady && c.cfg.Policy.DailyLimit > 0 {
		return // its day is counted in blocks: with the old ones, many days would pass at once
	}
	for _, w := range c.sortedWishes() {
		if w.verdict.Allow || w.asked == externalAsked || w.over() || w.inherited() {
			continue
		}
		verdict, leaving := c.judge(w)
		if verdict.Allow && len(c.cfg.Policy.External) > 0 && w.asked != externalAllowed && !c.sweeps(w) {
			w.asked = externalWaits
			continue
		}
		if w.asked == externalWaits {
			w.asked = externalNotAsked
		}
		c.settleVerdict(now, out, w, verdict, leaving)
	}
	c.askCommand(now, out)
}

// judge asks the pure policy, and returns what would leave the federation.
func (c *Core) judge(w *wish) (policy.Verdict, bitcoin.Sat) {
	p := c.payloads[w.payload]
	if p == nil {
		return policy.Verdict{Rule: policy.PayoutUnknown, Reason: "its content is not here yet"}, 0
	}
	var verdict policy.Verdict
	var leaving bitcoin.Sat
	switch {
	case p.list != nil:
		verdict, leaving = policy.Payout(c.cfg.Policy, c.network, p.list, c.ours), p.list.Total()
	case c.sweeps(w):
		return c.bonded.judgeSweep(w)
	default:
		var spend *bitcoin.Spend
		if verdict, spend = c.judgeTransaction(p.foreign); spend != nil {
			leaving = spend.Leaving()
		}
	}
	if !verdict.Allow {
		if w.force {
			return consent, leaving
		}
		return verdict, 0
	}
	check := c.window.Check
	if p.foreign != nil && !p.wanted {
		check = c.window.CheckOthers
	}
	verdict = check(c.cfg.Policy, c.height(), leaving, policy.Purpose(w.debt))
	if w.force && verdict.Rule == policy.DailyLimit {
		return consent, leaving
	}
	return verdict, leaving
}

func (c *Core) ours(script []byte) bool {
	_, ok := c.scripts()[string(script)]
	return ok
}

// judgeTransaction asks the policy about a transaction that was composed elsewhere. By rule no
// member agrees to a fee much above what the log pays now: else one member could burn money.
func (c *Core) judgeTransaction(f *treasury.Foreign) (policy.Verdict, *bitcoin.Spend) {
	k := c.keys.keys[f.Key]
	if k == nil || !k.ready() || k.era.log == nil {
		return policy.Verdict{Rule: policy.KeyUnknown, Reason: "this member does not sign with that key"}, nil
	}
	cfg := c.cfg.Policy
	cfg.FeeMax = min(cfg.FeeMax, max(int64(2*k.era.log.state.FeeRate()/bitcoin.MinFeeRate), usualFee))
	packet, err := bitcoin.DecodePSBT(f.PSBT)
	if err != nil {
		return policy.Verdict{Rule: policy.TxMalformed, Reason: err.Error()}, nil
	}
	return policy.Transaction(cfg, &view{Core: c, key: k}, k.root, packet)
}

// usualFee is a rate in sat/vB that wallets choose without an estimate.
const usualFee = 20

func (c *Core) settleVerdict(now protocols.Time, out *Effects, w *wish, v policy.Verdict, leaving bitcoin.Sat) {
	if v.Rule == w.verdict.Rule && v.Allow == w.verdict.Allow {
		return // nothing new
	}
	if w.verdict.Allow {
		c.post(nil, unwanted{})
	}
	w.verdict = v
	c.changedWishes()
	if v.Allow && !c.sweeps(w) {
		c.window = c.window.Add(c.height(), leaving, policy.Purpose(w.debt))
		c.save(out, "w", c.window.Form)
	}
	c.saveWish(out, w)
	out.Out = append(out.Out, RequestJudged{Request: RequestID(w.debt), Member: c.cfg.Self, Verdict: v})
	if !v.Allow { // consent is in the log; a refusal is for people
		c.notifyAll(now, c.acting, encodeVerdict(RequestID(w.debt), v))
	}
}

func wishKey(id treasury.PayloadID) string { return "v/" + hex.EncodeToString(id[:]) }

func (w *wish) form(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 1, &w.kind)
	f.Bool(&w.force)
	f.Bool(&w.verdict.Allow)
	f.Fixed(w.debt[:], w.key[:])
	codec.Int(f, 8, &w.rate)
	codec.Int(f, 8, &w.order)
	text(f, &w.verdict.Rule)
	text(f, &w.verdict.Reason)
}

func (c *Core) saveWish(out *Effects, w *wish) { c.save(out, wishKey(w.payload), w.form) }
