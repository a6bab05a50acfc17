package membership

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
)

// proofOf verifies evidence and returns the direct operation that submits it to the log.
func (m *Module) proofOf(e *evidence.Evidence) (message, error) {
	verdict, err := e.Verify(m.verify)
	if err != nil {
		return message{}, err
	}
	if verdict.Federation != m.federation {
		return message{}, fmt.Errorf("evidence is for a different federation (%x)", verdict.Federation)
	}
	return message{op: opProof, node: verdict.Culprit, offense: verdict.Kind, evidence: e.Bytes()}, nil
}

// isNewOffense reports whether applying proof would change the state.
func (m *Module) isNewOffense(proof message) bool {
	// After a rollback, honest members vote again in the slots that were lost. Anyone who kept the lost entries could
	// prove that all of them voted twice, so we leave this kind of evidence to the operators (spec membership-3).
	if proof.offense == evidence.KindDoubleVotes {
		return false
	}

	n := m.findConvictable(proof.node)
	return n != nil && !n.hasCause(Cause{Reason: Cheated, Offense: proof.offense})
}

// applyProof convicts the culprit if the proof is valid (spec membership-3).
//
// Verifying evidence can take 0.5 s, and a faulty member could attach some to every command, so we skip verification in
// two cases:
//   - The proof wouldn't change anything. This is why the operation states the culprit and offense ahead of the
//     evidence.
//   - The sender has submitted an invalid proof before. Honest members verify proofs before submitting them.
func (m *Module) applyProof(env module.Env, from module.MemberID, claim message) error {
	sender := m.findActive(from)
	if sender == nil {
		return ErrUnknownNode
	}
	if !m.isNewOffense(claim) {
		return nil
	}
	if sender.sentFalseProof {
		return fmt.Errorf("%w: %s previously submitted an invalid proof", module.ErrForged, sender.Card.Name)
	}

	if err := m.verifyProof(claim); err != nil {
		sender.sentFalseProof = true
		env.Emit(ProofRefused{Sender: sender.Card, Err: err})
		return nil
	}
	m.Convict(env, claim.node, claim.offense)
	return nil
}

// verifyProof returns an error unless the attached evidence proves the claimed culprit and offense.
func (m *Module) verifyProof(claim message) error {
	e, err := evidence.Decode(claim.evidence)
	if err != nil {
		return err
	}
	proved, err := m.proofOf(e)
	if err != nil {
		return err
	}
	if proved.node != claim.node || proved.offense != claim.offense {
		return errors.New("evidence proves a different culprit or offense")
	}
	return nil
}
