package keys

import (
	"bytes"
	"errors"
	"slices"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
)

// A part is this node's work in one resharing session. It's computed deterministically from the state and the host
// secret, so the node produces the same direct operations after a restart without storing anything.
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

	// The job gets copies of the shares, because advanceShares may wipe the originals while it runs.
	var shares [][]byte
	for _, i := range s.keys {
		key := r.state.keys[i]
		shares = append(shares, bytes.Clone(r.shareSet(key).secrets[key.Position]))
	}
	cfg := r.cfg
	dealer := slices.Index(local.Committee().Members, local.Self())
	msg := directOp{op: opDealing, ceremony: p.ceremony, session: p.index}

	p.dealing = startJob(&r.jobs, out, func() ([]byte, error) {
		defer wipe(shares)
		hostSecret := cfg.HostSecret()
		defer clear(hostSecret[:])

		var err error
		msg.body, err = params.Deal(dealer, hostSecret[:], shares, [32]byte{}) // nobody is absent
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
	if r.state.running.indexOf(local.Self()) >= 0 {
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
	hostSecret  func() [32]byte    // nil for a departing member, which doesn't receive a share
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

	transcript, err := j.params.Combine(dealings)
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

	// A dealer gave us a bad share. The complaint proves to everyone which dealer it was (spec K4).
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

	// We only checked our shares in the transcript we computed ourselves, so don't acknowledge any other (spec K5).
	if !bytes.Equal(view.Blob(s.transcript), r.record) {
		return nil
	}
	msg := directOp{op: opAck, ceremony: p.ceremony, session: p.index, subject: s.transcript, signature: *r.ack}
	return msg.encode()
}
