package keys

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file implements the module's side of resharing, which gives the next committee shares of the existing keys.
// First, t members each split their own share among the receivers and publish the encrypted pieces as a dealing. The
// members then vote on the transcript, which combines those dealings. Finally, each receiver checks its new shares and
// either acknowledges them or complains. A valid complaint removes the bad dealing, and another member's takes its
// place. The same steps give skipped members their shares of a new application key; see skip.go.

// applyDealing stores a member's dealing if the session still needs one (spec keys-3).
func (m *Module) applyDealing(env module.Env, s *session, from module.MemberID, msg directOp) error {
	committee := env.Committee()
	dealer := slices.Index(m.dealers(committee), from)
	if dealer < 0 || slices.Contains(m.convicted, from) {
		return ErrSender
	}
	if !s.needsDealings() || s.dealingOf(dealer) != nil {
		return nil
	}

	params, err := m.sessionParams(env, s)
	if err != nil {
		return err
	}
	if !m.verify(from, evidence.DealingPreimage(committee.Federation, params.ID(), msg.body), msg.signature[:]) {
		return fmt.Errorf("keys: verify dealing signature: %w", module.ErrForged)
	}
	parsed, err := params.CheckDealing(dealer, msg.body)
	if err != nil {
		return fmt.Errorf("keys: verify dealing: %w: %w", module.ErrForged, err)
	}

	blob := env.PutBlob(bytes.Clone(msg.body))
	s.dealings = append(s.dealings, &dealing{dealer: dealer, signature: msg.signature, blob: blob, parsed: parsed})
	return nil
}

// checkTranscript decodes an observation and returns it along with the session that's waiting for it.
//
// The module doesn't compute the transcript itself, because that takes seconds in a large committee. Each voter has
// already computed it in a job, and each receiver recomputes it before acknowledging.
func (m *Module) checkTranscript(raw []byte) (*session, transcriptObservation, error) {
	var o transcriptObservation
	if !codec.Read(raw, o.layout) {
		return nil, o, ErrMalformed
	}
	s, err := m.session(o.ceremony, o.session)
	if err != nil {
		return nil, o, err
	}

	awaitsTranscript := len(s.dealings) == s.threshold && s.transcript == noBlob
	if !awaitsTranscript || o.dealingsID != s.dealingsID() {
		return nil, o, ErrStale
	}
	return s, o, nil
}

func (m *Module) decideTranscript(env module.Env, raw []byte) error {
	s, observation, err := m.checkTranscript(raw)
	if err != nil {
		return err
	}
	s.transcript = env.PutBlob(bytes.Clone(observation.record))

	// Free the decoded dealings now, because one absent participant can keep every session open indefinitely. A late
	// response or complaint decodes them again from their blobs.
	for _, d := range s.dealings {
		d.parsed = nil
	}
	return nil
}

// applyComplaint convicts the dealer if the complaint proves that a share is bad. Otherwise, no one is convicted (spec
// keys-4).
func (m *Module) applyComplaint(env module.Env, s *session, msg directOp) error {
	params, err := m.sessionParams(env, s)
	if err != nil {
		return err
	}
	_, dealer, ok := params.ComplaintParties(msg.body)
	if !ok {
		return ErrMalformed
	}
	d := s.dealingOf(dealer)
	if d == nil {
		return ErrStale
	}

	if d.parsed == nil {
		d.parsed, err = params.CheckDealing(dealer, env.Blob(d.blob))
		if err != nil {
			return fmt.Errorf("%w: %w", errRecord, err)
		}
	}
	if err := params.VerifyComplaint(d.parsed, msg.body); err != nil {
		return fmt.Errorf("keys: verify complaint: %w: %w", module.ErrForged, err)
	}

	culprit := m.dealers(env.Committee())[dealer]
	env.Emit(DealerConvicted{Ceremony: m.running.number, Dealer: culprit})
	env.Emit(evidence.FromDealing(params, culprit, env.Blob(d.blob), d.signature, msg.body))
	if m.running.isReconfiguration() {
		m.convicted = append(m.convicted, culprit)
		for _, s := range m.running.sessions {
			s.dropDealing(dealer)
		}
	} else {
		// There may be no other dealer to take its place. It isn't added to m.convicted, because the next handover may
		// need its shares (spec keys-13).
		m.skip(env, culprit)
	}
	m.members.Convict(env, culprit, evidence.KindBadDealing)
	return nil
}

// dropDealing removes the dealer's dealing from the session, if present, along with the transcript and acknowledgements
// that depend on it.
func (s *session) dropDealing(dealer int) {
	if i := slices.Index(s.dealings, s.dealingOf(dealer)); i >= 0 {
		s.dealings = slices.Delete(s.dealings, i, i+1)
		s.transcript = noBlob
		s.parsedTranscript = nil
		s.acks = nil
	}
}

// applyAck stores a participant's acknowledgement of the current transcript. The session is complete once every
// participant that isn't skipped has acknowledged it (spec keys-5).
func (m *Module) applyAck(env module.Env, s *session, from module.MemberID, msg directOp) error {
	receiver := m.running.indexOf(from)
	if receiver < 0 || m.running.skips(from) {
		return ErrSender
	}
	if s.transcript == noBlob || s.transcript != msg.subject {
		return ErrStale
	}
	if s.hasAck(receiver) {
		return nil
	}

	if s.parsedTranscript == nil {
		r, err := loadRecord(env, s.transcript)
		if err != nil {
			return err
		}
		s.parsedTranscript, err = reshare.ParseTranscript(r.data)
		if err != nil {
			return fmt.Errorf("%w: %w", errRecord, err)
		}
	}
	if !s.parsedTranscript.VerifyAck(receiver, msg.signature) {
		return fmt.Errorf("keys: verify acknowledgement: %w", module.ErrForged)
	}

	// A quorum of acknowledgements isn't enough. A faulty dealer could give an offline participant a bad share and then
	// stop responding, which can leave fewer usable shares than the threshold (spec resharing-9). Skipped participants
	// are covered by the dealers' proofs instead (spec resharing-12).
	acks := append(slices.Clone(s.acks), ack{receiver: receiver, signature: msg.signature})
	if len(acks) < len(m.running.present()) {
		s.acks = acks
		return nil
	}
	if err := s.complete(env, acks); err != nil {
		return err
	}
	m.finishApplicationKey(env)
	return nil
}

// complete builds the record from the transcript and all acknowledgements, and discards everything else.
func (s *session) complete(env module.Env, acks []ack) error {
	signatures := make([][reshare.AckSize]byte, len(s.parsedTranscript.Receivers()))
	for _, a := range acks {
		signatures[a.receiver] = a.signature
	}

	r, err := loadRecord(env, s.transcript)
	if err != nil {
		return err
	}
	r.data, err = s.parsedTranscript.Record(signatures)
	if err != nil {
		return fmt.Errorf("%w: %w", errRecord, err)
	}

	blob := env.PutBlob(r.encode())
	*s = session{keys: s.keys, threshold: s.threshold, record: blob}
	return nil
}
