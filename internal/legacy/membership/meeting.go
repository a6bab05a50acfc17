package membership

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/protocols"
)

// Founders who meet over the network need no files. One of them starts and reads out a code; the others enter it. Each
// runs a Founder; the one that started also runs the Meeting, which all of them ask.
//
//  1. Each founder gives its card, and commits to a random number.
//  2. When all are there, the charter is fixed. Each founder gets it with all commitments, and only then opens its number.
//  3. A check of eight digits follows from the charter and the numbers. The founders' operators compare it.
//  4. When all of them said yes, each founder adopts the charter.
//
// The code keeps strangers out. The check protects founders from each other, and from anybody else who learnt the code:
// an attacker between two founders must fix what it shows to each before it knows their numbers. The two checks are then
// equal with a chance of 1 in 10^8 each time, however much it computes.

const (
	// MaxFounders is the largest number of founders: the cards of all fit into one answer.
	MaxFounders = 32

	// Until everybody sees the check, founders ask every second or so. One that was silent for founderSilence has gone.
	founderSilence protocols.Time = 30_000

	// maxRounds bounds how often a founder enters a meeting: each time is another chance for an attacker.
	maxRounds = 6

	listTag   = "frostfed/v1/found/list"
	numberTag = "frostfed/v1/found/number"
	checkTag  = "frostfed/v1/found/check"
)

// Errors that end a meeting for a founder. All but ErrAnswer are of class ErrMeeting.
var (
	ErrMeeting  = errors.New("the founding ended")
	ErrFull     = errors.New("all founders are there already")
	ErrTaken    = errors.New("another founder has the same name")
	ErrDeclined = errors.New("a founder did not confirm the check")
	ErrUnsteady = errors.New("a founder stopped or started again too often")
	ErrFounded  = errors.New("all founders have agreed already")
	ErrStopped  = errors.New("the founder that started has stopped")
	ErrRefused  = errors.New("the founder that started refuses what this member sent")
	// ErrDeceived means that the meeting, or a founder, did what no correct program does.
	ErrDeceived = errors.New("somebody may try to deceive you")

	// ErrAnswer means an answer that does not come from a meeting with this code.
	ErrAnswer = errors.New("no founder with this code answers")
)

// refusals are the errors that a meeting sends, by their number on the wire less 1.
var refusals = []error{ErrFull, ErrTaken, ErrDeclined, ErrUnsteady, ErrFounded, ErrStopped, ErrRefused}

// refusal says why a founder cannot go on; zero: it can.
type refusal struct {
	number uint8
	who    string // name of the founder that it is about; may be empty
}

func refuse(err error, who string) refusal {
	return refusal{uint8(slices.Index(refusals, err) + 1), who}
}

func (r refusal) err() error {
	err := fmt.Errorf("%w: %w", ErrMeeting, refusals[r.number-1])
	if r.who != "" {
		err = fmt.Errorf("%w: %s", err, r.who)
	}
	return err
}

// Step is the progress of a founder.
type Step uint8

// The steps, in order.
const (
	Looking  Step = iota // nothing: it only asks what is founded
	Entered              // gave its card and its commitment
	Opened               // holds the charter, and opened its number
	Agreed               // its operator compared the check, and said yes
	Adopted              // wrote the charter
	Left                 // stopped
	Declined             // its operator said no
)

// Plan has the decisions of the founder that starts a meeting.
type Plan struct {
	Name, Network string
	Founders      int    // 1 to MaxFounders
	Threshold     int    // 0: more than two thirds. With terms it follows from them
	Terms         *Terms // of bonds and epochs; nil: membership never changes
}

// About describes the federation to a founder before it enters.
type About struct {
	Name, Network string
	Founders      int
	Bonds         bool // the federation has terms
}

// Meeting collects the cards. It is run by the founder that started it, and asked by all. It trusts nobody, and needs
// no trust: each Founder checks what it gets.
type Meeting struct {
	self    protocols.NodeID // the peer that hosts the meeting
	starter protocols.NodeID // the founder that runs it
	secret  Secret
	plan    Plan
	seats   []*seat // by arrival, and by index once there is a charter
	rounds  int     // how often the list broke
	over    refusal // why it ended for all; zero: it did not

	charter []byte   // canonical; nil until all are there
	list    [32]byte // hash of the charter and the commitments
}

// seat is a founder as the meeting sees it.
type seat struct {
	id                 protocols.NodeID
	card               *Card
	commitment, number [32]byte
	step               Step
	heard              protocols.Time // last
}

// NewMeeting starts a meeting at the peer self, on behalf of the founder starter. Errors are of class ErrCharter.
func NewMeeting(self, starter protocols.NodeID, plan Plan, secret Secret) (*Meeting, error) {
	if plan.Founders > MaxFounders {
		return nil, fmt.Errorf("%w: %d founders; with a code there are at most %d", ErrCharter, plan.Founders, MaxFounders)
	}
	plan.Threshold = cmp.Or(plan.Threshold, protocols.DefaultThreshold(plan.Founders))
	if plan.Terms != nil {
		if plan.Terms.Den == 0 {
			return nil, fmt.Errorf("%w: the threshold has denominator 0", ErrCharter)
		}
		plan.Threshold = plan.Terms.Threshold(plan.Founders)
	}
	rules := Charter{Name: plan.Name, Network: plan.Network, Threshold: plan.Threshold, Terms: plan.Terms}
	if err := rules.checkRules(plan.Founders); err != nil {
		return nil, err
	}
	return &Meeting{self: self, starter: starter, secret: secret, plan: plan}, nil
}

// Answer answers a founder. It returns nil to those that do not know the code.
func (c *Meeting) Answer(now protocols.Time, from protocols.NodeID, raw []byte) []byte {
	var q question
	if !c.secret.open(fromFounder, from, c.self, raw, q.form) {
		return nil
	}
	c.forget(now)
	a := answer{about: About{c.plan.Name, c.plan.Network, c.plan.Founders, c.plan.Terms != nil}}
	if a.refusal = c.over; a.refusal == (refusal{}) {
		a.refusal = cmp.Or(c.take(now, from, q), c.over)
	}
	a.stage = c.stage()
	for i, s := range c.seats {
		if s.step > a.stage {
			a.did |= 1 << i
		}
	}
	if c.charter != nil && c.seat(from) != nil {
		if q.list != c.list {
			a.list = c.listing()
		} else if a.stage >= Opened {
			a.numbers = protocols.Map(c.seats, func(s *seat) [32]byte { return s.number })
		}
	}
	return c.secret.seal(fromMeeting, c.self, from, a.form)
}

// stage is the last step that all founders have done.
func (c *Meeting) stage() Step {
	if c.charter == nil {
		return Looking
	}
	stage := Adopted
	for _, s := range c.seats {
		stage = min(stage, s.step)
	}
	return stage
}

func (c *Meeting) seat(id protocols.NodeID) *seat {
	return protocols.Find(c.seats, func(s *seat) bool { return s.id == id })
}

// take applies a founder's question, or returns the reason why it cannot.
func (c *Meeting) take(now protocols.Time, from protocols.NodeID, q question) refusal {
	s := c.seat(from)
	if s != nil {
		s.heard = now
	}
	switch {
	case q.step == Looking:
		return refusal{}
	case q.step == Entered:
		return c.enter(now, from, q)
	case q.step == Left && from == c.starter && c.stage() < Agreed:
		c.over = refuse(ErrStopped, "")
		return c.over
	case s == nil:
		return refusal{}
	case q.step == Left:
		if c.stage() < Agreed {
			c.leave(s)
		}
		return refusal{}
	case c.charter == nil || q.list != c.list:
		return refusal{} // it sees from the answer that it has to enter again
	case q.step == Declined:
		if c.stage() < Agreed {
			c.over = refuse(ErrDeclined, s.card.Name)
		}
		return c.over
	case commitment(from, q.number) != s.commitment:
		return refuse(ErrRefused, "")
	}
	s.number, s.step = q.number, max(s.step, q.step)
	return refusal{}
}

func (c *Meeting) enter(now protocols.Time, from protocols.NodeID, q question) refusal {
	card, err := decodeCard(q.card)
	if err != nil || card.NodeID() != from {
		return refuse(ErrRefused, "")
	}
	s := c.seat(from)
	switch {
	case s != nil && s.commitment == q.commitment:
		return refusal{} // it asks again
	case s != nil && c.stage() >= Agreed:
		return refuse(ErrFounded, "")
	case s != nil: // its process started again
		c.leave(s)
	case len(c.seats) == c.plan.Founders:
		return refuse(ErrFull, "")
	}
	if c.over != (refusal{}) {
		return c.over
	}
	cards := append(protocols.Map(c.seats, func(s *seat) *Card { return s.card }), card)
	switch other, _, what := shared(cards); what {
	case "":
	case "name":
		return refuse(ErrTaken, other)
	default:
		return refuse(ErrRefused, "")
	}
	c.seats = append(c.seats, &seat{id: from, card: card, commitment: q.commitment, step: Entered, heard: now})
	if len(c.seats) == c.plan.Founders {
		c.fix()
	}
	return refusal{}
}

// fix makes the charter of those that are there.
func (c *Meeting) fix() {
	charter, err := newCharter(c.plan.Name, c.plan.Network, c.plan.Threshold, protocols.Map(c.seats, func(s *seat) *Card { return s.card }), c.plan.Terms, Cut{})
	if err != nil {
		panic("membership: " + err.Error()) // unreachable: rules and cards were checked
	}
	slices.SortFunc(c.seats, func(a, b *seat) int { return byHost(a.card, b.card) })
	c.charter = charter.Bytes()
	c.list = memberkey.Hash(listTag, c.listing())
}

// listing is the charter and the commitments, by index.
func (c *Meeting) listing() []byte {
	list := slices.Clone(c.charter)
	for _, s := range c.seats {
		list = append(list, s.commitment[:]...)
	}
	return list
}

// leave frees the seat of a founder. If there was a list, some numbers are known, and everybody has to enter again.
func (c *Meeting) leave(gone *seat) {
	c.seats = slices.DeleteFunc(c.seats, func(s *seat) bool { return s == gone })
	if c.charter == nil {
		return
	}
	c.seats, c.charter, c.list = nil, nil, [32]byte{}
	if c.rounds++; c.rounds == maxRounds {
		c.over = refuse(ErrUnsteady, gone.card.Name)
	}
}

// forget frees the seats of founders that are silent while nobody has to wait for people.
func (c *Meeting) forget(now protocols.Time) {
	if c.stage() >= Opened {
		return
	}
	for _, s := range slices.Clone(c.seats) {
		if now-s.heard > founderSilence && c.seat(s.id) != nil {
			c.leave(s)
		}
	}
}

// Founder takes part in a meeting: it asks Question again and again, and gives the answers to Take. It needs no clock,
// and lost or repeated messages do no harm.
type Founder struct {
	self, host protocols.NodeID
	secret     Secret
	random     func() [32]byte

	step   Step // what this founder did
	stage  Step // what all did
	did    uint32
	about  About
	rounds int

	card        *Card
	number      [32]byte
	charter     *Charter // nil until all are there
	commitments [][32]byte
	list        [32]byte
	check       string
}

// NewFounder makes the founder self, which asks the meeting at host. random returns 32 fresh random bytes.
func NewFounder(self, host protocols.NodeID, secret Secret, random func() [32]byte) *Founder {
	return &Founder{self: self, host: host, secret: secret, random: random}
}

// Question returns the next question to the meeting.
func (f *Founder) Question() []byte {
	q := question{step: f.step, list: f.list}
	switch f.step {
	case Entered:
		q.card, q.commitment = f.card.encode(), commitment(f.self, f.number)
	case Opened, Agreed, Adopted:
		q.number = f.number
	default: // in the other steps the question carries only the step
	}
	return f.secret.seal(fromFounder, f.self, f.host, q.form)
}

// Enter gives the card, after the first answer.
func (f *Founder) Enter(card *Card) {
	f.card, f.step, f.number = card, Entered, f.random()
}

// Agree is called when the operator has compared the check, or if that is not needed.
func (f *Founder) Agree() { f.step = Agreed }

// Decline is called if the operator saw another check, or other names, than another founder. It ends the meeting for
// all.
func (f *Founder) Decline() { f.step = Declined }

// Adopt is called when this founder has written the charter.
func (f *Founder) Adopt() { f.step = Adopted }

// Leave is called when this founder stops. It reports whether the meeting needs to know.
func (f *Founder) Leave() bool {
	if f.step == Looking || f.step >= Adopted {
		return false
	}
	f.step = Left
	return true
}

// Step returns the progress of this founder.
func (f *Founder) Step() Step { return f.step }

// Stage is the last step that all founders did.
func (f *Founder) Stage() Step { return f.stage }

// About returns the description of the federation; zero before the first answer.
func (f *Founder) About() About { return f.about }

// Charter is the charter that all founders are about to adopt, with the check to compare. It is nil until every founder
// has opened its number.
func (f *Founder) Charter() (charter *Charter, check string) {
	if f.check == "" {
		return nil, ""
	}
	return f.charter, f.check
}

// Rounds returns how often this founder entered; more than 1 if others stopped or started again.
func (f *Founder) Rounds() int { return f.rounds + 1 }

// Waiting returns how many founders did what comes after Stage, and the names of the others, once there is a charter.
func (f *Founder) Waiting() (did int, missing []string) {
	if f.charter != nil && f.stage >= Entered && f.stage < Adopted {
		for i, card := range f.charter.Cards {
			if f.did&(1<<i) == 0 && (card.NodeID() != f.self || f.step <= f.stage) {
				missing = append(missing, card.Name)
			}
		}
	}
	return bits.OnesCount32(f.did), missing
}

// Take reads an answer. Errors are ErrAnswer, after which the founder can ask again, and ErrMeeting, after which it
// cannot go on.
func (f *Founder) Take(raw []byte) error {
	var a answer
	if !f.secret.open(fromMeeting, f.host, f.self, raw, a.form) {
		return ErrAnswer
	}
	if a.refusal != (refusal{}) {
		return a.refusal.err()
	}
	if f.step != Looking && a.about != f.about {
		return deceived("what is founded changed")
	}
	f.about, f.stage, f.did = a.about, a.stage, a.did
	switch {
	case f.step == Looking || f.step >= Adopted:
		return nil
	case f.step == Entered && a.list != nil:
		return f.hold(a.list)
	case f.step == Entered:
		return nil
	case a.stage < Entered || a.list != nil:
		return f.again()
	case a.stage >= Opened && f.check == "":
		return f.compare(a.numbers)
	}
	return nil
}

// hold takes the list, and only it: from now on the number is open.
func (f *Founder) hold(list []byte) error {
	size := len(list) - 32*f.about.Founders
	if size < 0 {
		return deceived("the charter is cut off")
	}
	charter, err := DecodeCharter(list[:size])
	if err != nil {
		return deceived(err.Error())
	}
	if (About{charter.Name, charter.Network, charter.N(), charter.Terms != nil}) != f.about {
		return deceived("the charter is not the one that was announced")
	}
	f.commitments = nil
	for rest := list[size:]; len(rest) > 0; rest = rest[32:] {
		f.commitments = append(f.commitments, [32]byte(rest))
	}
	i := charter.Index(f.self)
	if i < 0 || charter.Cards[i].String() != f.card.String() || f.commitments[i] != commitment(f.self, f.number) {
		return deceived("the charter does not have the card that this member gave")
	}
	f.charter, f.list, f.step = charter, memberkey.Hash(listTag, list), Opened
	return nil
}

// compare computes the check from everybody's numbers.
func (f *Founder) compare(numbers [][32]byte) error {
	if len(numbers) != len(f.commitments) {
		return deceived("numbers are missing")
	}
	all := slices.Clone(f.list[:])
	for i, number := range numbers {
		if commitment(f.charter.Cards[i].NodeID(), number) != f.commitments[i] {
			return deceived("the number of " + f.charter.Cards[i].Name + " is not the one that it committed to")
		}
		all = append(all, number[:]...)
	}
	hash := memberkey.Hash(checkTag, all)
	digits := binary.BigEndian.Uint64(hash[:]) % 1e8
	f.check = fmt.Sprintf("%04d %04d", digits/1e4, digits%1e4)
	return nil
}

// again enters with a new number, as the old one is known.
func (f *Founder) again() error {
	if f.rounds++; f.rounds == maxRounds {
		return refuse(ErrUnsteady, "").err()
	}
	f.charter, f.commitments, f.list, f.check = nil, nil, [32]byte{}, ""
	f.Enter(f.card)
	return nil
}

func deceived(why string) error { return fmt.Errorf("%w: %w: %s", ErrMeeting, ErrDeceived, why) }

// commitment binds a founder to its number. It is bound to the founder, so that nobody can repeat another's.
func commitment(id protocols.NodeID, number [32]byte) [32]byte {
	return memberkey.Hash(numberTag, number[:], []byte(id))
}
