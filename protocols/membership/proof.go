package membership

import (
	"fmt"

	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxProofSize is the size in bytes of the largest statement that a command of the log can carry (R3).
const maxProofSize = 224 << 10

// proofOf verifies evidence, and returns the statement that puts it into the log.
func (m *Module) proofOf(e *evidence.Evidence) (message, error) {
	verdict, err := e.Verify(m.verify)
	if err != nil {
		return message{}, err
	}
	if verdict.Federation != m.federation {
		return message{}, fmt.Errorf("the evidence is about another federation, %s", verdict.Federation)
	}
	return message{op: opProof, node: verdict.Culprit, offence: verdict.Kind, evidence: e.Bytes()}, nil
}

// isNews reports whether a proof would change the state.
func (m *Module) isNews(proof message) bool {
	n := m.active(proof.node)
	return n != nil && !n.hasCause(Cause{Reason: Cheated, Offence: proof.offence})
}

// applyProof convicts the culprit of a valid proof (M3).
//
// The statement names the culprit and the offence in front of the evidence. All members usually send the same proof,
// and a faulty member could repeat it for ever, so a proof that would change nothing is not verified.
func (m *Module) applyProof(env module.Env, claim message) error {
	if !m.isNews(claim) {
		return nil
	}
	e, err := evidence.Decode(claim.evidence)
	if err != nil {
		return fmt.Errorf("%w: %w", module.ErrForged, err)
	}
	proved, err := m.proofOf(e)
	if err != nil {
		return fmt.Errorf("%w: %w", module.ErrForged, err)
	}
	if proved.node != claim.node || proved.offence != claim.offence {
		return fmt.Errorf("%w: the evidence shows another culprit or offence", module.ErrForged)
	}
	m.Convict(env, proved.node, proved.offence)
	return nil
}
