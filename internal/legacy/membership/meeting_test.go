//go:build legacy

package membership

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/alloc"
	"github.com/frostfed/frostfed/test/wireform"
)

// party is a meeting and its founders, all of whom know the code.
type party struct {
	t        testing.TB
	rand     *rand.Rand
	now      protocols.Time
	secret   Secret
	meeting  *Meeting
	founders []*Founder
	cards    []*Card
}

// founderCards are made once: signatures take long.
var founderCards []*Card

func newParty(t testing.TB, plan Plan, seed uint64) *party {
	p := &party{t: t, rand: rand.New(rand.NewPCG(seed, 0)), secret: Secret{key: [32]byte{1}}}
	for i := len(founderCards); i < plan.Founders; i++ {
		founderCards = append(founderCards, card(t, byte(i+1), fmt.Sprintf("founder%d", i)))
	}
	p.cards = slices.Clone(founderCards[:plan.Founders])
	for i := range p.cards {
		p.founders = append(p.founders, p.founder(i))
	}
	var err error
	if p.meeting, err = NewMeeting(p.cards[0].NodeID(), p.cards[0].NodeID(), plan, p.secret); err != nil {
		t.Fatal(err)
	}
	return p
}

// founder is a new process of founder i.
func (p *party) founder(i int) *Founder {
	return NewFounder(p.cards[i].NodeID(), p.cards[0].NodeID(), p.secret, func() (out [32]byte) {
		for i := range out {
			out[i] = byte(p.rand.Uint32())
		}
		return out
	})
}

// ask has a founder ask once, and do what its driver does. It is told to agree with any check.
func (p *party) ask(i int) error {
	f := p.founders[i]
	p.now += 100
	err := f.Take(p.meeting.Answer(p.now, f.self, f.Question()))
	if err != nil {
		return err
	}
	switch charter, _ := f.Charter(); {
	case f.Step() == Looking:
		f.Enter(p.cards[i])
	case charter == nil:
	case f.Step() == Opened:
		f.Agree()
	case f.Step() == Agreed && f.Stage() >= Agreed:
		f.Adopt()
	}
	return nil
}

// until lets founders ask in any order, with messages that are lost, until all have done a step.
func (p *party) until(step Step) {
	p.t.Helper()
	for range 200 * len(p.founders) {
		i := p.rand.IntN(len(p.founders))
		if p.rand.IntN(4) == 0 { // the question arrives, the answer does not
			p.now += 100
			p.meeting.Answer(p.now, p.founders[i].self, p.founders[i].Question())
			continue
		}
		if err := p.ask(i); err != nil {
			p.t.Fatalf("founder %d: %v", i, err)
		}
		if !slices.ContainsFunc(p.founders, func(f *Founder) bool { return f.Step() < step }) {
			return
		}
	}
	p.t.Fatalf("not all founders did step %d", step)
}

// same checks that all founders see one charter and one check.
func (p *party) same() (check string) {
	p.t.Helper()
	first, check := p.founders[0].Charter()
	for i, f := range p.founders {
		charter, other := f.Charter()
		if charter == nil || charter.ID() != first.ID() || other != check || len(check) != len("1234 5678") {
			p.t.Fatalf("founder %d sees %v, %q; the first %q", i, charter, other, check)
		}
	}
	return check
}

func plain(n int) Plan { return Plan{Name: "pool", Network: "regtest", Founders: n} }

func TestMeeting(t *testing.T) {
	terms := testTerms()
	for name, plan := range map[string]Plan{
		"alone": plain(1), "five": plain(5), "most": plain(MaxFounders),
		"threshold": {Name: "pool", Network: "signet", Founders: 3, Threshold: 3},
		"bonds":     {Name: "pool", Network: "regtest", Founders: 5, Terms: &terms},
	} {
		t.Run(name, func(t *testing.T) {
			p := newParty(t, plan, 1)
			p.until(Adopted)
			p.same()
			charter, _ := p.founders[0].Charter()
			want, err := newCharter(plan.Name, plan.Network, charter.Threshold, p.cards, plan.Terms, Cut{})
			if err != nil || charter.ID() != want.ID() || plan.Threshold != 0 && charter.Threshold != plan.Threshold {
				t.Errorf("%+v, %v", charter, err)
			}
			for i := range p.founders { // the last word
				if err := p.ask(i); err != nil {
					t.Error(err)
				}
			}
			if p.ask(0) != nil || p.founders[0].Stage() != Adopted {
				t.Error("the one that started does not learn that all have the charter")
			}
		})
	}
}

// A founder that starts again at any moment is back, and the old check no longer counts.
func TestFounderStartsAgain(t *testing.T) {
	for _, at := range []Step{Entered, Opened, Agreed} {
		for seed := range uint64(3) {
			p := newParty(t, plain(4), seed)
			if at == Agreed { // but not all have
				p.until(Opened)
				for p.founders[2].Step() < Agreed {
					if err := p.ask(int(p.rand.Uint32() % 4)); err != nil {
						t.Fatal(err)
					}
				}
			} else {
				p.until(at)
			}
			if p.meeting.stage() >= Agreed {
				continue
			}
			_, old := p.founders[2].Charter()
			p.founders[2] = p.founder(2)
			p.until(Adopted)
			if check := p.same(); check == old {
				t.Errorf("step %d, seed %d: the check is still %s", at, seed, check)
			}
		}
	}
}

func TestFounderIsRefused(t *testing.T) {
	refused := func(t *testing.T, err, want error) {
		t.Helper()
		if !errors.Is(err, want) || !errors.Is(err, ErrMeeting) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	// stranger is one more that knows the code.
	stranger := func(p *party, c *Card) int {
		p.cards, p.founders = append(p.cards, c), append(p.founders, nil)
		last := len(p.cards) - 1
		p.founders[last] = p.founder(last)
		if err := p.ask(last); err != nil {
			p.t.Fatal(err)
		}
		return last
	}
	t.Run("full", func(t *testing.T) {
		p := newParty(t, plain(2), 1)
		p.until(Opened)
		refused(t, p.ask(stranger(p, card(t, 9, "eve"))), ErrFull)
	})
	t.Run("name", func(t *testing.T) {
		p := newParty(t, plain(3), 1)
		for range 2 {
			if err := p.ask(1); err != nil {
				t.Fatal(err)
			}
		}
		refused(t, p.ask(stranger(p, card(t, 9, "founder1"))), ErrTaken)
	})
	t.Run("another's card", func(t *testing.T) {
		p := newParty(t, plain(2), 1)
		if err := p.ask(1); err != nil {
			t.Fatal(err)
		}
		p.founders[1].Enter(p.cards[0])
		refused(t, p.ask(1), ErrRefused)
	})
	t.Run("another number", func(t *testing.T) {
		p := newParty(t, plain(2), 1)
		p.until(Opened)
		p.founders[1].number[0]++
		refused(t, p.ask(1), ErrRefused)
	})
	t.Run("no", func(t *testing.T) {
		p := newParty(t, plain(3), 1)
		p.until(Opened)
		p.founders[1].Decline()
		refused(t, p.ask(1), ErrDeclined)
		refused(t, p.ask(0), ErrDeclined)
		refused(t, p.ask(2), ErrDeclined)
	})
	t.Run("the one that started stops", func(t *testing.T) {
		p := newParty(t, plain(3), 1)
		p.until(Opened)
		if !p.founders[0].Leave() {
			t.Fatal("nobody needs to know")
		}
		refused(t, p.ask(0), ErrStopped)
		refused(t, p.ask(2), ErrStopped)
	})
	t.Run("too late", func(t *testing.T) {
		p := newParty(t, plain(3), 1)
		p.until(Adopted)
		p.founders[1] = p.founder(1)
		if err := p.ask(1); err != nil {
			t.Fatal(err)
		}
		refused(t, p.ask(1), ErrFounded)
		if p.meeting.stage() < Agreed {
			t.Error("the others are no longer founded")
		}
	})
	t.Run("restarts without end", func(t *testing.T) {
		p := newParty(t, plain(3), 1)
		var err error
		for range maxRounds {
			p.until(Opened)
			p.founders[1] = p.founder(1)
			for err == nil && p.meeting.charter != nil {
				err = p.ask(1)
			}
		}
		refused(t, err, ErrUnsteady)
		refused(t, p.ask(2), ErrUnsteady)
	})
}

// Founders that are gone before there is a list leave their place to others.
func TestFounderGone(t *testing.T) {
	for name, leave := range map[string]func(p *party){
		"says so": func(p *party) {
			p.founders[1].Leave()
			p.meeting.Answer(p.now, p.founders[1].self, p.founders[1].Question())
		},
		"is silent": func(p *party) { p.now += founderSilence + 1 },
	} {
		t.Run(name, func(t *testing.T) {
			p := newParty(t, plain(3), 1)
			for range 2 {
				if err := p.ask(1); err != nil {
					t.Fatal(err)
				}
			}
			leave(p)
			p.cards[1] = card(t, 9, "founder1") // the same name, in another data folder
			p.founders[1] = p.founder(1)
			p.until(Adopted)
			p.same()
		})
	}
}

func TestPlanIsChecked(t *testing.T) {
	for name, plan := range map[string]Plan{
		"nobody": plain(0), "too many": plain(MaxFounders + 1), "no name": {Network: "regtest", Founders: 2},
		"network": {Name: "pool", Network: "moonnet", Founders: 2}, "threshold": {Name: "pool", Network: "regtest", Founders: 2, Threshold: 3},
		"terms": {Name: "pool", Network: "regtest", Founders: 2, Terms: &Terms{}},
	} {
		if _, err := NewMeeting("x", "y", plan, Secret{}); !errors.Is(err, ErrCharter) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Without the code nobody learns anything, not even with what others sent.
func TestCodeIsNeeded(t *testing.T) {
	p := newParty(t, plain(2), 1)
	honest := p.founders[1]
	eve := NewFounder(card(t, 9, "eve").NodeID(), honest.host, Secret{key: [32]byte{2}}, nil)
	if p.meeting.Answer(0, eve.self, eve.Question()) != nil {
		t.Error("answers a wrong code")
	}
	if p.meeting.Answer(0, eve.self, honest.Question()) != nil {
		t.Error("takes a question from somebody else")
	}
	answer := p.meeting.Answer(0, honest.self, honest.Question())
	if err := p.founders[0].Take(answer); !errors.Is(err, ErrAnswer) {
		t.Errorf("takes the answer to somebody else: %v", err)
	}
	if err := honest.Take(honest.Question()); !errors.Is(err, ErrAnswer) {
		t.Errorf("takes its own question for an answer: %v", err)
	}
	if err := honest.Take(answer); err != nil {
		t.Error(err)
	}
}

// An attacker that knows the code sits between two founders, and puts its own card in place of the other's. It learns
// their numbers only after it has fixed what each of them sees, so the checks differ.
func TestManInTheMiddle(t *testing.T) {
	alice, bob := newParty(t, plain(2), 1), newParty(t, plain(2), 2)
	mallory := card(t, 9, "founder1")
	alice.cards[1], alice.founders[1] = mallory, NewFounder(mallory.NodeID(), alice.cards[0].NodeID(), alice.secret, alice.founders[1].random)
	alice.until(Opened)
	bob.until(Opened)
	alice.until(Adopted)
	bob.until(Adopted)
	if a, b := alice.same(), bob.same(); a == b {
		t.Errorf("both see %s", a)
	}
}

// A founder never opens its number for a second list: that would be as many chances as the attacker wants.
func TestNumberIsOpenedOnce(t *testing.T) {
	p := newParty(t, plain(2), 1)
	p.until(Opened)
	f := p.founders[1]
	seen := map[[32]byte]bool{f.number: true}
	for round := 2; ; round++ {
		other := newParty(t, plain(2), uint64(round)) // a meeting that begins again, with another commitment of the first
		p.meeting, p.founders[0] = other.meeting, other.founders[0]
		err := error(nil)
		for err == nil && f.Rounds() < round {
			err = p.ask(1)
		}
		if err != nil {
			if !errors.Is(err, ErrUnsteady) || round != maxRounds+1 {
				t.Errorf("round %d: %v", round, err)
			}
			return
		}
		if seen[f.number] || f.Step() != Entered || bytes.Contains(f.Question(), f.number[:]) {
			t.Fatal("the number was used before, or is open already")
		}
		seen[f.number] = true
		p.until(Opened)
	}
}

func TestFounderIsDeceived(t *testing.T) {
	for name, lie := range map[string]func(a *answer){
		"another name":          func(a *answer) { a.about.Name = "other" },
		"more founders":         func(a *answer) { a.about.Founders++ },
		"cut list":              func(a *answer) { a.list = a.list[:min(len(a.list), 40)] },
		"changed commitment":    func(a *answer) { change(a.list, 1) },
		"changed charter":       func(a *answer) { change(a.list, 65) },
		"numbers are missing":   func(a *answer) { a.numbers = a.numbers[:min(len(a.numbers), 1)] },
		"another's number":      func(a *answer) { changeNumber(a.numbers) },
		"numbers before a list": func(a *answer) { a.stage, a.list, a.numbers = Opened, nil, nil },
	} {
		t.Run(name, func(t *testing.T) {
			p := newParty(t, plain(2), 1)
			f := p.founders[1]
			for range 50 {
				if err := p.ask(0); err != nil {
					t.Fatal(err)
				}
				var a answer
				if !p.secret.open(fromMeeting, f.host, f.self, p.meeting.Answer(0, f.self, f.Question()), a.form) {
					t.Fatal("no answer")
				}
				if f.Step() != Looking {
					lie(&a)
				}
				if err := f.Take(p.secret.seal(fromMeeting, f.host, f.self, a.form)); err != nil {
					if !errors.Is(err, ErrDeceived) {
						t.Errorf("%v", err)
					}
					return
				}
				if f.Step() == Looking {
					f.Enter(p.cards[1])
				}
			}
			if charter, _ := f.Charter(); charter != nil {
				t.Error("believes it")
			}
		})
	}
}

// change changes the byte that is so far from the end.
func change(b []byte, back int) {
	if len(b) >= back {
		b[len(b)-back]++
	}
}

func changeNumber(numbers [][32]byte) {
	for i := range numbers {
		numbers[i][0]++
	}
}

func TestWireForm(t *testing.T) {
	t.Run("found", func(t *testing.T) {
		p := newParty(t, plain(2), 1)
		var said [][]byte
		for _, q := range []question{{step: Looking}, {step: Entered, commitment: [32]byte{1}, card: p.cards[0].encode()}, {step: Opened, list: [32]byte{2}, number: [32]byte{3}}} {
			said = append(said, p.secret.seal(fromFounder, p.founders[1].self, p.founders[0].self, q.form))
		}
		for _, a := range []answer{{about: About{"pool", "regtest", 2, true}, refusal: refuse(ErrTaken, "bob")},
			{about: About{"pool", "regtest", 2, false}, stage: Opened, did: 2, list: []byte{4}, numbers: [][32]byte{{5}, {6}}}} {
			said = append(said, p.secret.seal(fromMeeting, p.founders[0].self, p.founders[1].self, a.form))
		}
		wireform.Hold(t, said, "found/1")
	})
}

// verbatim is the form of a message whose bytes are given.
func verbatim(raw *[]byte) func(*codec.Codec) { return func(c *codec.Codec) { c.Rest(raw) } }

// FuzzMeeting: what founders and meetings that know the code send has one encoding, and harms nobody.
func FuzzMeeting(f *testing.F) {
	p := newParty(f, plain(2), 1)
	p.until(Opened)
	for i, founder := range p.founders {
		var asked, said []byte
		p.secret.open(fromFounder, founder.self, founder.host, founder.Question(), verbatim(&asked))
		p.secret.open(fromMeeting, founder.host, founder.self, p.meeting.Answer(p.now, founder.self, founder.Question()), verbatim(&said))
		f.Add(asked)
		f.Add(said)
		f.Add(asked[:1])
		f.Add(codec.Write((&question{step: Entered, card: p.cards[i].encode()}).form))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		var q question
		var a answer
		var isQuestion, isAnswer bool
		alloc.Limit(t, len(raw), 64, 0, func() {
			isQuestion = codec.Read(raw, q.form)
			isAnswer = codec.Read(raw, a.form)
		})
		if isQuestion && !bytes.Equal(codec.Write(q.form), raw) || isAnswer && !bytes.Equal(codec.Write(a.form), raw) {
			t.Errorf("read %x, wrote %x or %x", raw, codec.Write(q.form), codec.Write(a.form))
		}
		if !isQuestion && !isAnswer {
			return
		}
		meeting, founder := *p.meeting, *p.founders[1] // as they were
		meeting.seats = protocols.Map(meeting.seats, func(s *seat) *seat { clone := *s; return &clone })
		if (meeting.Answer(p.now, founder.self, p.secret.seal(fromFounder, founder.self, meeting.self, verbatim(&raw))) != nil) != isQuestion {
			t.Error("answers what is no question, or not what is one")
		}
		if err := founder.Take(p.secret.seal(fromMeeting, founder.host, founder.self, verbatim(&raw))); err != nil && errors.Is(err, ErrAnswer) == isAnswer {
			t.Errorf("%v", err)
		}
		meeting.Answer(p.now, founder.self, founder.Question())
	})
}

// The host refuses a founder and gives no reason.
func TestRefusalWithoutReason(t *testing.T) {
	var s Secret
	a := answer{refusal: refusal{1, "x"}, about: About{Founders: 2}}
	raw := codec.Write(a.form)
	raw[0] = 0
	sealed := s.seal(fromMeeting, "host", "me", func(c *codec.Codec) { c.Fixed(raw) })
	if err := NewFounder("me", "host", s, nil).Take(sealed); !errors.Is(err, ErrAnswer) {
		t.Error(err)
	}
}
