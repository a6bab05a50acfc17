package treasury

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// Rules are the parameters of a federation's State.
type Rules struct {
	Members   int // n
	Threshold int // t
	// Release is the newest release of the rules that this program folds; 0 means the newest
	// there is. Members are upgraded one by one, see Report.
	Release uint8
}

// release holds the constants that may change from one release of the rules to the next, in
// blocks of the clock unless stated.
type release struct {
	hold bitcoin.Height // an attempt without signatures keeps its coins so long
	bump bitcoin.Height // a signed attempt may be replaced after that
}

// releases by number. A later one is used once a quorum of the members folds it.
var releases = []release{1: {hold: 6, bump: 4}}

const (
	// Final is the number of blocks after which a transaction counts as settled: no reorganisation is expected to undo
	// so many.
	Final = 100
	// expiry is for how many blocks a transaction composed elsewhere may be tried, and for
	// how many it keeps its coins once it is signed.
	expiry = 144
	// maxDebts bounds the payout lists to which one member consents and the transactions that it proposed, as long as they are
	// not settled; maxBytes bounds the payloads that it was the first to name.
	maxDebts = 1024
	maxBytes = 8 << 20
	// MaxAddresses bounds the addresses that one member takes within a day of blocks: every
	// member has to watch all of them.
	MaxAddresses = 1000
	// MaxWatched bounds how far ahead of the addresses given out all members look for coins.
	MaxWatched = 10_000
	// watchStep is by how much that range grows at least: each time all members read old blocks again.
	watchStep = 1_000
	day       = 144
	// maxFamily bounds the debts whose unconfirmed payments depend on each other. Nodes relay
	// 25 such transactions.
	maxFamily = 20
	// maxSaid bounds what one member says about the membership while the log lasts, in bytes. The
	// votes on all proposals that there can be take half of it.
	maxSaid = 64 << 10
)

type (
	// DebtID names a debt.
	DebtID [32]byte
	// PayloadID names a payout list or a transaction, by a tagged hash of its bytes.
	PayloadID [32]byte
	// KeyID names a key of the federation.
	KeyID [32]byte
)

func (id KeyID) String() string { return hex.EncodeToString(id[:]) }

// Kind is the kind of a debt.
type Kind uint8

// The kinds of debts.
const (
	Payout      Kind = 1 // a payout list
	Transaction Kind = 2 // a transaction that somebody composed elsewhere
	Payday      Kind = 4 // what miners own of the pool's coins
)

// Claim is one payload of a debt: what is to be paid, and who consents.
type Claim struct {
	Payload  PayloadID
	Author   int // who named it first, or again after that member took it back
	Size     uint32
	Consents protocols.Members
}

// Debt is something that is to be paid once.
type Debt struct {
	ID     DebtID
	Kind   Kind
	Born   bitcoin.Height // clock when it was named; of a transaction the height that its payload states
	Claims []Claim        // those with consents or a live attempt, by payload
	// Chosen is the claim that is to be paid: the first to which t members consented, while
	// they do. Zero while there is none.
	Chosen PayloadID
	Order  uint64            // position among the debts by when they became due last
	Key    KeyID             // from which an operator wishes to have it paid; zero: any
	Wish   bitcoin.SatPerKWU // highest fee rate that an operator wished for; 0: none

	Stalls  uint8          // attempts that nobody signed in time
	Next    bitcoin.Height // clock before which an unsigned attempt has no successor
	Backers int            // consents when the last attempt was made
}

// Due reports whether t members want the debt to be paid.
func (d *Debt) Due() bool { return d.Chosen != PayloadID{} }

func (d *Debt) claim(id PayloadID) *Claim {
	if i, ok := slices.BinarySearchFunc(d.Claims, id, byPayload); ok {
		return &d.Claims[i]
	}
	return nil
}

// Consent returns the payload to which a member consents, if any.
func (d *Debt) Consent(member int) (PayloadID, bool) {
	for i := range d.Claims {
		if d.Claims[i].Consents.Has(member) {
			return d.Claims[i].Payload, true
		}
	}
	return PayloadID{}, false
}

// Consents counts the members that consent to a payload.
func (d *Debt) Consents(id PayloadID) int {
	if c := d.claim(id); c != nil {
		return c.Consents.Len()
	}
	return 0
}

func byPayload(c Claim, id PayloadID) int { return bytes.Compare(c.Payload[:], id[:]) }

// Output is an output of an attempt that pays the federation itself.
type Output struct {
	Index  uint32
	Amount bitcoin.Sat
	Path   bitcoin.Path
}

// Attempt is a transaction that pays a debt. It is live until it is Final or can never
// confirm.
type Attempt struct {
	Debt    DebtID
	Payload PayloadID
	Key     KeyID           // to which its inputs belong
	Inputs  []wire.OutPoint // in order of the transaction
	Rate    bitcoin.SatPerKWU
	Change  uint32 // index of the change address, also if there is no change

	// Derived from the above, the payload and the chain.
	TxID   chainhash.Hash
	Fee    bitcoin.Sat
	Paid   bitcoin.Sat    // to others than the federation
	Weight bitcoin.Weight // signed
	Own    []Output
	Title  Title
	Left   PayloadID // of a payday: who owns its change; zero: it has none
	// Began is the transaction that began the epoch, if the attempt cannot confirm without it: see bound. It has variants with
	// other fees. Of those a chain holds one.
	Began chainhash.Hash

	LockTime bitcoin.Height // height of the anchor of its entry
	At       bitcoin.Height // clock when it was made
	Order    uint64         // among all attempts
	Signed   bool           // complete signatures were shown

	Witnesses protocols.Members // that say that an input is Lost
}

// Coin returns the output with an index, if it pays the federation itself.
func (a *Attempt) Coin(index uint32) (bitcoin.Coin, bool) {
	for _, own := range a.Own {
		if own.Index == index {
			return bitcoin.Coin{OutPoint: wire.OutPoint{Hash: a.TxID, Index: index}, Amount: own.Amount, Path: own.Path}, true
		}
	}
	return bitcoin.Coin{}, false
}

// returned is what comes back to the federation.
func (a *Attempt) returned() (sum bitcoin.Sat) {
	for _, own := range a.Own {
		sum += own.Amount
	}
	return sum
}

// Title identifies a payout list to people. The list itself is forgotten when it is paid. That of a transaction
// composed elsewhere is empty.
type Title struct {
	Reference string
	Payees    uint16
}

// Settled is a debt that was paid for ever.
type Settled struct {
	Debt    DebtID
	Payload PayloadID
	TxID    chainhash.Hash
	Height  bitcoin.Height
	Paid    bitcoin.Sat // to others than the federation
	Title   Title
}

// Addresses are the addresses of a key that were given out.
type Addresses struct {
	Receive uint32  // one above the highest index given to anybody
	Watched uint32  // one above the highest index that somebody asked to look at; 0: none
	Change  uint32  // one above the highest index of change in an attempt
	Given   []Given // by member
}

// Given is one member's share of the addresses of a key.
type Given struct {
	Total       uint32 // ever
	First, Last uint32 // the newest range: First up to, not including, Last
}

// State is the result of the fold. Use its methods only; it is not safe for concurrent use.
type State struct {
	rules    Rules
	log      [32]byte // its name
	number   uint8    // of the release that is in force
	position uint64
	clock    bitcoin.Height
	orders   uint64

	counters []uint64 // by member: of its last command
	reports  []Report
	taken    []dayCount // addresses taken by each member
	payday   paydays

	// What these hold never changes, so clones share it: to fold an entry puts changed copies in the place of values.
	debts   map[DebtID]*Debt
	live    attempts
	keys    map[KeyID]*Addresses
	rewards map[wire.OutPoint]*Reward

	certificates []pool.Certificate // of the pool's addresses; replaced, never modified

	// Settled debts, and the oldest first. Clones share both until one of them settles a debt.
	settled  map[DebtID]Settled
	history  []Settled
	borrowed bool     // another State has both, too
	chain    [32]byte // hash over all of them, in order

	// The log's entries about the membership, in order. It is replaced, never modified, as well.
	words  []membership.Word
	speech [32]byte // hash over all of it
	said   []int    // by member: bytes

	sum  [32]byte
	size int // of what the last hash covered: the next one needs about as much memory
}

type dayCount struct {
	since bitcoin.Height
	count uint32
}

// ErrRules reports Rules that cannot be.
var ErrRules = errors.New("treasury: invalid rules")

// New returns the State before the first entry of the log with that name.
func New(r Rules, log [32]byte) (*State, error) {
	if r.Members < 1 || r.Members > protocols.MaxMembers || r.Threshold < 1 || r.Threshold > r.Members || int(r.Release) >= len(releases) {
		return nil, ErrRules
	}
	if r.Release == 0 {
		r.Release = uint8(len(releases) - 1)
	}
	s := &State{rules: r, log: log, number: 1, counters: make([]uint64, r.Members), reports: make([]Report, r.Members), taken: make([]dayCount, r.Members),
		debts: make(map[DebtID]*Debt), keys: make(map[KeyID]*Addresses), rewards: make(map[wire.OutPoint]*Reward),
		settled: make(map[DebtID]Settled), chain: log, speech: log, said: make([]int, r.Members)}
	s.sum = s.hash()
	return s, nil
}

func (s *State) clone() *State {
	c := *s
	c.counters, c.reports, c.taken, c.said = slices.Clone(s.counters), slices.Clone(s.reports), slices.Clone(s.taken), slices.Clone(s.said)
	c.words, c.borrowed = slices.Clip(s.words), true
	c.debts, c.keys, c.rewards = maps.Clone(s.debts), maps.Clone(s.keys), maps.Clone(s.rewards)
	return &c
}

func (s *State) release() release { return releases[s.number] }

// Hash returns the hash of the state, which members compare: equal states have equal hashes.
func (s *State) Hash() [32]byte { return s.sum }

// Position counts the entries that were folded.
func (s *State) Position() uint64 { return s.position }

// Clock is the greatest height of any anchor so far. All that expires, expires by it.
func (s *State) Clock() bitcoin.Height { return s.clock }

// Release is the release of the rules that is in force.
func (s *State) Release() uint8 { return s.number }

// Counter returns the counter of a member's last command.
func (s *State) Counter(member int) uint64 { return s.counters[member] }

// Debt returns a debt that is not settled, or nil. Treat it as read-only.
func (s *State) Debt(id DebtID) *Debt { return s.debts[id] }

// Debts lists the debts that are not settled: those that are due first, in order.
func (s *State) Debts() []*Debt {
	return slices.SortedFunc(maps.Values(s.debts), func(a, b *Debt) int {
		return cmp.Or(protocols.TrueFirst(a.Due(), b.Due()), cmp.Compare(a.Order, b.Order), bytes.Compare(a.ID[:], b.ID[:]))
	})
}

// edit puts a copy of a debt in its place, which may be changed until the entry is folded.
func (s *State) edit(d *Debt) *Debt {
	c := *d
	c.Claims = slices.Clone(d.Claims)
	s.debts[d.ID] = &c
	return &c
}

// Settled returns how a debt was paid, or false.
func (s *State) Settled(id DebtID) (Settled, bool) {
	v, ok := s.settled[id]
	return v, ok
}

// History lists all debts that were paid, the oldest first. Treat it as read-only.
func (s *State) History() []Settled { return s.history }

// Words returns what the log says about the membership, in order. Treat it as read-only.
func (s *State) Words() []membership.Word { return s.words }

func (s *State) hear(w membership.Word) {
	s.words = append(s.words, w) // clone clipped it, so this is no memory of another State
	if w.Author != membership.All {
		s.said[w.Author] += len(w.Text)
	}
	s.speech = memberkey.Hash(wordTag, s.speech[:], []byte{byte(w.Author)}, w.Text)
}

// Report returns what a member reported last; its zero value means nothing.
func (s *State) Report(member int) Report { return s.reports[member] }

// Newest returns the newest release of the rules that this program folds.
func (s *State) Newest() uint8 { return s.rules.Release }

// Live lists the live attempts, the oldest first. Treat them as read-only.
func (s *State) Live() []*Attempt { return s.live.all }

// Attempt returns a live attempt, or nil.
func (s *State) Attempt(txid chainhash.Hash) *Attempt { return s.live.byID[txid] }

// Attempts lists the live attempts for a debt, the oldest first. Treat them as read-only.
func (s *State) Attempts(debt DebtID) []*Attempt { return s.live.byDebt[debt] }

// attempts are the live ones, and the ways to find them.
type attempts struct {
	all    []*Attempt // the oldest first
	byID   map[chainhash.Hash]*Attempt
	byDebt map[DebtID][]*Attempt // in the same order
}

func arrange(all []*Attempt) attempts {
	live := attempts{all, make(map[chainhash.Hash]*Attempt, len(all)), make(map[DebtID][]*Attempt, len(all))}
	for _, a := range all {
		live.byID[a.TxID] = a
		live.byDebt[a.Debt] = append(live.byDebt[a.Debt], a)
	}
	return live
}

// Addresses returns how many addresses of a key were given out.
func (s *State) Addresses(key KeyID) Addresses {
	if k := s.keys[key]; k != nil {
		return *k
	}
	return Addresses{Given: make([]Given, s.rules.Members)}
}
