package sim

import (
	"slices"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// changers are the kinds of faulty members that lie about who belongs to the federation.
var changers = []string{
	"naysayer",  // is against everything
	"masker",    // announces a host key that did not sign
	"accuser",   // wants to have an honest member expelled
	"slanderer", // says that an honest member stopped a key generation, or made a key alone
	"laggard",   // signs blocks later
}

// Kinds of words, and where they have what, from the documents of internal/legacy/membership.
const (
	wordHost, wordProposal, wordVote, wordReport = 1, 2, 3, 4

	reportCeremony = 1 + 32
)

// slander changes what a member says in the log about the membership.
type slander struct {
	honest
	plan    *plan
	kind    string
	counter uint64
	command []byte // that goes out in place of the one with that counter
	accused []*roster
}

func (s *slander) out(p *puppet, l letter) []letter {
	founds := slices.Contains(founders, s.kind)
	if treasuryKind(l) != treasuryCommand || l.era.acts == founds || l.era.index(s.plan.victim) < 0 || s.kind == "twofaced" && !s.plan.other(l.to) {
		return []letter{l}
	}
	c, err := treasury.DecodeCommand(l.body[1:])
	if err != nil {
		panic(err) // its own core made it
	}
	if c.Counter != s.counter {
		for i, op := range c.Ops {
			if say, ok := op.(treasury.Say); ok {
				c.Ops[i] = treasury.Say{Text: s.word(p.m.w, say.Text)}
			}
		}
		if s.kind == "accuser" && !slices.Contains(s.accused, l.era) {
			s.accused = append(s.accused, l.era)
			c.Ops = append(c.Ops, treasury.Say{Text: s.accuse(p.m.w, epoch.Silence)}, treasury.Say{Text: s.accuse(p.m.w, epoch.Equivocation)})
		}
		s.counter, s.command = c.Counter, p.command(l.era, c)
	}
	l.body = s.command
	return []letter{l}
}

// word is what the member says in place of a word.
func (s *slander) word(w *world, text string) string {
	lie := []byte(text)
	switch {
	case lie[0] == wordFound:
		s.fraud(w, lie)
	case s.kind == "naysayer" && lie[0] == wordVote:
		lie[len(lie)-1] = 0
	case s.kind == "masker" && lie[0] == wordHost:
		lie[len(lie)-1] ^= 1
	case s.kind == "slanderer" && lie[0] == wordReport:
		victim := w.members[s.plan.victim].card
		lie = lie[:reportCeremony:reportCeremony]
		if w.rng.IntN(2) == 0 {
			lie = append(lie, 0, 1)
			lie = append(lie, victim.Bond[:]...)
		} else {
			lie = append(append(lie, 1), victim.Host[:]...)
			lie = append(lie, 0)
		}
	}
	return string(lie)
}

// accuse proposes to expel an honest member: as silent, which it is not, or with evidence that
// there is not.
func (s *slander) accuse(w *world, class epoch.Class) string {
	b := cryptobyte.NewBuilder([]byte{wordProposal, byte(membership.Remove)})
	b.AddUint32(uint32(w.chain.height() + int(bonds().Window)/2))
	b.AddBytes(w.members[s.plan.victim].card.Bond[:])
	b.AddUint8(uint8(class))
	evidence := make([]byte, 32)
	if class != epoch.Silence {
		evidence[0] = 1
	}
	b.AddBytes(evidence)
	return string(b.BytesOrPanic())
}

// command signs a command in the name of the member, as the message that carries it.
func (p *puppet) command(era *roster, c *treasury.Command) []byte {
	digest := c.Digest(era.log)
	sig, err := p.m.hostOf(era).Sign(digest[:], [32]byte{byte(p.m.index)})
	if err != nil {
		panic(err)
	}
	c.Sig = sig
	return append([]byte{treasuryCommand}, c.Encode()...)
}

// laggard takes some blocks for whatever it signs, so that a transition may be signed
// when the others no longer wait for it.
type laggard struct{ honest }

func (laggard) out(p *puppet, l letter) []letter {
	if signKind(l) != 0 {
		l.delay = p.m.w.rng.Int64N(4 * p.m.w.knobs.BlockTime)
	}
	return []letter{l}
}
