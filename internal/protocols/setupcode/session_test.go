package setupcode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/alloc"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

func newCard(t testing.TB, seed int, name string, addrs ...string) *membership.Card {
	t.Helper()
	keys, err := memberkey.Derive(bytes.Repeat([]byte{byte(seed)}, memberkey.MasterSeedSize), 0)
	must.Do(t, err)
	card, err := membership.NewCard(keys, name, 1, addrs, func() [32]byte { return [32]byte{} })
	must.Do(t, err)
	return card
}

func planFor(founders int) membership.Plan {
	modules := []membership.ModuleSpec{{Name: "membership", Version: 1, Params: []byte{7}}}
	return membership.Plan{Name: "pool", Network: "regtest", Founders: founders, Modules: modules}
}

// A party is a setup session and its founders, who all know the code. Founder 0 is the starter.
type party struct {
	t        testing.TB
	rand     *rand.Rand
	now      protocols.Time
	secret   Secret
	session  *Session
	cards    []*membership.Card
	founders []*Founder
}

func newParty(t testing.TB, founders int, seed uint64) *party {
	t.Helper()
	p := &party{t: t, rand: rand.New(rand.NewPCG(seed, 0)), secret: Secret{key: "\x01"}}
	for i := range founders {
		p.add(newCard(t, i+1, fmt.Sprintf("founder%d", i)))
	}

	p.session = must.Get(NewSession("host", p.cards[0].NodeID(), planFor(founders), p.secret))
	return p
}

// add starts another founder, and returns its index.
func (p *party) add(card *membership.Card) int {
	p.cards = append(p.cards, card)
	p.founders = append(p.founders, nil)
	p.restart(len(p.cards) - 1)
	return len(p.cards) - 1
}

func (p *party) restart(i int) {
	p.founders[i] = NewFounder(p.cards[i].NodeID(), "host", p.secret, func() [32]byte {
		var nonce [32]byte
		for i := range nonce {
			nonce[i] = byte(p.rand.Uint32())
		}
		return nonce
	})
}

// ask delivers one query from a founder and returns the answer.
func (p *party) ask(i int) []byte {
	p.now += 10
	return p.session.Answer(p.now, p.founders[i].self, p.founders[i].Query())
}

// poll has a founder send a query and then take its next step. Its operator confirms any verification code.
func (p *party) poll(i int) error {
	f := p.founders[i]
	if err := f.Handle(p.ask(i)); err != nil {
		return err
	}
	switch {
	case f.Step() == Looking:
		f.Enter(p.cards[i])
	case f.Step() == Revealed:
		f.Agree()
	case f.Step() == Agreed && f.Stage() >= Agreed:
		f.Adopt()
	}
	return nil
}

// mustPoll polls with the given founders in turn.
func (p *party) mustPoll(founders ...int) {
	p.t.Helper()
	for _, i := range founders {
		if err := p.poll(i); err != nil {
			p.t.Fatalf("founder %d: %v", i, err)
		}
	}
}

// runUntil polls in random order, and loses a quarter of the answers, until all founders have taken a step.
func (p *party) runUntil(step Step) {
	p.t.Helper()
	for range 200 * len(p.founders) {
		i := p.rand.IntN(len(p.founders))
		isAnswerLost := p.rand.IntN(4) == 0
		if isAnswerLost {
			p.ask(i)
		} else {
			p.mustPoll(i)
		}
		if !slices.ContainsFunc(p.founders, func(f *Founder) bool { return f.Step() < step }) {
			return
		}
	}
	p.t.Fatalf("not all founders reached step %d", step)
}

// commonVerificationCode returns the verification code. It fails unless all founders see the same code, and the charter
// built from their cards.
func (p *party) commonVerificationCode() string {
	p.t.Helper()
	want, err := membership.NewCharter("pool", "regtest", p.cards, planFor(0).Modules)
	must.Do(p.t, err)
	_, wantCode := p.founders[0].Charter()
	for i, f := range p.founders {
		charter, verificationCode := f.Charter()
		if charter == nil || charter.ID() != want.ID() {
			p.t.Fatalf("founder %d has the charter %v, want %v", i, charter, want)
		}
		if verificationCode != wantCode {
			p.t.Fatalf("founder %d has verification code %q, want %q", i, verificationCode, wantCode)
		}
		if len(verificationCode) != len("1234 5678") {
			p.t.Fatalf("founder %d has verification code %q, want two groups of four digits", i, verificationCode)
		}
	}
	return wantCode
}

// wantEnd polls with the given founders, and fails unless setup ends for each of them with that reason.
func (p *party) wantEnd(reason error, founders ...int) {
	p.t.Helper()
	for _, i := range founders {
		if err := p.poll(i); !errors.Is(err, ErrEnded) || !errors.Is(err, reason) {
			p.t.Errorf("founder %d: error %v, want ErrEnded with %q", i, err, reason)
		}
	}
}

func TestFoundersAdoptTheSameCharterDespiteLostAnswers(t *testing.T) {
	for _, n := range []int{2, 5, level.Pick(7, MaxFounders, MaxFounders)} {
		p := newParty(t, n, 1)
		p.runUntil(Adopted)
		p.commonVerificationCode()

		for i := range n {
			p.mustPoll(i)
		}
		p.mustPoll(0)
		if p.founders[0].Stage() != Adopted {
			t.Errorf("the starter of %d founders sees stage %d, want Adopted", n, p.founders[0].Stage())
		}
	}
}

func TestLargestAnswerFitsInto60KiB(t *testing.T) {
	addr := "/" + strings.Repeat("a", 127)
	card := newCard(t, 1, strings.Repeat("n", 32), slices.Repeat([]string{addr}, 8)...)
	a := answer{plan: planFor(MaxFounders), roster: slices.Repeat(roster{{card: card.Bytes()}}, MaxFounders)}
	a.plan.Name = strings.Repeat("n", 64)
	a.plan.Modules = nil
	for i := range 16 {
		spec := membership.ModuleSpec{Name: fmt.Sprintf("%064d", i), Version: 1, Params: make([]byte, 512)}
		a.plan.Modules = append(a.plan.Modules, spec)
	}

	if size := len(Secret{}.seal(route{}, a.layout)); size > 60<<10 {
		t.Errorf("the largest answer has %d bytes, want at most %d", size, 60<<10)
	}
}

func TestWaitingNamesTheFoundersThatHaveNotAgreed(t *testing.T) {
	p := newParty(t, 3, 1)
	p.mustPoll(0, 1, 2, 0, 1, 2, 0, 1, 2, 0, 1) // all nonces are revealed, and founder 1 agrees
	p.mustPoll(1)

	done, missing := p.founders[1].Waiting()
	slices.Sort(missing)
	if done != 1 || !slices.Equal(missing, []string{"founder0", "founder2"}) {
		t.Errorf("Waiting = %d, %v; want 1, [founder0 founder2]", done, missing)
	}
}

func TestRestartOfAFounderChangesTheVerificationCode(t *testing.T) {
	p := newParty(t, 3, 1)
	p.mustPoll(0, 1, 2, 0, 1, 2, 0, 1, 2, 0, 1, 1)
	_, oldCode := p.founders[1].Charter()
	if oldCode == "" {
		t.Fatal("founder 1 has no verification code yet")
	}

	p.restart(2)
	p.mustPoll(2, 2)
	p.runUntil(Adopted)

	if verificationCode := p.commonVerificationCode(); verificationCode == oldCode {
		t.Errorf("the verification code is still %s, want a new one", verificationCode)
	}
	if got := p.founders[1].rounds; got != 2 {
		t.Errorf("founder 1 is in round %d, want 2", got)
	}
}

func TestSetupEndsWithAReason(t *testing.T) {
	stories := map[string]func(p *party){
		"all seats are taken": func(p *party) {
			p.runUntil(Revealed)
			late := p.add(newCard(t, 9, "eve"))
			p.mustPoll(late)
			p.wantEnd(ErrFull, late)
		},
		"the name is taken": func(p *party) {
			namesake := p.add(newCard(t, 9, "founder1"))
			p.mustPoll(1, 1, namesake)
			p.wantEnd(ErrTaken, namesake)
		},
		"the card belongs to another founder": func(p *party) {
			p.mustPoll(1)
			p.founders[1].Enter(p.cards[0])
			p.wantEnd(ErrRefused, 1)
		},
		"the nonce does not match": func(p *party) {
			p.runUntil(Revealed)
			p.founders[1].nonce[0]++
			p.wantEnd(ErrRefused, 1)
		},
		"an operator declines": func(p *party) {
			p.runUntil(Revealed)
			p.founders[1].Decline()
			p.wantEnd(ErrDeclined, 1, 0, 2)
		},
		"the starter stops": func(p *party) {
			p.runUntil(Revealed)
			p.founders[0].Leave()
			p.wantEnd(ErrStopped, 0, 1, 2)
		},
		"a founder restarts after all have agreed": func(p *party) {
			p.runUntil(Adopted)
			p.restart(1)
			p.mustPoll(1)
			p.wantEnd(ErrAlreadyAgreed, 1)
			p.mustPoll(0, 2)
		},
		"a founder keeps restarting": func(p *party) {
			for round := 1; round <= maxRounds; round++ {
				p.runUntil(Revealed)
				p.restart(1)
				p.mustPoll(1)
				if round < maxRounds {
					p.mustPoll(1, 0, 2)
				}
			}
			p.wantEnd(ErrUnsteady, 1, 0, 2)
		},
	}
	for name, test := range stories {
		t.Run(name, func(t *testing.T) { test(newParty(t, 3, 1)) })
	}
}

func TestSeatOfAFounderThatIsGoneIsFreed(t *testing.T) {
	departures := map[string]func(p *party){
		"it leaves": func(p *party) {
			p.founders[1].Leave()
			p.ask(1)
		},
		"it is silent": func(p *party) { p.now += seatTimeout },
	}
	for name, leave := range departures {
		t.Run(name, func(t *testing.T) {
			p := newParty(t, 3, 1)
			p.mustPoll(1, 1)
			leave(p)

			p.cards[1] = newCard(t, 9, "founder1") // the same name with other keys
			p.restart(1)
			p.runUntil(Adopted)
			p.commonVerificationCode()
		})
	}
}

func TestImpossiblePlanIsRefused(t *testing.T) {
	for _, plan := range []membership.Plan{planFor(1), planFor(MaxFounders + 1), {Founders: 2}} {
		if _, err := NewSession("host", "starter", plan, Secret{}); !errors.Is(err, membership.ErrCharter) {
			t.Errorf("NewSession with plan %+v: error %v, want ErrCharter", plan, err)
		}
	}
}

func TestMessagesAreBoundToTheCodeAndToBothPeers(t *testing.T) {
	p := newParty(t, 2, 1)
	honest := p.founders[1]
	eve := NewFounder("eve", "host", Secret{key: "\x02"}, nil)

	if p.session.Answer(0, "eve", eve.Query()) != nil {
		t.Error("the session answered a peer with the wrong code")
	}
	if p.session.Answer(0, "eve", honest.Query()) != nil {
		t.Error("the session answered a query copied from another peer")
	}

	if err := p.founders[0].Handle(p.ask(1)); !errors.Is(err, ErrAnswer) {
		t.Errorf("Handle of the answer to another founder: error %v, want ErrAnswer", err)
	}
	if err := honest.Handle(honest.Query()); !errors.Is(err, ErrAnswer) {
		t.Errorf("Handle of a reflected query: error %v, want ErrAnswer", err)
	}
}

// The attacker knows the setup code and runs a separate session for each victim.
func TestManInTheMiddleCausesDifferentVerificationCodes(t *testing.T) {
	alice, bob := newParty(t, 2, 1), newParty(t, 2, 1)
	alice.cards[1] = newCard(t, 9, "founder1")
	alice.restart(1)
	alice.runUntil(Adopted)
	bob.runUntil(Adopted)
	if verificationCode := alice.commonVerificationCode(); verificationCode == bob.commonVerificationCode() {
		t.Errorf("founders with different charters both saw verification code %s", verificationCode)
	}
}

// Changing a nonce also changes the roster, so comparing two sessions can't show that an input is missing. Without the
// nonces, an attacker would know the verification code before it had to commit to a roster.
func TestVerificationCodeCoversEveryInput(t *testing.T) {
	p := newParty(t, 3, 1)
	p.runUntil(Adopted)

	charterID := p.founders[0].charter.ID()
	rosterHash := p.founders[0].roster.hash()
	inputs := slices.Concat(charterID[:], rosterHash[:])
	for _, card := range p.founders[0].charter.Founders {
		i := slices.IndexFunc(p.founders, func(f *Founder) bool { return f.self == card.NodeID() })
		inputs = append(inputs, p.founders[i].nonce[:]...)
	}
	hash := memberkey.Hash("frostfed/v1/founding/check", inputs)
	want := fmt.Sprintf("%08d", binary.BigEndian.Uint64(hash[:])%1e8)

	if got := p.commonVerificationCode(); got != want[:4]+" "+want[4:] {
		t.Errorf("verification code = %q, want the digits %s", got, want)
	}
}

// With a known nonce, an attacker could search for a roster that produces the verification code it needs.
func TestNonceIsRevealedForOnlyOneRoster(t *testing.T) {
	p := newParty(t, 2, 1)
	victim := p.founders[1]
	revealed := map[[32]byte]bool{}

	for round := 1; round <= maxRounds; round++ {
		p.runUntil(Revealed)
		revealed[victim.nonce] = true

		fresh := newParty(t, 2, uint64(1+round))
		p.session = fresh.session
		p.founders[0] = fresh.founders[0]
		if round < maxRounds {
			p.mustPoll(1)
			if revealed[victim.nonce] || bytes.Contains(victim.Query(), victim.nonce[:]) {
				t.Fatalf("after round %d the founder enters with a known nonce", round)
			}
		}
	}

	p.wantEnd(ErrUnsteady, 1)
}

func TestByzantineSessionIsDetected(t *testing.T) {
	onRoster := func(tamper func(r roster)) func(*answer) {
		return func(a *answer) {
			if a.roster != nil {
				tamper(a.roster)
			}
		}
	}
	onNonce := func(i int) func(*answer) {
		return func(a *answer) {
			if i < len(a.nonces) {
				a.nonces[i][0]++
			}
		}
	}

	tamperings := map[string]func(a *answer){
		"another name":     func(a *answer) { a.plan.Name = "other" },
		"other parameters": func(a *answer) { a.plan.Modules[0].Params = nil },
		"a short roster":   func(a *answer) { a.roster = a.roster[:min(len(a.roster), 1)] },
		"other commitments": onRoster(func(r roster) {
			r[0].commitment[0]++
			r[1].commitment[0]++
		}),
		"another order":         onRoster(func(r roster) { slices.Reverse(r) }),
		"a damaged card":        onRoster(func(r roster) { r[0].card[5]++ }),
		"another damaged card":  onRoster(func(r roster) { r[1].card[5]++ }),
		"one card twice":        onRoster(func(r roster) { r[0] = r[1] }),
		"a missing nonce":       func(a *answer) { a.nonces = a.nonces[:min(len(a.nonces), 1)] },
		"another first nonce":   onNonce(0),
		"another last nonce":    onNonce(1),
		"nonces in wrong order": func(a *answer) { slices.Reverse(a.nonces) },
	}
	for name, tamper := range tamperings {
		p := newParty(t, 2, 1)
		p.mustPoll(0, 1)
		victim := p.founders[1]
		toVictim := route{isAnswer: true, from: "host", to: victim.self}

		var err error
		for i := 0; i < 10 && err == nil; i++ {
			p.mustPoll(0)
			var a answer
			if !p.secret.open(toVictim, p.ask(1), a.layout) {
				t.Fatal("the session's answer is invalid")
			}
			tamper(&a)
			err = victim.Handle(p.secret.seal(toVictim, a.layout))
		}

		if !errors.Is(err, ErrDeceived) {
			t.Errorf("answers with %s: error %v, want ErrDeceived", name, err)
		}
	}
}

// transcript returns all messages in a two-founder setup, without their MACs.
func transcript(t testing.TB) [][]byte {
	var messages [][]byte
	p := newParty(t, 2, 1)
	for range 5 {
		for i, f := range p.founders {
			for _, sealed := range [][]byte{f.Query(), p.ask(i)} {
				messages = append(messages, sealed[:len(sealed)-32])
			}
			p.mustPoll(i)
		}
	}
	return messages
}

// If the messages change, raise p2p.SetupProtocol and use its new value here. Otherwise, leave this label alone.
func TestWireFormatIsStable(t *testing.T) {
	refused := answer{plan: planFor(2), refusal: refusal{ErrTaken, "bob"}}
	toBob := route{isAnswer: true, from: "host", to: "bob"}
	wireformat.CheckGolden(t, append(transcript(t), Secret{}.seal(toBob, refused.layout)), "found/2")
}

// FuzzSession sends arbitrary messages with a valid MAC at every stage of setup.
func FuzzSession(f *testing.F) {
	for i, message := range transcript(f) {
		f.Add(uint8(i/2), message)
	}
	f.Fuzz(func(t *testing.T, polls uint8, raw []byte) {
		var q query
		var a answer
		var isQuery, isAnswer bool
		alloc.Limit(t, len(raw), 64, 0, func() {
			isQuery = codec.Read(raw, q.layout)
			isAnswer = codec.Read(raw, a.layout)
		})
		if isQuery && !bytes.Equal(codec.Write(q.layout), raw) {
			t.Errorf("query %x has a second encoding", raw)
		}
		if isAnswer && !bytes.Equal(codec.Write(a.layout), raw) {
			t.Errorf("the answer %x has a second encoding", raw)
		}
		if !isQuery && !isAnswer {
			return
		}

		p := newParty(t, 2, 1)
		for i := range int(polls % 12) {
			p.mustPoll(i % 2)
		}
		founder := p.founders[1]
		verbatim := func(c *codec.Codec) { c.Fixed(raw) }

		toHost := route{from: founder.self, to: "host"}
		reply := p.session.Answer(p.now, founder.self, p.secret.seal(toHost, verbatim))
		if (reply != nil) != isQuery {
			t.Errorf("isQuery = %t, but the session answered %x", isQuery, reply)
		}

		toFounder := route{isAnswer: true, from: "host", to: founder.self}
		err := founder.Handle(p.secret.seal(toFounder, verbatim))
		if errors.Is(err, ErrAnswer) == isAnswer {
			t.Errorf("isAnswer = %t, but Handle returned %v", isAnswer, err)
		}
		founder.Waiting()
		p.ask(1)
	})
}
