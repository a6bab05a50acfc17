package federation

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"frostfed/bitcoin"
	"frostfed/codec"
	"frostfed/evidence"
	"frostfed/hint"
	"frostfed/protocols"
	"frostfed/protocols/membership"
)

// Proofs of faults are kept permanently, and shown to the other members where these
// cannot have found them: what broadcast proves in a key generation all see alike,
// but two signatures under one topic, or a wrong partial signature, may have been
// shown to one member only. When somebody proposes to remove a member, all that hold proof show it in any case, and
// each judges the proposal by the proofs that it holds. Suspicion is not kept; the driver counts it.
//
// A proof says itself who the members were, as a file does. So it convinces alike whichever eras are open at a member.
//
//	struct { uint8 kind = 7; opaque id[32]; uint8 source; Scope scope; opaque proof<1..81920>; } Proof;  // proof to the end
const (
	noticeProof = 7

	// maxProofs bounds the proofs that are kept against one member, of one kind: one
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

// room reports whether another proof of a kind against a member of a scope is kept. Those that are too old to have it removed
// do not take the place of others.
func (c *Core) room(scope *evidence.Scope, culprit protocols.NodeID, kind string) bool {
	return protocols.Count(c.proofs.sorted(), func(h *heldProof) bool {
		return h.Culprit == culprit && h.Kind == kind && c.liable(h.scope, culprit) == c.liable(scope, culprit)
	}) < maxProofs
}

// liable reports whether a member of the current epoch can be removed for what it signed in a scope.
func (c *Core) liable(scope *evidence.Scope, member protocols.NodeID) bool {
	i := scope.Index(member)
	return i >= 0 && c.bonded != nil && c.bonded.machine != nil && c.bonded.machine.Liable(member, scope.Members()[i].Host)
}

func (b proofBook) sorted() []*heldProof {
	return slices.SortedFunc(maps.Values(b), func(a, b *heldProof) int {
		return cmp.Or(cmp.Compare(a.culprit, b.culprit), cmp.Compare(a.Culprit, b.Culprit), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Place, b.Place))
	})
}

// sources are the parts of the Core whose faults may be proved.
var sources = map[string]evidence.Source{echoPrefix: evidence.Echo, dkgPrefix: evidence.DKG, signPrefix: evidence.Sign}

// noteProof keeps the proof of a fault that a machine of this member reports.
func (c *Core) noteProof(now protocols.Time, out *Effects, e *era, part string, f protocols.Fault) {
	if !c.room(e.scope, f.Culprit, f.Kind) {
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
		c.notifyAll(now, e, encodeProof(h))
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

// supports reports whether members vote on the removal of the culprit for such misconduct.
func (c *Core) supports(h *heldProof, p membership.ProposalView) bool {
	i := c.acting.scope.Index(h.Culprit)
	return p.Open && p.Proposal.Kind == membership.Remove && p.Proposal.Class == h.class() && i >= 0 && p.Proposal.Bond == c.acting.state.Members[i].Bond &&
		c.liable(h.scope, h.Culprit)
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

// showProofs tells a member what this one found in an era, and what supports a proposal.
func (c *Core) showProofs(now protocols.Time, e *era, to protocols.NodeID) {
	var proposals []membership.ProposalView
	if len(c.proofs) > 0 && c.bonded != nil && c.bonded.machine != nil && e == c.acting {
		proposals = c.bonded.machine.View().Proposals
	}
	for _, h := range c.proofs.sorted() {
		if h.found() && h.scope.Context() == e.context || slices.ContainsFunc(proposals, func(p membership.ProposalView) bool { return c.supports(h, p) }) {
			c.notify(now, to, encodeProof(h))
		}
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
	if (c.eraByContext(h.scope.Context()) != nil || c.liable(h.scope, h.Culprit)) && c.room(h.scope, h.Culprit, h.Kind) {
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
