package verify

import (
	"fmt"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
)

// Evidence checks a file that claims cheating in the federation with an ID. Errors wrap evidence.ErrMalformed,
// evidence.ErrProof or [ErrOtherFederation].
//
// The verdict convicts a peer ID, and any peer can convict itself. So compare Verdict.Culprit with the members that
// you know.
func Evidence(id [32]byte, file []byte) (evidence.Verdict, error) {
	e, err := evidence.Parse(file)
	if err != nil {
		return evidence.Verdict{}, err
	}
	verdict, err := e.Verify(protocols.VerifyIdentity)
	if err != nil {
		return evidence.Verdict{}, err
	}
	if verdict.Federation != id {
		return evidence.Verdict{}, fmt.Errorf("%w, %v", ErrOtherFederation, verdict.Federation)
	}
	return verdict, nil
}
