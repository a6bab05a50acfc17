package treasury

import (
	"cmp"
	"errors"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// Command is what one member says to all, under its signature. A command states everything
// that its author wants and that the State does not show yet, so one that got lost does no
// harm: the next one says it again. One with a counter that is not above that of the author's
// last command changes nothing.
//
//	struct {
//	    uint8  author;
//	    uint64 counter;
//	    Op     ops<1..2^16-1>;
//	    opaque sig[64];          // host key of the author, over log, author, counter and ops
//	} Command;
type Command struct {
	Author  int
	Counter uint64
	Ops     []Op
	Sig     [64]byte
}

// Op is one thing that a member says: Report, Consent, Withdraw, Reserve, Watch, Say, Credit, Certify or Lost.
type Op interface {
	// fold applies it, and reports whether that changed anything.
	fold(s *State, author int) bool
}

// Report is a member's estimate of fees and its operator's wishes for all transactions. The State uses the lower median
// over all members, so that fewer than half of them cannot move it beyond what others say.
type Report struct {
	FeeRate       bitcoin.SatPerKWU // estimate of its node
	MaxFeeRate    bitcoin.SatPerKWU // limit of its operator
	Confirmations uint32            // that a payment needs before its coin is spent
	Release       uint8             // newest release of the rules that it folds
}

// Consent is its author's consent to pay a payload.
type Consent struct {
	Kind    Kind
	Debt    DebtID
	Payload PayloadID
	Size    uint32            // of the payload in bytes
	Born    bitcoin.Height    // of a transaction: as its payload states; 0 of a payout
	Key     KeyID             // from which the payout should be paid; zero: any
	Wish    bitcoin.SatPerKWU // fee rate that its operator asks for; 0: none
	// Seconds is set if the author agrees to a payload that another member proposed. It counts for nothing if that
	// member takes its proposal back in the same entry, or did so before.
	Seconds bool
}

// Withdraw takes back its author's consent to a debt.
type Withdraw struct{ Debt DebtID }

// Reserve asks that its author has been given Total addresses of a key, all in all.
type Reserve struct {
	Key   KeyID
	Total uint32
}

// Watch asks all members to look for coins at the addresses of a key below an index, which a
// wallet may have derived by itself.
type Watch struct {
	Key   KeyID
	Below uint32
}

// Say is a word about who belongs to the federation, for package membership. The State keeps such
// words in order and does not look into them.
type Say struct{ Text string }

const (
	reportKind = 1 // see opForms

	// MaxOps bounds the operations of one command.
	MaxOps = 128

	commandTag = "frostfed/v1/log/command"
)

// opForms are the forms of the operations. Each has its number in front, from 1 on.
var opForms = []opForm{
	formOf(func(o *Report, c *codec.Codec) { o.form(c); c.Check(o.valid()) }), formOf((*Consent).form), formOf((*Withdraw).form),
	formOf((*Reserve).form), formOf((*Watch).form), formOf((*Say).form), formOf((*Credit).form), formOf((*Certify).form), formOf((*Lost).form),
}

type opForm struct {
	is   func(Op) bool
	form func(*codec.Codec, *Op)
}

func formOf[T Op](form func(*T, *codec.Codec)) opForm {
	return opForm{func(op Op) bool { _, ok := op.(T); return ok }, func(c *codec.Codec, op *Op) {
		o, _ := (*op).(T)
		form(&o, c)
		*op = o
	}}
}

func formOp(c *codec.Codec, op *Op) {
	kind := 1 + slices.IndexFunc(opForms, func(f opForm) bool { return f.is(*op) })
	if codec.Int(c, 1, &kind); kind < 1 || kind > len(opForms) {
		c.Check(false)
		return
	}
	opForms[kind-1].form(c, op)
}

func (o *Report) form(c *codec.Codec) {
	codec.Int(c, 8, &o.FeeRate, &o.MaxFeeRate)
	codec.Int(c, 4, &o.Confirmations)
	codec.Int(c, 1, &o.Release)
}

func (o *Consent) form(c *codec.Codec) {
	codec.Int(c, 1, &o.Kind)
	c.Fixed(o.Debt[:], o.Payload[:])
	codec.Int(c, 4, &o.Size)
	codec.Int(c, 4, &o.Born)
	optional(c, &o.Key)
	codec.Int(c, 8, &o.Wish)
	c.Bool(&o.Seconds)
	c.Check((o.Kind == Payout || o.Kind == Transaction) && o.Payload != (PayloadID{}) && o.Size <= maxBytes && o.Wish >= 0 && o.Wish <= bitcoin.MaxFeeRate)
}

func (o *Withdraw) form(c *codec.Codec) { c.Fixed(o.Debt[:]) }

func (o *Reserve) form(c *codec.Codec) {
	c.Fixed(o.Key[:])
	codec.Int(c, 4, &o.Total)
}

func (o *Watch) form(c *codec.Codec) {
	c.Fixed(o.Key[:])
	codec.Int(c, 4, &o.Below)
}

func (o *Say) form(c *codec.Codec) {
	codec.Bytes(c, 2, &o.Text)
	c.Check(len(o.Text) > 0 && len(o.Text) <= membership.MaxWord)
}

func (o Report) valid() bool {
	in := func(r bitcoin.SatPerKWU) bool { return r >= bitcoin.LowestFeeRate && r <= bitcoin.MaxFeeRate }
	return in(o.FeeRate) && in(o.MaxFeeRate) && o.Confirmations >= 1 && o.Confirmations <= Final && o.Release >= 1
}

// ErrCommand reports bytes that are no command.
var ErrCommand = errors.New("malformed command")

// signed is the form of what the signature covers.
func (c *Command) signed(k *codec.Codec) {
	codec.Int(k, 1, &c.Author)
	codec.Int(k, 8, &c.Counter)
	k.Sized(2, func() {
		codec.Items(k, &c.Ops, func(op *Op) {
			k.Check(len(c.Ops) <= MaxOps)
			formOp(k, op)
		})
	})
	k.Check(c.Author < protocols.MaxMembers && len(c.Ops) > 0)
}

func (c *Command) form(k *codec.Codec) {
	c.signed(k)
	k.Fixed(c.Sig[:])
}

// Digest returns the hash that the author of a command signs, for the log of that name.
func (c *Command) Digest(log [32]byte) [32]byte {
	return memberkey.Hash(commandTag, log[:], codec.Write(c.signed))
}

// Encode returns the bytes that DecodeCommand reads.
func (c *Command) Encode() []byte { return codec.Write(c.form) }

// DecodeCommand reads a command. The signature is not verified. Errors are ErrCommand.
func DecodeCommand(raw []byte) (*Command, error) {
	c := new(Command)
	if !codec.Read(raw, c.form) {
		return nil, ErrCommand
	}
	return c, nil
}

// Missing returns those of the operations that would change the State if a member said them at
// that height: what its command is to hold. It is at most MaxOps of them.
func (s *State) Missing(author int, height bitcoin.Height, ops []Op) []Op {
	c := s.clone()
	c.clock = max(c.clock, height)
	var out []Op
	text := 0
	for _, op := range ops {
		if say, ok := op.(Say); ok {
			if text += len(say.Text); text > maxSaid/2 {
				continue // the next command has room for it
			}
		}
		if len(out) < MaxOps && op.fold(c, author) {
			out = append(out, op)
		}
	}
	return out
}

func (o Report) fold(s *State, author int) bool {
	if s.reports[author] == o {
		return false
	}
	s.reports[author] = o
	s.upgrade()
	return true
}

// upgrade puts the next release of the rules in force once a quorum of the members folds it.
func (s *State) upgrade() {
	if protocols.Count(s.reports, func(r Report) bool { return r.Release > s.number }) >= protocols.EchoQuorum(s.rules.Members) {
		s.number++
	}
}

func (o Consent) fold(s *State, author int) bool {
	if _, paid := s.settled[o.Debt]; paid || o.Kind == Transaction && s.clock > o.Born+expiry {
		return false
	}
	d := s.debts[o.Debt]
	if d != nil {
		if d.Kind != o.Kind {
			return false
		}
		if now, ok := d.Consent(author); ok && now == o.Payload && !o.adopts(d) && !o.wishes(d) {
			return false
		}
	}
	if o.Seconds && (d == nil || d.claim(o.Payload) == nil) || o.replaces() && !d.replaceable(author, o.Payload) || !s.room(author, d, o) {
		return false
	}
	if d == nil {
		d = &Debt{ID: o.Debt, Kind: o.Kind, Born: s.clock}
		if o.Kind == Transaction {
			d.Born = o.Born
		}
	}
	d = s.edit(d)
	for i := range d.Claims {
		d.Claims[i].Consents.Remove(author)
	}
	i, known := slices.BinarySearchFunc(d.Claims, o.Payload, byPayload)
	if !known {
		d.Claims = slices.Insert(d.Claims, i, Claim{Payload: o.Payload, Author: author, Size: o.Size})
	}
	if o.adopts(d) {
		d.Claims[i].Author = author
	}
	d.Claims[i].Consents.Add(author)
	d.Key, d.Wish = cmp.Or(d.Key, o.Key), max(d.Wish, o.Wish)
	s.tidy(d)
	return true
}

// adopts reports whether this proposes a payload that its author took back, or whose author has been
// unknown since the last epoch. One that its author replaced is not taken back: else anybody could stop the fee from being raised.
func (o Consent) adopts(d *Debt) bool {
	return o.Kind == Transaction && !o.Seconds && d.claim(o.Payload) != nil && !slices.ContainsFunc(d.Claims, func(c Claim) bool { return c.Consents.Has(c.Author) })
}

// replaces reports whether the payload is to take the place of another transaction: by itself it
// would be a debt of that name.
func (o Consent) replaces() bool { return o.Kind == Transaction && o.Debt != DebtID(o.Payload) }

// replaceable reports whether a member may consent to a payload that takes the place of those of
// a debt: only their author may name it first. It changes nothing if the debt is over, or could
// take up the name of a payout list that nobody has added yet. A nil debt is not replaceable.
func (d *Debt) replaceable(author int, id PayloadID) bool {
	return d != nil && (d.claim(id) != nil || !slices.ContainsFunc(d.Claims, func(c Claim) bool { return c.Author != author }))
}

// wishes reports whether its operator would like the debt to be paid in another way than is noted. The first
// key that somebody names counts: two operators would replace each other's without end.
func (o Consent) wishes(d *Debt) bool {
	return d.Key == (KeyID{}) && o.Key != (KeyID{}) || o.Wish > d.Wish
}

// room reports whether a member may consent to one more payload, or name a new one. Transactions count for the member that
// proposed them: the others agree to them by rule, and must not lose the room for what their own operators want paid.
func (s *State) room(author int, d *Debt, o Consent) bool {
	if o.Seconds {
		return true
	}
	if d != nil && !o.adopts(d) {
		if _, ok := d.Consent(author); ok && d.claim(o.Payload) != nil {
			return true
		}
	}
	count, size := 0, o.Size
	for _, d := range s.debts {
		for _, c := range d.Claims {
			if c.Author == author {
				size += c.Size
			}
			if d.Kind == Payout && c.Consents.Has(author) || d.Kind == Transaction && c.Author == author {
				count++
			}
		}
	}
	return count < maxDebts && size <= maxBytes
}

func (o Withdraw) fold(s *State, author int) bool {
	d := s.debts[o.Debt]
	if d == nil || d.Kind == Payday {
		return false
	}
	id, ok := d.Consent(author)
	if !ok {
		return false
	}
	d = s.edit(d)
	d.claim(id).Consents.Remove(author)
	s.tidy(d)
	return true
}

// tidy chooses the claim that is to be paid, and forgets claims that nobody wants and that no
// live attempt pays.
func (s *State) tidy(d *Debt) {
	if c := d.claim(d.Chosen); c == nil || d.backers(c) < s.rules.Threshold {
		d.Chosen = PayloadID{}
		best := s.rules.Threshold - 1
		for i := range d.Claims { // the one with most consents; of equals the first by ID
			if n := d.backers(&d.Claims[i]); n > best {
				best, d.Chosen = n, d.Claims[i].Payload
			}
		}
		if d.Due() {
			s.orders++
			d.Order = s.orders
		}
	}
	d.Claims = slices.DeleteFunc(d.Claims, func(c Claim) bool {
		return c.Consents.Len() == 0 && !s.pays(d.ID, c.Payload)
	})
	if len(d.Claims) == 0 {
		delete(s.debts, d.ID)
	}
}

// backers counts the consents that may make a claim due. The others consent to a transaction because one
// member proposed it: when that one has taken it back, theirs count for nothing.
func (d *Debt) backers(c *Claim) int {
	if d.Kind == Transaction && !c.Consents.Has(c.Author) {
		return 0
	}
	return c.Consents.Len()
}

func (s *State) pays(debt DebtID, payload PayloadID) bool {
	return slices.ContainsFunc(s.Attempts(debt), func(a *Attempt) bool { return a.Payload == payload })
}

func (o Reserve) fold(s *State, author int) bool {
	have := s.Addresses(o.Key).Given[author].Total
	if o.Total <= have {
		return false
	}
	t := &s.taken[author]
	if s.clock >= t.since+day {
		*t = dayCount{since: s.clock}
	}
	more := min(o.Total-have, MaxAddresses-t.count)
	if more == 0 {
		return false
	}
	k := s.addresses(o.Key)
	t.count += more
	k.Given[author] = Given{Total: have + more, First: k.Receive, Last: k.Receive + more}
	k.Receive += more
	return true
}

// addresses returns what is known of a key's addresses, to be changed.
func (s *State) addresses(key KeyID) *Addresses {
	k := s.Addresses(key)
	k.Given = slices.Clone(k.Given)
	s.keys[key] = &k
	return &k
}

func (o Watch) fold(s *State, _ int) bool {
	below := (min(o.Below, s.Addresses(o.Key).Receive+MaxWatched) + watchStep - 1) / watchStep * watchStep
	if below <= s.Addresses(o.Key).Watched {
		return false
	}
	s.addresses(o.Key).Watched = below
	return true
}

// fold refuses what the author said before, and more than it may say in the life of the log.
func (o Say) fold(s *State, author int) bool {
	if s.said[author]+len(o.Text) > maxSaid || slices.ContainsFunc(s.words, func(w membership.Word) bool {
		return w.Author == author && string(w.Text) == o.Text
	}) {
		return false
	}
	s.hear(membership.Word{Author: author, Text: []byte(o.Text)})
	return true
}
