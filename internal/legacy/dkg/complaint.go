package dkg

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
)

// A complaint names dealers whose share for its author does not fit their
// commitments, each with a proof from which everybody can tell who lies. It is
// broadcast, once per member and session:
//
//	k * (complaint (105) | hash (32) | signature (64))
//
// complaint is chilldkg's, by ascending accused. hash and signature are what the
// accused signed of the first message that the complaint is about: an accused that
// signed two could otherwise show strangers the other one, for which the complaint
// is false. Every entry convicts: its accused, or the author.

// accusation is one entry of a complaint.
type accusation struct {
	accused int
	body    []byte
	hash    [32]byte
	sig     []byte
}

const accusationSize = chilldkg.ComplaintSize + 32 + sigSize

// complain makes this member's complaint about the given dealers.
func (h *hearing) complain(host []byte, round round, dealers []int, m1 []*said, aux []byte) (out []byte, err error) {
	for _, dealer := range dealers {
		c, err := round.Complain(host, dealer, aux)
		if err != nil {
			return nil, err
		}
		hash := h.notary.Hash(m1[dealer].payload)
		out = slices.Concat(out, c, hash[:], m1[dealer].sig[:])
	}
	return out, nil
}

// accusations returns those in the payload that participant author has broadcast; false if no correct member sends it.
func (h *hearing) accusations(author int, payload []byte) (list []accusation, ok bool) {
	if len(payload) == 0 || len(payload)%accusationSize != 0 || len(payload) >= len(h.ids)*accusationSize {
		return nil, false
	}
	for c := range slices.Chunk(payload, accusationSize) {
		body, rest := c[:chilldkg.ComplaintSize], c[chilldkg.ComplaintSize:]
		by, about, err := chilldkg.ComplaintParties(h.params.Hosts(), body)
		if err != nil || by != author || len(list) > 0 && about <= list[len(list)-1].accused {
			return nil, false
		}
		a := accusation{accused: about, body: body, hash: [32]byte(rest), sig: rest[32:]}
		if !h.notary.Verify(h.ids[about], Topic(h.id, PartM1), a.hash, a.sig) {
			return nil, false // the accused signed no such message
		}
		list = append(list, a)
	}
	return list, true
}

// verdict convicts a participant by a complaint.
type verdict struct {
	culprit int
	kind    string // FaultShare or FaultComplaint
	proof   []byte
}

// judge starts the judgement of each complaint when all first messages are here.
func (m *Machine) judge(s *session, e *effects) {
	if len(s.missing(PartM1)) > 0 || s.made() {
		return
	}
	for i, complaint := range s.heard[PartComplaint] {
		if complaint == nil || s.judged[i] {
			continue
		}
		s.judged[i] = true
		h, m1 := s.hearing, slices.Clone(s.heard[PartM1])
		work(m, fmt.Sprintf("%v/%d", s.id, i), e, func() []verdict { return h.judge(i, complaint, m1) }, func(verdicts []verdict, e *effects) {
			for _, v := range verdicts {
				s.convict(e, v.culprit, v.kind, "a complaint is false, or proves a bad share", v.proof)
			}
		})
	}
}

// judge is the same at every honest member: it depends on broadcast messages
// alone. A complaint about a first message that nobody delivered, though its
// accused signed it, is false and cannot be proved so; its accused equivocated,
// which can.
func (h *hearing) judge(author int, complaint *said, m1 []*said) (verdicts []verdict) {
	list, ok := h.accusations(author, complaint.payload)
	if !ok {
		return []verdict{{author, FaultComplaint, h.proof(claim{kind: formMalformed, sender: author, broadcast: *complaint})}}
	}
	for _, a := range list {
		dealing := m1[a.accused].payload
		if a.hash != h.notary.Hash(dealing) {
			verdicts = append(verdicts, verdict{author, FaultComplaint, nil})
			continue
		}
		culprit, kind := h.guilty(author, a, dealing)
		verdicts = append(verdicts, verdict{culprit, kind, h.proof(claim{kind: formJudged, sender: author, broadcast: *complaint, accused: a.accused, dealing: dealing})})
	}
	return verdicts
}

// guilty convicts the author of a complaint or its accused, whose first message dealing is.
func (h *hearing) guilty(author int, a accusation, dealing []byte) (culprit int, kind string) {
	guilty, err := h.params.Judge(chilldkg.SessionID(h.id), author, a.body, dealing)
	if err != nil || guilty == author {
		return author, FaultComplaint
	}
	return guilty, FaultShare
}
