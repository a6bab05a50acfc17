package sim

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// people is what happens in a world whose members change: founders pay their bonds,
// strangers apply, members leave, fall silent permanently, renew, expel liars and pay
// miners. They say everything again until it is done.
type people struct {
	w     *world
	e     *epochs
	joins []*joining
	gone  map[int]bool // members that asked to leave
	mute  map[int]bool // members that stopped permanently

	deposits  map[int]wire.OutPoint // of founders
	addresses []address             // that were paid to

	tempts  bool // the founding is done: liars may begin
	stormed bool
	repaid  bool    // see payAgain
	truant  *truant // once somebody has gone away
	ended   bool
}

// address is one of an epoch's key.
type address struct {
	script []byte
	of     *epoch.State
}

// joining is a stranger that wants to be a member.
type joining struct {
	m     *member
	state *epoch.State // that it asked
	plea  []byte
	since int // height
}

func newPeople(e *epochs) *people {
	return &people{w: e.w, e: e, gone: make(map[int]bool), mute: make(map[int]bool), deposits: make(map[int]wire.OutPoint)}
}

// refund is where a transition pays a member that is gone.
func refund(m *member) []byte {
	if m.refund == nil {
		m.refund = epoch.Refund(bitcoin.Regtest, m.card.Bond).Script
	}
	return m.refund
}

// home is where somebody wants its bond in the end.
func home(m *member) []byte {
	h := sha256.Sum256([]byte{byte(m.index), 'r'})
	return append([]byte{0x00, 0x14}, h[:20]...)
}

func (p *people) schedule() {
	w, k := p.w, p.w.knobs
	w.after(1_000, p.review)
	within := func(f func()) { w.at(w.rng.Int64N(k.FaultTime), func() { p.whenFounded(f) }) }
	for range k.Lists {
		w.bill(1)
	}
	for range k.Fundings {
		within(p.fund)
	}
	for i := range k.Joins {
		within(func() { p.apply(w.members[k.N+i], "") })
	}
	for i := range k.Intruders {
		within(func() {
			tricks := hostile
			if p.spare(-1) < 1 {
				tricks = tricks[:3] // of the others one might be admitted
			}
			p.apply(w.members[k.N+k.Joins+i], tricks[w.rng.IntN(len(tricks))])
		})
	}
	for range k.Leaves {
		within(p.leave)
	}
	for range k.Mutes {
		within(p.silence)
	}
	for range k.Renews {
		within(p.renew)
	}
	if k.Founding {
		w.after(1_000, func() { w.turnFaulty(int(w.seed % 7)) })
	}
	begin := k.FaultTime / 2
	if k.Early {
		begin = 1_000
	}
	w.after(begin, func() {
		p.whenFounded(func() {
			if p.tempts = true; !k.Adaptive {
				w.turnFaulty(int(w.seed % 7))
			}
		})
	})
}

// whenFounded does something as soon as there are members.
func (p *people) whenFounded(f func()) {
	if len(p.members()) == 0 {
		p.again(func() { p.whenFounded(f) })
		return
	}
	f()
}

// members are the honest ones that run, belong to the newest epoch that is current anywhere,
// and know it.
func (p *people) members() (out []*member) {
	newest := uint32(0)
	for _, m := range p.w.honest() {
		if v, _ := m.membership(); v.Role == federation.RoleMember && v.Alive {
			if v.Epoch > newest {
				newest, out = v.Epoch, nil
			}
			if v.Epoch == newest {
				out = append(out, m)
			}
		}
	}
	return out
}

func (p *people) pick() *member {
	if all := p.members(); len(all) > 0 {
		return all[p.w.rng.IntN(len(all))]
	}
	return nil
}

// again tries something later.
func (p *people) again(f func()) {
	if !p.ended {
		p.w.after(p.w.knobs.BlockTime, f)
	}
}

// membership returns what the member sees. Everybody asks for it all the time, so it is made once for each
// state of the core.
func (m *member) membership() (v federation.MembershipView, ok bool) {
	if m.core == nil {
		return v, false
	}
	if m.view == nil {
		v, _ := m.core.Membership()
		m.view = &v
	}
	return *m.view, m.w.epochs != nil
}

// bad reports whether somebody does not do what members should.
func (p *people) bad(m *member) bool { return m.faulty || p.mute[m.index] }

// room is for more faulty members, once the founding is done or if they may be there before.
func (p *people) room() int {
	switch k := p.w.knobs; {
	case p.tempts:
		return max(0, p.spare(0))
	case k.Founding:
		return protocols.MaxFaulty(k.N) - k.Forget
	}
	return 0
}

// spare is how many more faulty members the current epoch would bear if so many more
// left.
func (p *people) spare(leaving int) int {
	all := p.members()
	if len(all) == 0 {
		return -1
	}
	v, _ := all[0].membership()
	n, faulty := len(v.State.Members)-leaving, 0
	for i := range v.State.Members {
		m := p.w.members[p.w.indexOf(protocols.NodeID(v.State.Members[i].Peer))]
		if p.bad(m) || m.disk.forgets || p.truant != nil && p.truant.m == m && m.core == nil {
			faulty++
		} else if p.gone[m.index] {
			n--
		}
	}
	for _, j := range p.joins { // that may be admitted
		if j.m.faulty && j.m.kind != "cheat" && v.State.MemberByPeer(string(j.m.cfg.Self)) < 0 {
			faulty++
		}
	}
	if n < 4 {
		return -1
	}
	return protocols.MaxFaulty(n) - faulty
}

func (p *people) fund() {
	m := p.pick()
	if m == nil {
		p.again(p.fund)
		return
	}
	m.give(func(now protocols.Time) federation.Effects {
		v, _ := m.core.Membership()
		d, fx, err := m.core.NewAddress(now, "epoch-"+strconv.Itoa(int(v.Epoch)), "")
		if err != nil {
			p.again(p.fund)
			return fx
		}
		p.w.chain.fund(d.Script, 1_000_000)
		p.addresses = append(p.addresses, address{d.Script, v.State})
		return fx
	})
}

// payAgain funds the federation once more if all its income is at past epochs whose keys can no longer sign. That loss is
// excused; payouts that wait when there is money again are not.
func (p *people) payAgain() {
	in, k := p.members(), p.w.knobs
	if !p.w.calm || p.repaid || len(in) == 0 || k.Fundings == 0 || len(p.addresses) < k.Fundings || p.w.check.stats.Paid >= k.Lists {
		return
	}
	acting, _ := in[0].membership()
	if slices.ContainsFunc(p.addresses, func(a address) bool { return a.of.Number >= acting.Epoch || !p.unspent(a) }) ||
		slices.ContainsFunc(p.addresses, func(a address) bool { return !p.e.check.stranded(a.of) }) {
		return
	}
	p.w.trace.add(p.w.now, "all income is stranded: somebody pays again")
	p.repaid = true
	p.fund()
}

// unspent reports whether the chain holds a coin at an address.
func (p *people) unspent(a address) bool {
	for _, o := range p.w.chain.coins {
		if string(o.PkScript) == string(a.script) {
			return true
		}
	}
	return false
}

// hostile are the ways in which strangers cheat who want to be members: with a deposit
// that does not exist, that is spent, or that is somebody else's; or with a good one, to
// stop the key generation.
var hostile = []string{"penniless", "spent", "borrowed", "mute", "crash", "badshare", "equivocator", "withholder", "liar"}

// apply has a stranger ask the members of the current epoch.
func (p *people) apply(m *member, trick string) {
	w := p.w
	asked := p.pick()
	if asked == nil || len(w.chain.faucet) < 2 {
		p.again(func() { p.apply(m, trick) })
		return
	}
	v, _ := asked.membership()
	owner := m.card.Bond
	deposit := wire.OutPoint{Hash: chainhash.Hash{byte(m.index)}}
	switch trick {
	case "penniless":
	case "spent":
		deposit = w.chain.blocks[0].Transactions[0].TxIn[0].PreviousOutPoint
		for _, tx := range w.chain.transactions() {
			for _, in := range tx.TxIn {
				if w.chain.fromFaucet(in.PreviousOutPoint) {
					deposit = in.PreviousOutPoint
				}
			}
		}
	case "borrowed":
		owner = w.members[0].card.Bond
		fallthrough
	default:
		w.chain.fund(v.State.Deposit(owner).Script, int64(epoch.MinBond+bonds().EntryFee))
		deposit = wire.OutPoint{Hash: w.chain.pool[len(w.chain.pool)-1].TxHash()}
	}
	a, err := membership.NewApplication(v.State.Hash(), membership.Application{Card: m.card, Refund: home(m), Deposit: deposit, Value: epoch.MinBond},
		&keysOf(m.secret, 0).Bond, [32]byte{byte(m.index)})
	if err != nil {
		panic(err)
	}
	j := &joining{m: m, state: v.State, plea: a.Bytes(), since: w.chain.height()}
	p.joins = append(p.joins, j)
	w.trace.add(w.now, "stranger %d applies to epoch %d %s", m.index, v.Epoch, trick)
	if m.faulty = trick != ""; m.faulty {
		if m.kind = "cheat"; slices.Contains(adversaries, trick) {
			m.kind = trick
		}
	}
	m.cfg.Start, m.cfg.StartHeight = v.State, v.Since
	m.start()
	p.plead(j)
}

// plead sends an application to a member, again and again. If the epoch that was asked
// ended without the stranger it starts over with another one, as people do.
func (p *people) plead(j *joining) {
	w := p.w
	asked := p.pick()
	if asked == nil {
		p.again(func() { p.plead(j) })
		return
	}
	v, _ := asked.membership()
	switch {
	case v.State.MemberByPeer(string(j.m.cfg.Self)) >= 0:
		return
	case v.Epoch == j.state.Number && !j.m.faulty && w.chain.height() > j.since+int(bonds().DepositDelay/2):
		// Its deposit is too old now: somebody stopped the key that it was to take part in. The
		// members renew without it, expel who does so again, and it asks the next epoch.
		j.since = w.chain.height()
		p.renew()
	case v.Epoch == j.state.Number:
		asked.give(func(now protocols.Time) federation.Effects {
			fx, err := asked.core.Apply(now, j.plea)
			w.trace.add(w.now, "plea of %d to %d: %v", j.m.index, asked.index, err)
			return fx
		})
	case j.m.faulty:
		return
	case int(v.Since)+int(bonds().Final) < w.chain.height():
		if own, _ := j.m.membership(); own.Role == federation.RoleApplicant {
			// Another deposit, and another database.
			j.m.stop()
			j.m.disk = newDisk()
			p.joins = slices.DeleteFunc(p.joins, func(o *joining) bool { return o == j })
			p.apply(j.m, "")
			return
		}
	}
	p.again(func() { p.plead(j) })
}

func (p *people) leave() {
	if m := p.pick(); m != nil && p.spare(1) >= 0 {
		p.gone[m.index] = true
		p.sayLeave(m)
	}
}

// sayLeave asks until the transition is there: a wish is good for one epoch.
func (p *people) sayLeave(m *member) {
	v, _ := m.membership()
	if v.Role == federation.RoleOutsider {
		return
	}
	if v.Role == federation.RoleMember && v.Alive && !slices.ContainsFunc(v.Proposals, func(o membership.ProposalView) bool {
		return o.Proposal.Kind == membership.Leave && o.By == m.cfg.Self && o.Open
	}) {
		m.give(func(now protocols.Time) federation.Effects {
			fx, err := m.core.Leave(now)
			p.w.trace.add(p.w.now, "leave %d: %v", m.index, err)
			return fx
		})
	}
	p.again(func() { p.sayLeave(m) })
}

func (p *people) silence() {
	m := p.pick()
	if m == nil || p.spare(0) < 1 || p.gone[m.index] {
		return
	}
	p.w.trace.add(p.w.now, "silent permanently: %d", m.index)
	p.mute[m.index] = true
	m.kind = "crash" // it does not start again
	m.stop()
}

func (p *people) renew() {
	if m := p.pick(); m != nil {
		m.give(func(now protocols.Time) federation.Effects {
			fx, err := m.core.Renew(now)
			p.w.trace.add(p.w.now, "renew %d: %v", m.index, err)
			return fx
		})
	}
}

// expel has a member propose to expel whom it can convict.
func (p *people) expel() {
	m := p.pick()
	if m == nil {
		return
	}
	v, _ := m.core.Membership()
	for _, proof := range m.core.Evidence() {
		i := v.State.MemberByPeer(string(proof.Culprit))
		if i < 0 || slices.ContainsFunc(v.Proposals, func(o membership.ProposalView) bool {
			return o.Proposal.Kind == membership.Remove && o.Proposal.Bond == v.State.Members[i].Bond && o.Proposal.Class != epoch.Silence
		}) {
			continue
		}
		m.give(func(now protocols.Time) federation.Effects {
			fx, err := m.core.Expel(now, proof.ID.String())
			p.w.trace.add(p.w.now, "expel %d by %d, %s: %v", p.w.indexOf(proof.Culprit), m.index, proof.Kind, err)
			return fx
		})
		return
	}
}

// review pays deposits, expels liars, and looks whether all is done.
func (p *people) review() {
	w := p.w
	p.payDeposits()
	p.expel()
	p.truancy()
	p.payAgain()
	if k := w.knobs; k.Storm > 0 && !p.stormed && slices.ContainsFunc(w.members, func(m *member) bool {
		v, _ := m.membership()
		return int(v.Stage) >= k.Storm
	}) {
		p.stormed = true
		w.net.partition()
	}
	if p.stopped() {
		return
	}
	if w.calm && p.missing() == "" {
		w.trace.add(w.now, "done")
		p.ended = true
		return
	}
	w.after(2_000, p.review)
}

// missing says what is not done yet.
func (p *people) missing() string {
	w := p.w
	in := p.members()
	if len(in) == 0 {
		what := "no epoch acts"
		for _, m := range w.honest() {
			v, _ := m.membership()
			what += fmt.Sprintf("; %d, %s, waits for %s", m.index, v.Role, v.Waits)
		}
		return what
	}
	acting, _ := in[0].membership()
	for _, m := range w.members {
		belongs := acting.State.MemberByPeer(string(m.cfg.Self)) >= 0
		if m.faulty {
			if belongs && w.epochs.check.convicted(m, in) {
				return fmt.Sprintf("member %d is convicted, and belongs", m.index)
			}
			continue
		}
		v, _ := m.membership()
		put := w.epochs.check.put[m.index]
		asked := m.index < w.knobs.N || slices.ContainsFunc(p.joins, func(j *joining) bool { return j.m == m })
		should := asked && !p.gone[m.index] && !p.mute[m.index] && !put
		_, refunded := w.chain.pays(refund(m))
		switch {
		case !asked:
			return fmt.Sprintf("stranger %d has not applied", m.index)
		case should != belongs:
			return fmt.Sprintf("member %d belongs: %v, should: %v", m.index, belongs, should)
		case should && (v.Role != federation.RoleMember || !v.Alive || v.Epoch != acting.Epoch):
			return fmt.Sprintf("member %d does not know that epoch %d acts", m.index, acting.Epoch)
		case put && v.Role == federation.RoleMember && v.Alive:
			return fmt.Sprintf("member %d does not know that it was expelled", m.index)
		case p.gone[m.index] && !put && !refunded:
			return fmt.Sprintf("member %d has no refund", m.index)
		case should && v.Oldest < acting.Epoch && !p.keptFor(v.Oldest) && !p.keptFor(v.Oldest-1): // it may move to its first epoch
			return fmt.Sprintf("member %d has shares of an epoch before %d", m.index, acting.Epoch)
		}
	}
	if k := w.knobs; w.check.stats.Paid < k.Lists && k.Fundings > 0 {
		return fmt.Sprintf("%d of %d lists are paid", w.check.stats.Paid, k.Lists)
	}
	for _, a := range p.addresses {
		if a.of.Number < acting.Epoch && p.unspent(a) && !w.epochs.check.stranded(a.of) {
			return fmt.Sprintf("a coin of epoch %d was left behind: %x", a.of.Number, a.script)
		}
	}
	return ""
}

// keptFor reports whether the shares of an epoch stay for a coin that too few members are left to move. The others may come back.
func (p *people) keptFor(number uint32) bool {
	for _, o := range p.w.chain.coins {
		for _, a := range p.addresses {
			if a.of.Number == number && string(a.script) == string(o.PkScript) && p.w.epochs.check.numbers[number] == a.of.Hash() {
				return p.w.epochs.check.stranded(a.of)
			}
		}
	}
	for _, m := range p.w.honest() { // of change only members know, and they have to warn their operators
		if m.core == nil {
			continue
		}
		for _, coin := range coinsLeft(m.core, number) {
			if past := p.w.epochs.past(); p.w.chain.coins[coin] != nil && int(number) < len(past) {
				return p.w.epochs.check.stranded(&past[number].State)
			}
		}
	}
	return false
}

// coinsLeft lists the coins of a past epoch of which a member warns. Those of the last epoch it need only show: they are
// not overdue before the next one begins.
func coinsLeft(core *federation.Core, number uint32) (out []wire.OutPoint) {
	waiting, _ := core.WaitingCoins()
	for _, coin := range waiting {
		if coin.Epoch == number {
			out = append(out, coin.OutPoint)
		}
	}
	if core.Status().Epoch != number+1 {
		return out
	}
	for _, k := range core.Keys() {
		for _, coin := range core.Coins() {
			if k.Label == fmt.Sprintf("epoch-%d", number) && coin.Key == k.ID {
				out = append(out, coin.OutPoint)
			}
		}
	}
	return out
}

func (p *people) overdue() {
	p.w.tellLogs()
	if why := p.missing(); why != "" {
		for _, m := range p.w.members {
			v, _ := m.membership()
			p.w.trace.add(p.w.now, "%s %d: epoch %d, acts %v, %s, waits for %q", v.Role, m.index, v.Epoch, v.Alive, v.Stage, v.Waits)
			for _, o := range v.Proposals {
				p.w.trace.add(p.w.now, "  %v by %d until %d: %v approve, %v reject", o.Proposal.Kind, p.w.indexOf(o.By), o.Proposal.Expires,
					p.w.indices(o.Approved), p.w.indices(o.Rejected))
			}
		}
		p.w.fail("E6", "%s", why)
	}
	p.ended = true
}

func (p *people) over() bool                            { return p.ended }
func (p *people) stolen([]byte)                         {}
func (p *people) keyReady(*member, federation.KeyReady) {}
