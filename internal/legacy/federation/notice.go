package federation

import (
	"errors"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// Notices among members, on protocols.Federation. They inform operators and
// decide nothing: each member believes its own data only.
//
//	struct { uint8 kind = 1; opaque version<0..2^16-1>; uint32 height; opaque deep[32]; } Hello;
//	struct { uint8 kind = 2; opaque request[32]; uint8 allow; opaque rule<..>; opaque reason<..>; } Verdict;
//
// Kind 3 is about pools, see newestshare.go; 7 and 11 are about proofs, see evidence.go; kind 8 about eras, see
// succession.go; 9 and 10 are about applicants, see applicant.go.
const (
	noticeHello   = 1
	noticeVerdict = 2

	// helloPeriod is the least time between two HELLOs to all, in milliseconds.
	helloPeriod protocols.Time = 1_000

	// deep is the depth of the block that a member names for others to see whether their nodes follow the same chain:
	// tips differ for a moment after each block.
	deep bitcoin.Height = 12

	// patience is the time, in milliseconds, that this member's node gets for a block which is deep at another member.
	patience protocols.Time = 60_000

	// maxVerdicts bounds the verdicts that are kept of each member: one more, and it begins anew.
	maxVerdicts = 1024
)

// Kinds of faults this package reports.
const (
	FaultBadNotice   = "bad_notice"
	FaultBadProposal = "bad_proposal"
)

// peerState is this member's knowledge of another one.
type peerState struct {
	direct    bool // there is a connection
	connected bool // it can be reached: so, or over others
	stalled   bool
	lastSeen  protocols.Time
	heardAt   bitcoin.Height               // own tip when the last frame came
	hello                                  // the last one
	lead      lead                         // an earlier height that it named
	judged    map[RequestID]policy.Verdict // what it said of requests
	perjured  bool                         // it showed a proof that is none
	counted   map[wire.OutPoint]uint64     // newest share that its pool node counted, by reward
	owes      map[protocols.Protocol]price // until when it pays for its messages, see price.go
}

// lead is a height that a member named, and when. It stays until this member is near it.
type lead struct {
	height bitcoin.Height
	since  protocols.Time
}

// hello is a member's description of itself.
type hello struct {
	version string
	height  bitcoin.Height
	deep    chainhash.Hash // of the block that far below height; zero: it remembers none
}

func (h *hello) form(f *codec.Codec) {
	f.Const(noticeHello)
	text(f, &h.version)
	codec.Int(f, 4, &h.height)
	f.Fixed(h.deep[:])
}

func (c *Core) sendHello(now protocols.Time, to protocols.NodeID) {
	h := hello{version: c.cfg.Version, height: c.height()}
	h.deep, _ = c.below(h.height)
	c.notify(now, to, codec.Write(h.form))
}

// below returns the block of this member's chain that a member at a height names.
func (c *Core) below(height bitcoin.Height) (chainhash.Hash, bool) {
	if height < deep {
		return chainhash.Hash{}, false
	}
	at, ok := c.ledger.At(height - deep)
	return at.Hash, ok
}

// compareChains lists the connected members whose nodes follow another chain than this member's, and those whose nodes have
// long had blocks that it lacks. A chain that split off grows slowly, so its members never get to the block that others name.
func (c *Core) compareChains() (elsewhere, ahead []string) {
	for _, who := range c.acting.scope.Members() {
		p := c.peers[who.Peer]
		if p == nil || !p.connected || p.deep == (chainhash.Hash{}) {
			continue
		}
		if own, ok := c.below(p.height); ok && own != p.deep {
			elsewhere = append(elsewhere, who.Name)
		} else if c.farBelow(p.lead.height) && p.lastSeen >= p.lead.since+patience {
			ahead = append(ahead, who.Name)
		}
	}
	return elsewhere, ahead
}

func (c *Core) farBelow(height bitcoin.Height) bool { return max(c.height(), c.rereadTo)+deep < height }

// tellTip sends this member's new tip to all members, but not for each block while it catches up.
func (c *Core) tellTip(now protocols.Time) {
	tip := c.tip().BlockID
	if tip == c.told || now < c.helloAt {
		return
	}
	c.told, c.helloAt = tip, now+helloPeriod
	for _, id := range c.contacts {
		c.sendHello(now, id)
	}
}

func verdictNotice(id *RequestID, v *policy.Verdict) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(noticeVerdict)
		f.Fixed(id[:])
		formVerdict(f, v)
	}
}

func formVerdict(f *codec.Codec, v *policy.Verdict) {
	f.Bool(&v.Allow)
	text(f, &v.Rule)
	text(f, &v.Reason)
}

func encodeVerdict(id RequestID, v policy.Verdict) []byte { return codec.Write(verdictNotice(&id, &v)) }

var errNotice = errors.New("malformed notice")

func (c *Core) takeNotice(now protocols.Time, out *Effects, from protocols.NodeID, body []byte) error {
	p := c.peers[from]
	if p == nil || len(body) == 0 || c.bonded == nil && body[0] >= noticeInvitation { // the last kinds need bonds
		return errNotice
	}
	switch s := body[1:]; body[0] {
	case noticeHello:
		var h hello
		if !codec.Read(body, h.form) {
			return errNotice
		}
		if p.hello = h; !c.farBelow(p.lead.height) || h.height < p.lead.height {
			p.lead = lead{h.height, now}
		}
	case noticeVerdict:
		var id RequestID
		var v policy.Verdict
		if !codec.Read(body, verdictNotice(&id, &v)) {
			return errNotice
		}
		c.noteVerdict(now, out, from, id, v)
	case noticeShare:
		return c.takeShare(now, p, body)
	case noticeProof:
		return c.takeProof(now, out, from, s)
	case noticeOpened:
		return c.takeOpened(now, out, from, s)
	case noticeInvitation:
		return c.bonded.takeInvitation(now, out, from, s)
	case noticeNext:
		return c.bonded.takeNext(from, s)
	case noticeWhy:
		return c.bonded.takeWhy(now, from, s)
	default:
		return errNotice
	}
	return nil
}

// noteVerdict keeps what another member says of a request, for people.
func (c *Core) noteVerdict(now protocols.Time, out *Effects, from protocols.NodeID, id RequestID, v policy.Verdict) {
	p := c.peers[from]
	if old, known := p.judged[id]; known && old == v {
		return
	}
	p.charge(now, protocols.Federation, workPrice)
	if p.judged == nil || len(p.judged) >= maxVerdicts {
		p.judged = make(map[RequestID]policy.Verdict) // older ones are over, as a rule
	}
	p.judged[id] = v
	out.Out = append(out.Out, RequestJudged{Request: id, Member: from, Verdict: v})
	m := c.messages[id]
	if m == nil || v.Allow || !m.verdict.Allow {
		return
	}
	refused := protocols.Count(m.era.others, func(member protocols.NodeID) bool {
		v, known := c.verdictOf(member, id)
		return known && !v.Allow && !v.Transient()
	})
	if refused == m.era.n()-m.era.t+1 { // this member approved it, and more others refuse it than may be missing
		out.Out = append(out.Out, SigningFailed{Request: id, Reason: "refused"})
	}
}

// verdictOf returns what another member said of a request.
func (c *Core) verdictOf(member protocols.NodeID, id RequestID) (v policy.Verdict, known bool) {
	if p := c.peers[member]; p != nil {
		v, known = p.judged[id]
	}
	return v, known
}

// maxResent bounds the verdicts on messages that resendVerdicts repeats, to the newest. With all that this member
// proposed, they fit into the outbox.
const maxResent = 256

// resendVerdicts tells a member that came back what this one refuses.
func (c *Core) resendVerdicts(now protocols.Time, to protocols.NodeID) {
	for _, w := range c.sortedWishes() {
		if w.verdict.Rule != "" && !w.verdict.Allow {
			c.notify(now, to, encodeVerdict(RequestID(w.debt), w.verdict))
		}
	}
	judged := slices.DeleteFunc(c.sortedMessages(), func(m *message) bool {
		return m.verdict.Rule == "" || m.over(c.height()) || m.era.scope.Index(to) < 0
	})
	for _, m := range judged[max(0, len(judged)-maxResent):] {
		c.notify(now, to, encodeVerdict(m.id, m.verdict))
	}
}
