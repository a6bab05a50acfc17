package sign

import (
	"bytes"
	"crypto/sha256"
	"io"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// offer is what this member, as signer, has between itself and one coordinator of a lot: nonces for one session. They
// live in memory only, and die with the process.
type offer struct {
	nonces
	asked  [32]byte // hash of the SIGN that used them
	answer *message // to it
	made   int      // how often nonces were made
	busy   bool     // a job makes some, or signs
}

// nonces are pairs of nonces, one per item.
type nonces struct {
	secrets []secret // nil once they are used
	publics [][]byte // their public halves
}

// pairsHash names the pairs of one offer. A SIGN thereby names what it wants to be used, and nothing else can be.
func pairsHash(publics [][]byte) [32]byte { return sha256.Sum256(bytes.Join(publics, nil)) }

func wipe(secrets []secret) {
	for _, s := range secrets {
		s.Wipe()
	}
}

// announce tells the coordinators whose turn has come that this member approves. The first one gets nonces at once, the
// others when they ask: most signatures need only one coordinator. In the end all know, so that the first member that
// approved hears of all others that do.
func (m *Machine) announce(fx *effects, l *lot) {
	for !l.over && l.turn < len(l.ranks) && l.next <= m.now {
		to := l.ranks[l.turn]
		l.turn++
		if !m.trusts(l, to) || m.lags(l, to) {
			m.tell(fx, l, to) // nobody waits for it
			continue
		}
		if l.led {
			m.tell(fx, l, to)
		} else {
			l.led = true
			m.offer(fx, l, to)
		}
		l.next = m.now + m.turnTime(l)
	}
}

// announceAt is when announce has something to do.
func (l *lot) announceAt() protocols.Time {
	if l.turn == len(l.ranks) {
		return protocols.Never
	}
	return l.next
}

// tell says to a coordinator how far this member is with it: that it approves, with its unused nonces, or its answer.
func (m *Machine) tell(fx *effects, l *lot, to int) {
	ready := &message{kind: kindReady, lot: l.name, digest: l.digest}
	switch o := l.offers[to]; {
	case o == nil:
		m.send(fx, l, to, ready)
	case o.busy: // the result tells it
	case o.answer != nil:
		m.send(fx, l, to, o.answer)
	default:
		if o.secrets != nil {
			ready.list = o.publics
		}
		m.send(fx, l, to, ready)
	}
}

// offer gives a coordinator fresh nonces, or again those that it has not used.
func (m *Machine) offer(fx *effects, l *lot, to int) {
	o := l.offers[to]
	if o == nil {
		o = new(offer)
		l.offers[to] = o
	}
	switch {
	case o.busy:
		return
	case o.secrets != nil || !l.key.usable(l.key.self):
		m.tell(fx, l, to)
		return
	case o.made == l.maxSessions():
		return // it has had all that it can need
	}
	random := make([]byte, seedSize*l.size())
	if _, err := io.ReadFull(m.cfg.Rand, random); err != nil {
		return // other members can sign
	}
	o.made++
	o.busy = true
	targets := l.targets[l.name.first:l.end]
	work(m, fx, l, l.size(), func() (out nonces) {
		defer clear(random)
		source := bytes.NewReader(random)
		for _, t := range targets {
			s, public, err := t.nonce(source)
			if err != nil {
				wipe(out.secrets)
				return nonces{}
			}
			out.secrets, out.publics = append(out.secrets, s), append(out.publics, public)
		}
		return out
	}, func(fx *effects, out nonces) {
		o.busy, o.answer = false, nil
		o.nonces = out
		m.tell(fx, l, to)
	})
}

// maxSessions bounds the sessions of one coordinator: those that ROAST needs, and what restarts can spoil.
func (l *lot) maxSessions() int {
	n := l.key.N()
	return n - l.key.T() + 1 + maxStrikes*n
}

// onSign signs once with the nonces that the SIGN names. If there are none, because this process is younger than they
// are or because they were used, the coordinator gets others: that is nobody's fault.
func (m *Machine) onSign(fx *effects, l *lot, from int, msg *message) {
	asked := msg.hash()
	o := l.offers[from]
	switch {
	case o != nil && o.asked == asked:
		m.tell(fx, l, from)
		return
	case o == nil || o.secrets == nil || pairsHash(o.publics) != msg.ref:
		m.offer(fx, l, from)
		return
	}
	if !slices.Contains(msg.signers, l.key.self) || len(msg.signers) != l.key.T() || msg.signers[len(msg.signers)-1] >= l.key.N() || len(msg.list) != l.size() {
		m.fault(fx, l, from, FaultBadSession, "signers or number of items", nil)
		return
	}
	secrets := o.secrets
	o.secrets, o.asked, o.busy = nil, asked, true
	scheme, targets := l.key.scheme, l.targets[l.name.first:l.end]
	type signed struct {
		invalid bool     // nonces of other signers
		psigs   [][]byte // nil: trouble of this member's own
	}
	work(m, fx, l, 2*l.size(), func() signed {
		defer wipe(secrets)
		sessions, err := scheme.open(msg.signers, targets, msg.list)
		if err != nil {
			return signed{invalid: true}
		}
		psigs := make([][]byte, len(sessions))
		for i, s := range sessions {
			if psigs[i], err = s.sign(secrets[i]); err != nil {
				return signed{}
			}
		}
		return signed{psigs: psigs}
	}, func(fx *effects, r signed) {
		o.busy = false
		if r.invalid {
			m.fault(fx, l, from, FaultBadSession, "invalid nonces of other signers", nil)
		}
		if r.psigs == nil {
			return
		}
		o.answer = &message{kind: kindPSig, lot: l.name, ref: asked, list: r.psigs}
		if from != l.key.self { // nobody proves anything against itself
			// Without a signature the partial signatures are as good.
			o.answer.vouch, _ = m.cfg.Sign(vouchFor(m.cfg.Self, l.digest, asked, r.psigs))
		}
		m.tell(fx, l, from)
	})
}
