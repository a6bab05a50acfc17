package federation

import (
	"errors"

	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// The log of an epoch begins with what the last one owed and had paid (treasury.State.Handover). The
// descriptor names it by its hash, so the transition and t signatures vouch for it. Members that saw the
// transition decided have it; new members, and those that were away, get it from them before they vote.

// errNoHandover says why a member that joined does not vote yet.
var errNoHandover = errors.New("it is still fetching the last epoch's debts and payments from the others")

// start gives the log its first State. While what it takes over is not here, that is asked for.
func (l *log) start(out *Effects) (err error) {
	id := [32]byte{}
	if l.era.state != nil {
		id = l.era.state.Handover
	}
	p := l.core.payloads[id]
	if id == ([32]byte{}) || p == nil {
		l.state, err = treasury.New(l.rules(), l.name)
		if id != ([32]byte{}) {
			l.broken = errNoHandover
			l.want(fetchHandover, id, 0)
		}
		return err
	}
	if !p.kept {
		l.core.keepPayload(out, id)
	}
	l.state, err = treasury.Succeed(l.rules(), l.name, p.raw)
	return err
}

// ask has a member that can be reached, or has opened the epoch only now, be asked next.
func (l *log) ask(member protocols.NodeID) {
	if f := l.fetching[item{fetchHandover, l.era.state.Handover}]; f != nil {
		f.turn, f.again = l.era.scope.Index(member)+l.era.n()-1, 0
	}
}

// maxFirst is the number of messages of a member that are kept for a log that has to wait. The first ones hold that
// member's position and are not repeated; all later ones can be requested.
const maxFirst = 4

func (l *log) step(now protocols.Time, out *Effects, from protocols.NodeID, body []byte) {
	if l.broken != errNoHandover {
		l.follow(now, out, l.machine.Step(now, from, body))
	} else if len(l.early[from]) < maxFirst {
		if l.early == nil {
			l.early = make(map[protocols.NodeID][][]byte)
		}
		l.early[from] = append(l.early[from], body)
	}
}

// inherit starts a log that had to wait.
func (c *Core) inherit(now protocols.Time, out *Effects, e *era) error {
	if e.log.broken != errNoHandover || c.payloads[e.state.Handover] == nil {
		return nil
	}
	early := e.log.early
	e.log = nil
	if err := c.openLog(now, out, e, nil); err != nil {
		return err
	}
	for _, id := range e.members {
		if p := c.peers[id]; p != nil && p.connected {
			e.log.greet(now, out, id)
		}
		for _, body := range early[id] {
			e.log.step(now, out, id, body)
		}
	}
	return nil
}

// keepHandover keeps what the next epoch takes over, which the entry that decided the transition named:
// it follows from the State before that entry.
func (l *log) keepHandover(out *Effects, before *treasury.State) {
	if l.core.bonded == nil || l.core.bonded.machine == nil || l.era != l.core.acting {
		return
	}
	next := l.core.bonded.machine.Next()
	if next == nil || next.Next.Handover == ([32]byte{}) || l.core.payloads[next.Next.Handover] != nil {
		return
	}
	raw := before.Handover()
	if id := treasury.HandoverID(raw); id == next.Next.Handover {
		l.core.payloads[id] = &payload{kind: fetchHandover, raw: raw}
		l.core.keepPayload(out, id)
	}
}

// watchOutputs has the ledger follow what the machine of membership watches, and what payments of
// the last epoch spend: a new member has no key to which these coins belong.
func (b *bonded) watchOutputs() {
	b.ledger.Unwatch()
	b.ledger.Watch(b.watched...)
	for l := range b.logs() {
		for _, a := range l.state.Live() {
			if l.inherited(a) {
				b.ledger.Watch(a.Inputs...)
			}
		}
	}
}
