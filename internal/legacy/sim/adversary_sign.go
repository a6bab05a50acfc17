package sim

import (
	"bytes"
	"crypto/sha256"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/wiretap"
)

// What faulty members do when something is signed.

// Kinds of and offsets in messages of protocols/frost/sign, from its document.
const (
	signReady, signNeed, signSign = 1, 2, 3
	signPSig, signDone            = 4, 5

	signHeader = 1 + 32 + 4           // kind, request, first item
	signNonces = signHeader + 32      // list of READY, after the digest
	signPsigs  = signHeader + 32 + 64 // list of PSIG, after ref and vouch
	signList   = 1 + 2                // number and size of the elements of a list
)

// badpsig answers with partial signatures that are wrong, and vouches for half of them.
type badpsig struct {
	honest
	digests map[string][]byte // by lot: of what is signed
}

func (b badpsig) out(p *puppet, l letter) []letter {
	if signKind(l) == signReady {
		b.digests[string(l.body[:signHeader][1:])] = l.body[signHeader:][:32]
	}
	if signKind(l) != signPSig {
		return []letter{l}
	}
	lie := p.m.w.rng.IntN(3)
	if lie == 0 {
		return []letter{l}
	}
	l.body = bytes.Clone(l.body)
	ref, vouch, psigs := l.body[signHeader:][:32], l.body[signHeader+32:signPsigs], l.body[signPsigs+signList:]
	psigs[15] ^= 1
	if lie == 2 {
		const tag = "frostfed/v1/sign/psig"
		self := p.m.cfg.Self
		hash := memberkey.Hash(tag, []byte{byte(len(self))}, []byte(self), b.digests[string(l.body[:signHeader][1:])], ref, psigs)
		sig, err := p.m.hostOf(l.era).Sign(append([]byte(tag), hash[:]...), [32]byte{})
		if err != nil {
			panic(err) // the key is a member's
		}
		copy(vouch, sig[:])
	}
	return []letter{l}
}

// coordinator lies about the session to its signers: other nonces, other signers, the same nonces again for another session,
// and sessions that it never finishes.
type coordinator struct {
	nonces map[int][]byte // by member: the last pair that it sent
	greedy [][32]byte     // requests for which it wants a second answer, and so takes no first one
}

func (c *coordinator) in(_ *puppet, l letter) *letter {
	if id, ok := requestOf(l); ok && signKind(l) == signPSig && slices.Contains(c.greedy, id) {
		return nil
	}
	if signKind(l) == signReady {
		if nonces, ok := wiretap.Elements(l.body, signNonces); ok && len(nonces) > 0 {
			c.nonces[l.from] = bytes.Clone(nonces[0])
		}
	}
	return &l
}

// exchange puts nonces of others, as they were sent before, in the place of those that a signer is to see, but not its own. A
// Bitcoin key has the sum of all there.
func (c *coordinator) exchange(gathered []byte, to int) {
	own := c.nonces[to]
	for _, from := range slices.Sorted(maps.Keys(c.nonces)) {
		other := c.nonces[from]
		if from == to || len(other) != len(own) {
			continue
		}
		for at := 0; at+len(other) <= len(gathered); at += len(other) {
			if !bytes.Equal(gathered[at:at+len(other)], own) {
				copy(gathered[at:], other)
			}
		}
		return
	}
}

func (c *coordinator) out(p *puppet, l letter) []letter {
	if signKind(l) == signDone && p.m.w.rng.IntN(2) == 0 {
		return nil
	}
	if signKind(l) != signSign {
		return []letter{l}
	}
	w := p.m.w
	u := int(l.body[signHeader+32])
	places := signHeader + 32 + 1
	list := places + u + signList
	lie := l
	lie.body = bytes.Clone(l.body)
	switch w.rng.IntN(6) {
	case 0: // other nonces
		c.exchange(lie.body[list:], l.to)
	case 1: // another signer in place of one
		lie.body[places+w.rng.IntN(u)] = byte(w.rng.IntN(l.era.n()))
	case 2: // nonces that the signer did not make
		lie.body[signHeader] ^= 1
	case 3: // the same nonces in another session, after the answer to this one
		c.exchange(lie.body[list:], l.to)
		lie.delay = 1 + w.rng.Int64N(1_000)
		c.greedy = append(c.greedy, [32]byte(l.body[1:]))
		return []letter{l, lie}
	case 4: // the same session, said twice and differently
		lie.body[len(lie.body)-1] ^= 1
		return []letter{l, lie}
	case 5: // to somebody that is not among its signers
		lie.to = w.rng.IntN(len(w.ids))
		return []letter{l, lie}
	}
	return []letter{lie}
}

// drainer has others make nonces without end, and uses them up.
type drainer struct{ honest }

func (drainer) in(p *puppet, l letter) *letter {
	w := p.m.w
	if signKind(l) != signReady || len(l.body) < signNonces+signList {
		return &l
	}
	lot, list := l.body[1:signHeader], l.body[signNonces:]
	ref := sha256.Sum256(list[signList:])
	sign := slices.Concat([]byte{signSign}, lot, ref[:], []byte{byte(l.era.t)})
	for i := range l.era.t {
		sign = append(sign, byte(i))
	}
	sign = append(sign, list...) // points, if not the right ones
	p.say(letter{from: p.m.index, to: l.from, protocol: protocols.Sign, era: l.era, body: sign, delay: 1 + w.rng.Int64N(500)})
	need := slices.Concat([]byte{signNeed}, lot)
	p.say(letter{from: p.m.index, to: l.from, protocol: protocols.Sign, era: l.era, body: need, delay: 600 + w.rng.Int64N(4_000)})
	return &l
}

// lastmover waits for what the others do. It gives what only it can give last,
// and to one half later still; it lies to coordinators, and is honest to the rest.
type lastmover struct {
	plan *plan
	held map[[32]byte][]letter // its signatures in key generations, by session
	seen map[[32]byte]int      // how many others have sent theirs
}

func newLastmover(aim *plan) *lastmover {
	return &lastmover{plan: aim, held: make(map[[32]byte][]letter), seen: make(map[[32]byte]int)}
}

func (a *lastmover) in(p *puppet, l letter) *letter {
	if id, ok := sessionOf(l); ok {
		if a.seen[id]++; a.seen[id] == l.era.n()-1 {
			for _, held := range a.held[id] {
				p.say(held)
			}
		}
	}
	return &l
}

func (a *lastmover) out(p *puppet, l letter) []letter {
	w := p.m.w
	if id, ok := sessionOf(l); ok {
		if !a.plan.other(l.to) { // to leave them out would be silence, as broadcast needs them
			l.delay = 2_000 + w.rng.Int64N(10_000)
		}
		if a.seen[id] < l.era.n()-1 && len(a.held[id]) < 64 {
			a.held[id] = append(a.held[id], l)
			return nil
		}
	}
	switch signKind(l) {
	case signPSig:
		if a.plan.other(l.to) {
			l.body = bytes.Clone(l.body)
			l.body[signPsigs+signList] ^= 0x80
		} else {
			l.delay = 2_000 + w.rng.Int64N(10_000)
		}
	case signDone:
		if a.plan.other(l.to) {
			return nil
		}
	}
	if m, ok := parseEcho(l); ok && m.kind == echoReady && !a.plan.other(l.to) {
		return nil
	}
	return []letter{l}
}
