package sign

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// finished is a lot whose signatures are known. It is kept for a while: members that were away get it from here. What an earlier
// process finished the caller knows, see Wanted.
type finished struct {
	lot    lotName
	digest [32]byte
	sigs   [][]byte
	served map[int]int // DONE sent in answer, by member
}

const (
	// maxHistory is how many finished lots are kept, the newest ones.
	maxHistory = 1024
	// maxServed is how often a member gets one of them for asking, until it was away again.
	maxServed = 4
	// maxResync is how many of the newest a returning member gets without asking: as many as the largest request has.
	maxResync = maxItems / maxLot
)

func (m *Machine) remember(f *finished) {
	m.finished[f.lot] = f
	m.oldest = append(m.oldest, f)
	if len(m.oldest) > maxHistory {
		delete(m.finished, m.oldest[0].lot)
		m.oldest = slices.Delete(m.oldest, 0, 1)
	}
}

// finish takes the verified signatures of a lot and sends them to those that wait for them. Not only the coordinator
// does: it may lie and have left some out.
func (m *Machine) finish(fx *effects, l *lot, sigs [][]byte) {
	m.forget(l)
	l.signed(l, sigs)
	m.remember(&finished{l.name, l.digest, sigs, make(map[int]int)})
	for place, i := range l.key.members {
		if i != m.self && l.seats[place].approves {
			m.sendDone(fx, i, l.name, sigs)
		}
	}
	if l.left == 0 {
		delete(m.requests, l.id)
		fx.Out = append(fx.Out, Signed{l.id, l.sigs})
	}
}

func (m *Machine) sendDone(fx *effects, to int, lot lotName, sigs [][]byte) {
	done := message{kind: kindDone, lot: lot, list: sigs}
	fx.Send = append(fx.Send, protocols.Envelope{To: m.peers[to].id, Protocol: protocols.Sign, Body: done.encode()})
}

// serve sends a finished lot to a member that still works on it.
func (m *Machine) serve(fx *effects, to int, f *finished) {
	if to != m.self && f.served[to] < maxServed {
		f.served[to]++
		m.sendDone(fx, to, f.lot, f.sigs)
	}
}

// Show answers Wanted with the signatures of all items, which the caller kept.
func (m *Machine) Show(now protocols.Time, w Wanted, signatures [][]byte) protocols.Effects[Event] {
	return m.input(now, func(fx *effects) {
		if len(signatures) > w.first {
			m.sendDone(fx, m.index[w.Peer], lotName{w.Request, w.first}, signatures[w.first:min(w.first+maxLot, len(signatures))])
		}
	})
}

// onDone takes finished signatures. They count only if they verify under the keys and messages that this member
// computed itself.
func (m *Machine) onDone(fx *effects, l *lot, from int, msg *message) {
	if l.checked[from] {
		return // one try per member
	}
	if len(msg.list) != l.size() {
		m.fault(fx, l, from, FaultBadSignature, "wrong number of signatures", nil)
		return
	}
	l.checked[from] = true
	key, targets := l.key, l.targets[l.name.first:l.end]
	work(m, fx, l, l.size(), func() bool { return key.verify(targets, msg.list) }, func(fx *effects, valid bool) {
		if valid {
			m.finish(fx, l, msg.list)
		} else {
			m.fault(fx, l, from, FaultBadSignature, "signatures do not verify", nil)
		}
	})
}
