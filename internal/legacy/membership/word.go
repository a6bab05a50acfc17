package membership

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Word is an entry about membership in the log of an epoch: the statement of one member, or a decision of all.
type Word struct {
	Author int // index in the epoch, or All
	Text   []byte
}

// All is the author of decisions.
const All = -1

// Kinds of a member's statement, its first byte.
const (
	// WordOther is the first kind of words that are not about the membership: they stand in the same
	// log, and mean nothing here.
	WordOther byte = 16

	wordHost     byte = 1 // host[33] sig[64]: this member's host key of the next epoch, signed with it
	wordProposal byte = 2 // see Proposal.encode
	wordVote     byte = 3 // proposal[32] approves u8
	wordReport   byte = 4 // see report.encode
)

const (
	// maxProposals is the number of proposals that a member may make in one epoch, for a few applicants and itself.
	maxProposals = 8
	// maxHosts is the number of host keys that a member may announce in one epoch: others keep proofs against each. An honest
	// member names another one only when it lost its disk before it heard its own word.
	maxHosts = 4
	// joinSlots is the number of decisions after which nobody can join the next epoch: applicants can make one key
	// generation after another fail, each at the price of a deposit that it gets back.
	joinSlots = 16
	// quickSlots is the number of decisions after which an epoch begins a key generation only every Terms.Keygen
	// blocks, so that one that always fails fills no log. There is no last decision: payments may wait for the next epoch.
	quickSlots = 32
)

// report is a member's statement about the last key generation: its key and the members without a share of it, or that
// it failed, and the members to blame.
type report struct {
	ceremony [32]byte
	made     bool
	key      [33]byte
	bonds    [][32]byte // ascending
}

// encode is canonical:
//
//	4 | ceremony [32] | made u8 | key [33] if made | b u8 | b*bond [32]
func (p *report) encode() []byte { return append([]byte{wordReport}, codec.Write(p.form)...) }

func (p *report) form(c *codec.Codec) {
	c.Fixed(p.ceremony[:])
	if c.Bool(&p.made); p.made {
		c.Fixed(p.key[:])
	}
	formKeys(c, &p.bonds)
}

// hear folds one word. It says what is wrong with it, or nothing. A wrong word changes nothing.
func (r *era) hear(w Word) string {
	if w.Author == All {
		r.decide(w.Text)
		return ""
	}
	if len(w.Text) == 0 {
		return "an empty word"
	}
	switch text := w.Text[1:]; w.Text[0] {
	case wordHost:
		return r.takeHost(w.Author, text)
	case wordProposal:
		return r.takeProposal(w.Author, text)
	case wordVote:
		return r.takeVote(w.Author, text)
	case wordReport:
		return r.takeReport(w.Author, text)
	}
	if w.Text[0] >= WordOther {
		return ""
	}
	return "a word of kind " + strconv.Itoa(int(w.Text[0]))
}

func (r *era) takeHost(from int, text []byte) string {
	if len(text) != 33+64 || !memberkey.ValidPublic(text[:33]) {
		return "a malformed host key"
	}
	host := [33]byte(text)
	msg := r.hostPreimage(from, host)
	if !memberkey.Verify(host[:], msg[:], text[33:]) {
		return "a host key that did not sign"
	}
	if len(r.hosts[from]) == maxHosts {
		return "too many host keys"
	}
	r.hosts[from] = append(r.hosts[from], host)
	return ""
}

func (r *era) takeProposal(from int, text []byte) string {
	p, err := decodeProposal(r.state.Hash(), r.state.Members[from].Bond, text)
	if err != nil {
		return "a proposal that no correct member makes"
	}
	if r.proposed[from] == maxProposals {
		return "too many proposals"
	}
	r.proposed[from]++
	if r.entry(p.id) == nil && !r.repeats(p) {
		r.entries = append(r.entries, &entry{proposal: p, by: from, yes: make([]bool, r.n()), no: make([]bool, r.n())})
		slices.SortFunc(r.entries, byRank)
	}
	return ""
}

// repeats reports whether members could still vote on the same application when p was made: several may have spoken for it at
// once. As one proposal it gets all votes.
func (r *era) repeats(p *Proposal) bool {
	return p.Kind == Join && slices.ContainsFunc(r.entries, func(en *entry) bool {
		q := en.proposal
		return q.Kind == Join && bytes.Equal(p.Application.Bytes(), q.Application.Bytes()) && q.Expires+bitcoin.Height(r.terms.Window) >= p.Expires
	})
}

// voteWord returns the word that approves or rejects a proposal.
func voteWord(id ID, yes bool) []byte {
	return codec.Append([]byte{wordVote}, func(c *codec.Codec) {
		c.Fixed(id[:])
		c.Bool(&yes)
	})
}

// takeVote counts the first vote of a member.
func (r *era) takeVote(from int, text []byte) string {
	if len(text) != 33 || text[32] > 1 {
		return "a malformed vote"
	}
	en := r.entry(ID(text[:32]))
	if en == nil {
		return "a vote about something that nobody proposed"
	}
	if !en.yes[from] && !en.no[from] {
		en.yes[from], en.no[from] = text[32] == 1, text[32] == 0
	}
	return ""
}

// takeReport takes what a member says about the key generation that is under way, if that adds to what it said before.
func (r *era) takeReport(from int, text []byte) string {
	p := new(report)
	if !codec.Read(text, p.form) {
		return "a malformed report of a key generation"
	}
	if r.phase == generating && p.ceremony == r.begun.ceremony && p.adds(r.reports[from]) {
		r.reports[from] = p
	}
	return ""
}

// report tells the others what came of the key generation.
func (m *Machine) report(r *era, e *effects) {
	if r.phase != generating || !r.begun.plan.has(r.state.Members[r.self].Bond) {
		return
	}
	p := r.begun.outcome
	if p == nil {
		if !m.late(r) || r.begun.gaveUp || m.deaf() {
			return
		}
		r.begun.gaveUp = true // said once: who is missing may differ with every block
		absent := m.absent(r)
		p = report{ceremony: r.begun.ceremony}.about(r.begun.plan, func(id protocols.NodeID) bool { return slices.Contains(absent, id) })
	}
	if p.adds(r.reports[r.self]) {
		m.say(r, p.encode(), e)
	}
}

// about returns the report with those members of a plan that it is to name.
func (p report) about(plan *plan, named func(protocols.NodeID) bool) *report {
	for _, o := range plan.members {
		if named(protocols.NodeID(o.Peer)) {
			p.bonds = append(p.bonds, o.Bond)
		}
	}
	sortKeys(p.bonds)
	return &p
}

// adds reports whether a member that said o has more to say about the same key generation: that there is a key after all, that an
// earlier attempt made one too, with more participants, or whom else to blame. Two attempts can both end with a key, and members
// hear of them in any order; after a restart a member may know less than before.
func (p *report) adds(o *report) bool {
	switch {
	case o == nil || p.made != o.made:
		return o == nil || p.made
	case p.made:
		return len(p.bonds) < len(o.bonds)
	}
	return len(p.bonds) > len(o.bonds)
}

func (p *report) equal(o *report) bool {
	return p != nil && p.ceremony == o.ceremony && p.made == o.made && p.key == o.key && slices.Equal(p.bonds, o.bonds)
}
