package federation

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// Proofs of faults are kept permanently, and shown to the other members where these
// cannot have found them: what broadcast proves in a key generation all see alike,
// but two signatures under one topic, or a wrong partial signature, may have been
// shown to one member only. Each member judges a proposal to remove somebody by the proofs that it holds. While it has none, it
// asks those that approve. Suspicion is not kept; the driver counts it.
//
// A proof says itself who the members were, as a file does. So it convinces alike whichever eras are open at a member.
//
//	struct { uint8 kind = 7; opaque id[32]; uint8 source; Scope scope; opaque proof<1..81920>; } Proof;  // proof to the end
//	struct { uint8 kind = 11; opaque proposal[32]; } Why;
const (
	noticeProof = 7
	noticeWhy   = 11

	// maxProofs bounds the proofs that are kept against one host key, of one kind: one
	// convicts, some more show that it was no accident, and a member that goes on
	// must not fill our disk.
	maxProofs = 4
)

// Errors of commands about evidence.
var (
	ErrEvidenceUnknown = hint.New("no such evidence", "'frostfed evidence' shows what there is")
	ErrEvidenceAmbig   = hint.New("more than one piece of evidence matches", "give more digits of the ID")
)

// EvidenceView is a proof that this member holds.
type EvidenceView struct {
	ID      evidence.ID
	Kind    string
	Culprit protocols.NodeID
	Place   string         // topic, session or request in which it happened
	Height  bitcoin.Height // of the chain view when it was found
	Own     bool           // found by this member, not told by another one
}

// heldProof is a verified proof.
type heldProof struct {
	EvidenceView
	scope   *evidence.Scope
	culprit int // index in it
	source  evidence.Source
	proof   []byte
}

// proofBook holds the proofs against all members.
type proofBook map[evidence.ID]*heldProof

// room reports whether another proof of a kind against a member of a scope is kept. Each of its host keys has its own room: else
// a liar could fill it with proofs that soon count no longer.
func (b proofBook) room(scope *evidence.Scope, culprit protocols.NodeID, kind string) bool {
	return protocols.Count(b.sorted(), func(h *heldProof) bool {
		return h.Culprit == culprit && h.Kind == kind && h.scope.Host(culprit) == scope.Host(culprit)
	}) < maxProofs
}

// liable reports whether a proof counts for the removal of its culprit from the current epoch.
func (c *Core) liable(h *heldProof) bool {
	return c.bonded != nil && c.bonded.machine != nil && c.bonded.machine.Liable(h.Culprit, h.scope.Host(h.Culprit))
}

func (b proofBook) sorted() []*heldProof {
	return slices.SortedFunc(maps.Values(b), func(a, b *heldProof) int {
		return cmp.Or(cmp.Compare(a.culprit, b.culprit), cmp.Compare(a.Culprit, b.Culprit), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Place, b.Place),
			slices.Compare(a.ID[:], b.ID[:]))
	})
}

// sources are the parts of the Core whose faults may be proved.
var sources = map[string]evidence.Source{echoPrefix: evidence.Echo, dkgPrefix: evidence.DKG, signPrefix: evidence.Sign}

// noteProof keeps the proof of a fault that a machine of this member reports.
func (c *Core) noteProof(now protocols.Time, out *Effects, e *era, part string, f protocols.Fault) {
	if !c.proofs.room(e.scope, f.Culprit, f.Kind) {
		return // before it costs a verification
	}
	h, err := c.judgeProof(e.scope, sources[part], f.Proof)
	if err != nil || h.Culprit != f.Culprit {
		return // a bug of the machine: what convinces no stranger must not convince us
	}
	c.distrust(f.Culprit)
	if c.proofs[h.ID] != nil {
		return
	}
	h.Own = true
	c.keepProof(out, h, c.cfg.Self)
	if h.found() {
		for _, id := range e.others {
			c.showProof(now, id, h)
		}
	}
}

// judgeProof verifies a proof. Before anything follows from it the culprit's key must turn out to be its own:
// a scope can name any keys.
func (c *Core) judgeProof(scope *evidence.Scope, source evidence.Source, proof []byte) (*heldProof, error) {
	v, err := scope.Judge(source, proof)
	if err != nil {
		return nil, err
	}
	return &heldProof{EvidenceView: EvidenceView{ID: v.ID, Kind: v.Kind, Culprit: v.Peer, Place: v.Place, Height: c.height()},
		scope: scope, culprit: v.Culprit, source: source, proof: slices.Clone(proof)}, nil
}

func (c *Core) keepProof(out *Effects, h *heldProof, witness protocols.NodeID) {
	c.proofs[h.ID] = h
	c.save(out, "e/"+h.ID.String(), c.proofRecord(h))
	out.Out = append(out.Out, EvidenceFound{ID: h.ID, Kind: h.Kind, Culprit: h.Culprit, Place: h.Place, Witness: witness})
}

// found reports whether this member found a proof that others may not have found.
func (h *heldProof) found() bool { return h.Own && h.source != evidence.DKG }

// support returns a proof for a proposal to remove a member, or nil.
func (c *Core) support(p membership.ProposalView) *heldProof {
	return protocols.Find(c.proofs.sorted(), func(h *heldProof) bool {
		return c.liable(h) && h.class() == p.Proposal.Class && c.acting.state.MemberByPeer(string(h.Culprit)) == c.acting.state.Member(p.Proposal.Bond)
	})
}

// charges lists the open proposals to remove a member for what a proof can show.
func (b *bonded) charges() []membership.ProposalView {
	if b.machine == nil || !b.alive {
		return nil
	}
	return slices.DeleteFunc(b.machine.View().Proposals, func(p membership.ProposalView) bool {
		return !p.Open || p.Proposal.Kind != membership.Remove || p.Proposal.Class == epoch.Silence
	})
}

// askWhy asks for the proofs that this member lacks. It does so with each entry and block: an answer may get lost, or come before
// this member knows whose key it names.
func (b *bonded) askWhy(now protocols.Time) {
	for _, p := range b.charges() {
		if b.support(p) != nil {
			continue
		}
		for _, id := range p.Approved {
			if peer := b.peers[id]; peer != nil && peer.connected {
				b.notify(now, id, encodeWhy(p.Proposal.ID()))
			}
		}
	}
}

func encodeWhy(id membership.ID) []byte { return append([]byte{noticeWhy}, id[:]...) }

// takeWhy answers a member that asks.
func (b *bonded) takeWhy(now protocols.Time, from protocols.NodeID, raw []byte) error {
	if len(raw) != len(membership.ID{}) {
		return errNotice
	}
	b.peers[from].charge(now, protocols.Federation, workPrice)
	for _, p := range b.charges() {
		if p.Proposal.ID() == membership.ID(raw) {
			b.showProof(now, from, b.support(p))
		}
	}
	return nil
}

// showProof sends a proof, if there is one. Liars can sign more large ones against themselves than an outbox holds.
func (c *Core) showProof(now protocols.Time, to protocols.NodeID, h *heldProof) {
	if h != nil && !c.crowded(to) {
		c.notify(now, to, encodeProof(h))
	}
}

func encodeProof(h *heldProof) []byte {
	return append([]byte{noticeProof}, codec.Write(h.notice(h.scope.Charter()))...)
}

// notice is what members tell each other of a proof.
func (h *heldProof) notice(charter *membership.Charter) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Fixed(h.ID[:])
		codec.Int(f, 1, &h.source)
		evidence.Form(f, charter, &h.scope)
		f.Rest(&h.proof)
	}
}

// takeProof takes a proof that another member found. It convinces by itself. A member
// that shows one that does not is not listened to again. The others pay for the time that each new one takes: they show theirs
// again whenever they connect, also those for which there is no room here.
func (c *Core) takeProof(now protocols.Time, out *Effects, from protocols.NodeID, raw []byte) error {
	var told heldProof
	p := c.peers[from]
	if len(raw) < len(told.ID) {
		return errNotice
	}
	if c.proofs[evidence.ID(raw)] != nil || p.perjured {
		return nil
	}
	p.charge(now, protocols.Federation, workPrice+price(len(raw)))
	if !codec.Read(raw, told.notice(c.cfg.Charter)) || len(told.proof) > evidence.MaxProof {
		return errNotice
	}
	h, err := c.judgeProof(told.scope, told.source, told.proof)
	if err != nil || h.ID != told.ID {
		p.perjured = true
		return errors.New("invalid proof")
	}
	if (c.eraByContext(h.scope.Context()) != nil || c.liable(h)) && c.proofs.room(h.scope, h.Culprit, h.Kind) {
		c.distrust(h.Culprit)
		c.keepProof(out, h, from)
	}
	return nil
}

// proofRecord says itself who the members are, for the era may be closed.
func (c *Core) proofRecord(h *heldProof) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(recordVersion)
		f.Bool(&h.Own)
		codec.Int(f, 4, &h.Height)
		codec.Bytes(f, 1, &h.Kind)
		text(f, &h.Place)
		codec.Bytes(f, 1, &h.Culprit)
		codec.Int(f, 1, &h.culprit)
		codec.Int(f, 1, &h.source)
		evidence.Form(f, c.cfg.Charter, &h.scope)
		f.Rest(&h.proof)
	}
}

// Evidence lists the proofs that this member holds, by culprit.
func (c *Core) Evidence() []EvidenceView {
	return protocols.Map(c.proofs.sorted(), func(h *heldProof) EvidenceView { return h.EvidenceView })
}

// EvidenceFile returns a proof, by the beginning of its ID, as the file that
// evidence.Parse reads.
func (c *Core) EvidenceFile(prefix string) (EvidenceView, []byte, error) {
	found, err := c.proofs.find(prefix)
	if err != nil {
		return EvidenceView{}, nil, err
	}
	e := evidence.Evidence{Scope: found.scope, Source: found.source, Proof: found.proof}
	return found.EvidenceView, e.PEM(), nil
}

// find resolves the beginning of an ID.
func (b proofBook) find(prefix string) (*heldProof, error) {
	var found []*heldProof
	for id, h := range b {
		if abbreviates(prefix, id) {
			found = append(found, h)
		}
	}
	return protocols.Only(found, ErrEvidenceUnknown, ErrEvidenceAmbig)
}
