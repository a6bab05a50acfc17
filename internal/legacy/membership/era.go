package membership

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// era is one epoch, and what its members say to change it. All of it but the fields marked
// volatile is a function of the epoch's log.
type era struct {
	state *epoch.State
	terms *Terms
	ids   []protocols.NodeID // by member
	self  int                // -1: no member, only watches

	own [][]byte // what this member wants to say and the log does not hold yet

	heard    int          // words of the log
	slots    int          // decisions among them
	hosts    [][][33]byte // by member: the host keys that it announced for the next epoch; the last one counts
	entries  []*entry     // in the order of byRank
	proposed []int        // by member: how many proposals it made
	reports  []*report    // by member: what it says about the last key generation

	phase phase
	begun *begun      // the last batch
	seals []*seal     // in order of slots
	last  *seal       // the one decided last; the only one that is not abandoned
	dead  map[ID]bool // proposals that went down with a key generation nobody is to blame for

	stopped   [][32]byte // bond keys of the members that stopped a key generation, as decided
	stoppedBy [32]byte   // which one

	erased bool // shares of this epoch are gone

	started [32]byte       // volatile: ceremony that was asked for
	next    *epoch.State   // volatile: the epoch that follows it in the best chain
	mined   bitcoin.Height // volatile: block that holds that transition, or held it last
	held    chainhash.Hash // volatile: the one that was there
	told    bool           // volatile: EraseShares
	lost    bool           // volatile: Unknown, as the chain is
}

// phase is the kind of the members' next decision.
type phase uint8

const (
	collecting phase = iota // a batch
	generating              // a seal or a drop
	sealed                  // an abandonment
)

// begun is a batch that was decided.
type begun struct {
	plan     *plan
	ceremony [32]byte
	slot     int
	height   bitcoin.Height                      // of the block on which the decision rests
	waited   map[protocols.NodeID]bitcoin.Height // volatile: for how many blocks its key waited for whom
	counted  bitcoin.Height                      // volatile: the last of them
	gaveUp   bool                                // volatile: this member said for whom it waited in vain
	outcome  *report                             // volatile: what key generation said; nil: nothing yet
}

// entry is a proposal and the votes for it.
type entry struct {
	proposal *Proposal
	by       int
	yes, no  []bool // by member
}

func newEra(state *epoch.State, charter *Charter, self protocols.NodeID) *era {
	n := len(state.Members)
	ids := protocols.Map(state.Members, func(o epoch.Member) protocols.NodeID { return protocols.NodeID(o.Peer) })
	return &era{state: state, terms: charter.Terms, ids: ids, self: slices.Index(ids, self), hosts: make([][][33]byte, n),
		proposed: make([]int, n), reports: make([]*report, n), dead: make(map[ID]bool)}
}

func (r *era) n() int         { return len(r.ids) }
func (r *era) number() uint32 { return r.state.Number }

// approved: by t members. They must sign the transition anyway, so fewer would put
// others under pressure to sign what they did not want; and of more, n-t+1 members
// could keep everybody in and everybody out.
func (r *era) approved(en *entry) bool {
	return protocols.Count(en.yes, func(yes bool) bool { return yes }) >= r.state.Threshold
}

// byRank is the order in which batches take proposals: by kind, the gravest charges
// first, then by which expires first, then by ID.
func byRank(a, b *entry) int {
	p, q := a.proposal, b.proposal
	return cmp.Or(cmp.Compare(p.Kind, q.Kind), cmp.Compare(q.Class, p.Class), cmp.Compare(p.Expires, q.Expires), bytes.Compare(p.id[:], q.id[:]))
}

// entry returns the proposal with that ID and its votes, or nil.
func (r *era) entry(id ID) *entry {
	return protocols.Find(r.entries, func(en *entry) bool { return en.proposal.id == id })
}

// decide folds what all decided. A decision that is damaged, or does not fit the phase, only takes its slot.
func (r *era) decide(text []byte) {
	v, err := decodeValue(text)
	slot := r.slots
	r.slots++
	switch {
	case err != nil:
	case v.kind == valueBatch && r.phase == collecting:
		r.phase, r.reports = generating, make([]*report, r.n())
		hash := r.state.Hash()
		r.begun = &begun{ceremony: memberkey.Hash(tagCeremony, hash[:], []byte{byte(slot)}, text), slot: slot, height: v.height,
			plan: r.plan(v.exited, func(_ *plan, en *entry) bool { return slices.Contains(v.proposals, en.proposal.id) })}
	case v.kind == valueSeal && r.phase == generating:
		r.phase, r.last = sealed, r.sealIn(slot)
		if r.last == nil { // else it was read from disk
			r.last = &seal{slot: slot, height: v.height, proposal: v.seal, signed: make(map[int]*wire.MsgTx)}
			r.seals = append(r.seals, r.last)
		}
	case v.kind == valueDrop && r.phase == generating:
		r.phase = collecting
		if len(v.blamed) > 0 {
			r.stopped, r.stoppedBy = append(r.stopped, v.blamed...), r.begun.ceremony
			break
		}
		// Nobody knows who stopped it. Members who are owed a transition get one
		// without applicants; those may apply to the next epoch.
		for _, id := range r.begun.plan.proposals {
			r.dead[id] = true
		}
	case v.kind == valueAbandon && r.phase == sealed:
		r.phase = collecting
		r.last.abandoned = true
	}
}

func (r *era) sealIn(slot int) *seal {
	return protocols.Find(r.seals, func(s *seal) bool { return s.slot == slot })
}

// holds reports whether a proposal is approved, and still may become part of a transition. An approval is valid as long
// as the epoch, which may last longer than votes do. Removals for silence expire: the member may be back.
func (r *era) holds(en *entry, height bitcoin.Height) bool {
	p := en.proposal
	return r.approved(en) && r.alive(p) && (height <= p.Expires || p.Kind != Remove || p.Class != epoch.Silence)
}

// alive reports whether no key generation went wrong with a proposal.
func (r *era) alive(p *Proposal) bool {
	return p.Kind != Join || !r.dead[p.id] && !slices.Contains(r.stopped, p.Bond)
}

// member finds the member with that bond key, or -1.
func (r *era) member(bond [32]byte) int { return r.state.Member(bond) }

const tagHost = "frostfed/v1/membership/host"

// hostPreimage returns the bytes that a next host key signs, so that nobody announces another member's.
func (r *era) hostPreimage(i int, host [33]byte) [32]byte {
	hash := r.state.Hash()
	return memberkey.Hash(tagHost, hash[:], r.state.Members[i].Bond[:], host[:])
}

// nextHosts are the keys that members take to the next epoch: the newly announced one, or else the
// current one. A member that keeps its key cannot erase the old share. Members that
// announced one key together keep their old ones.
func (r *era) nextHosts() [][33]byte {
	out := make([][33]byte, r.n())
	for i := range out {
		out[i] = r.state.Members[i].Host
		if announced := r.hosts[i]; len(announced) > 0 {
			out[i] = announced[len(announced)-1]
		}
	}
	for again := true; again; {
		again = false
		for i := range out {
			old := r.state.Members[i].Host
			for j := range out {
				if j != i && sameX(out[j], out[i]) && out[i] != old {
					out[i], again = old, true
				}
			}
		}
	}
	return out
}

func sameX(a, b [33]byte) bool { return [32]byte(a[1:]) == [32]byte(b[1:]) }
