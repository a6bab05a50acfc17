package keys

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
)

// A part is this node's work in one resharing session. It's computed deterministically from the state and the host
// secret, so the node produces the same direct operations after a restart without storing anything. The exception is
// the proof for skipped members, which is randomized. The log accepts whichever dealing comes first (spec keys-13).
type part struct {
	ceremony uint64
	index    int // session index

	// dealing is the encoded direct operation containing this member's dealing.
	dealing *future[[]byte]

	// response is this node's response to the dealings identified by dealingsID.
	response   *future[response]
	dealingsID module.Hash
}

// A response is what a node computes from t dealings.
type response struct {
	record      []byte // session record, without acknowledgements
	observation []byte // proposes that record as the transcript

	// A participant sets either complaint, which is a fully encoded direct operation, or ack.
	complaint []byte
	ack       *[reshare.AckSize]byte

	// unproven lists the dealers whose proof for the skipped members is invalid. If there are any, nothing else is set.
	unproven []int
}

// advancePart starts the next job that a session needs, if any.
func (r *Reactor) advancePart(local module.Local, s *session, p *part, out *module.Effects) error {
	committee := local.Committee()
	switch {
	case s.isComplete():
		p.dealing, p.response = nil, nil
	case s.needsDealings():
		if p.dealing == nil && r.state.owesDealing(committee, s, local.Self()) {
			return r.startDealing(local, s, p, out)
		}
	case p.response == nil || p.dealingsID != s.dealingsID():
		return r.startResponse(local, s, p, out)
	}
	return nil
}

// startDealing starts the job that reshares this member's shares. It does nothing if those shares are still being
// computed.
func (r *Reactor) startDealing(local module.Local, s *session, p *part, out *module.Effects) error {
	if slices.ContainsFunc(s.keys, func(i int) bool { return r.shareSet(r.state.keys[i]) == nil }) {
		return nil
	}
	params, err := r.state.sessionParams(local, s)
	if err != nil {
		return err
	}

	// Two different proofs for the skipped members must never share a nonce, so each gets fresh randomness
	// (spec resharing-12).
	var aux [32]byte
	if len(r.state.running.skipped) > 0 {
		if _, err := io.ReadFull(r.cfg.Rand, aux[:]); err != nil {
			return fmt.Errorf("read randomness: %w", err)
		}
	}

	loadShares, err := r.sharesToDeal(local, s)
	if err != nil {
		return err
	}
	cfg := r.cfg
	dealer := slices.Index(r.state.dealers(local.Committee()), local.Self())
	msg := directOp{op: opDealing, ceremony: p.ceremony, session: p.index}

	p.dealing = startJob(&r.jobs, out, func() ([]byte, error) {
		shares, err := loadShares()
		if err != nil {
			return nil, err
		}
		defer wipe(shares)
		hostSecret := cfg.HostSecret()
		defer clear(hostSecret[:])

		msg.body, err = params.Deal(dealer, hostSecret[:], shares, aux)
		if err != nil {
			return nil, err
		}
		preimage := evidence.DealingPreimage(params.Federation(), params.ID(), msg.body)
		msg.signature, err = cfg.Sign(preimage)
		if err != nil {
			return nil, err
		}
		return msg.encode(), nil
	})
	return nil
}

// sharesToDeal returns a function that a job calls once to get this member's shares of a session's keys. The job must
// wipe them.
func (r *Reactor) sharesToDeal(view module.View, s *session) (func() ([][]byte, error), error) {
	if c := r.state.running; !c.isReconfiguration() {
		// The new key isn't live yet, so advanceShares hasn't computed its share.
		generated, err := loadRecord(view, c.record)
		if err != nil {
			return nil, err
		}
		hostSecret := r.cfg.HostSecret
		return func() ([][]byte, error) { return generated.secretShares(new(hostSecret())) }, nil
	}

	// The job gets copies of the shares, because advanceShares may wipe the originals while it runs.
	var shares [][]byte
	for _, i := range s.keys {
		key := r.state.keys[i]
		shares = append(shares, bytes.Clone(r.shareSet(key).secrets[key.Position]))
	}
	return func() ([][]byte, error) { return shares, nil }, nil
}

// startResponse starts the job that combines the dealings and, if this node is a participant, checks its shares.
func (r *Reactor) startResponse(local module.Local, s *session, p *part, out *module.Effects) error {
	params, err := r.state.sessionParams(local, s)
	if err != nil {
		return err
	}

	p.dealingsID = s.dealingsID()
	job := responseJob{params: params}
	job.observation = transcriptObservation{ceremony: p.ceremony, session: p.index, dealingsID: p.dealingsID}
	for _, d := range s.dealings {
		job.dealers = append(job.dealers, d.dealer)
		job.dealings = append(job.dealings, local.Blob(d.blob))
		job.parsed = append(job.parsed, d.parsed)
	}
	if c := r.state.running; c.indexOf(local.Self()) >= 0 && !c.skips(local.Self()) {
		job.hostSecret = r.cfg.HostSecret
	}
	p.response = startJob(&r.jobs, out, job.run)
	return nil
}

// A responseJob contains all the inputs needed to compute a response.
type responseJob struct {
	params      *reshare.Session
	observation transcriptObservation // without the record
	dealers     []int
	dealings    [][]byte
	parsed      []*reshare.Dealing // nil for a dealing that isn't cached
	hostSecret  func() [32]byte    // nil for a departing or skipped member, which doesn't acknowledge
}

func (j responseJob) run() (response, error) {
	dealings := make([]*reshare.Dealing, len(j.dealings))
	copy(dealings, j.parsed)
	for i, raw := range j.dealings {
		if dealings[i] != nil {
			continue
		}
		parsed, err := j.params.CheckDealing(j.dealers[i], raw)
		if err != nil {
			return response{}, err
		}
		dealings[i] = parsed
	}

	// Combine verifies the proofs for the skipped members. Without a transcript, this node can't vote or acknowledge,
	// so the dealer of a bad proof becomes late (spec keys-13).
	transcript, err := j.params.Combine(dealings)
	if invalid, ok := errors.AsType[*reshare.EncryptionError](err); ok {
		return response{unproven: invalid.Dealers}, nil
	}
	if err != nil {
		return response{}, err
	}
	j.observation.record = record{keys: transcript.Keys(), data: transcript.Bytes()}.encode()
	r := response{record: j.observation.record, observation: codec.Write(j.observation.layout)}
	if j.hostSecret == nil {
		return r, nil
	}

	hostSecret := j.hostSecret()
	defer clear(hostSecret[:])
	var aux [32]byte // constant, so that the direct operation is the same after a restart
	ack, err := transcript.Acknowledge(hostSecret[:], aux)
	if !errors.Is(err, reshare.ErrShare) {
		r.ack = &ack
		return r, err
	}

	// A dealer gave us a bad share. The complaint proves to everyone which dealer it was (spec keys-4).
	msg := directOp{op: opComplaint, ceremony: j.observation.ceremony, session: j.observation.session}
	msg.body, err = j.params.Complain(dealings, hostSecret[:], aux)
	if err != nil {
		return response{}, err
	}
	r.complaint = msg.encode()
	return r, nil
}

// currentResponse returns this node's response to the session's current dealings, if it's ready.
func (p *part) currentResponse(s *session) (response, bool) {
	r, ok := p.response.get()
	return r, ok && !s.isComplete() && p.dealingsID == s.dealingsID()
}

// responseOp returns a participant's complaint or acknowledgement if it isn't in the state yet, or nil otherwise.
func (p *part) responseOp(view module.View, s *session, receiver int) []byte {
	r, ok := p.currentResponse(s)
	if !ok {
		return nil
	}
	if r.ack == nil {
		return r.complaint
	}
	if s.hasAck(receiver) {
		return nil
	}

	// We only checked our shares in the transcript we computed ourselves, so don't acknowledge any other (spec keys-5).
	if !bytes.Equal(view.Blob(s.transcript), r.record) {
		return nil
	}
	msg := directOp{op: opAck, ceremony: p.ceremony, session: p.index, subject: s.transcript, signature: *r.ack}
	return msg.encode()
}
