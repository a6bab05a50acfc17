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
//	struct { uint8 kind = 7; opaque context[32]; uint8 source; opaque id[32]; opaque proof<1..2^24-1>; } Proof;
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

// room reports whether another proof against a member is kept.
func (b proofBook) room(culprit protocols.NodeID, kind string) bool {
	count := 0
	for _, h := range b {
		if h.Culprit == culprit && h.Kind == kind {
			count++
		}
	}
	return count < maxProofs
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
	if !c.proofs.room(f.Culprit, f.Kind) {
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

// judgeProof verifies a proof. Before anything follows from it the scope must turn out to be that
// of an era known here: a file can name any keys.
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
	return p.Open && p.Proposal.Kind == membership.Remove && p.Proposal.Class == h.class() && i >= 0 && p.Proposal.Bond == c.acting.state.Members[i].Bond
}

func encodeProof(h *heldProof) []byte {
	context := h.scope.Context()
	return append([]byte{noticeProof}, codec.Write(func(f *codec.Codec) { h.form(f, &context) })...)
}

// form is what members tell each other of a proof, in the era of that context.
func (h *heldProof) form(f *codec.Codec, context *[32]byte) {
	f.Fixed(context[:])
	codec.Int(f, 1, &h.source)
	f.Fixed(h.ID[:])
	f.Large(3, &h.proof)
}

// takeProof takes a proof that another member found. It convinces by itself. A member
// that shows one that does not is not listened to again. The others pay for the time that each new one takes: they show theirs
// again whenever they connect, also those for which there is no room here.
func (c *Core) takeProof(now protocols.Time, out *Effects, from protocols.NodeID, raw []byte) error {
	var context [32]byte
	var told heldProof
	if !codec.Read(raw, func(f *codec.Codec) { told.form(f, &context) }) || len(told.proof) > evidence.MaxProof {
		return errNotice
	}
	p := c.peers[from]
	e := c.eraByContext(context)
	if e == nil || e.scope.Index(from) < 0 {
		return nil // closed here, or not open yet
	}
	if c.proofs[told.ID] != nil || p.perjured {
		return nil
	}
	p.charge(now, protocols.Federation, workPrice+price(len(told.proof)))
	h, err := c.judgeProof(e.scope, told.source, told.proof)
	if err != nil || h.ID != told.ID {
		p.perjured = true
		return errors.New("invalid proof")
	}
	if c.proofs.room(h.Culprit, h.Kind) {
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
