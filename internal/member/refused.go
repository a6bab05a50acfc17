package member

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
)

// A RefusedError reports that too many members refused a signing request or voted against a proposal. It wraps
// [ErrRefused].
type RefusedError struct {
	// Request is the hexadecimal ID of the signing request, or the decimal number of the proposal.
	Request string

	// Refusals has one entry for each member that had refused when the request ended.
	Refusals []Refusal

	detail string // human-readable summary, which Error appends to the text of ErrRefused
}

func (e *RefusedError) Error() string {
	if e.detail == "" {
		return ErrRefused.Error()
	}
	return fmt.Sprintf("%v: %s", ErrRefused, e.detail)
}

func (e *RefusedError) Unwrap() error { return ErrRefused }

// A Refusal is one member's part in a [RefusedError].
type Refusal struct {
	Member string // the member's name
	Cause  RefusalCause
	Reason string // human-readable; may be empty
}

// A RefusalCause identifies where a [Refusal] came from. The root package documents the values.
type RefusalCause string

// Refusal causes.
const (
	CauseUnknown     RefusalCause = "unknown"
	CauseValidator   RefusalCause = "validator"
	CauseOperator    RefusalCause = "operator"
	CauseDeadline    RefusalCause = "deadline"
	CauseInvalid     RefusalCause = "invalid"
	CauseUnavailable RefusalCause = "unavailable"
	CauseVote        RefusalCause = "vote"
)

// refusalCause converts the cause of a refusing verdict. The signer's other causes never come with a refusal from an
// honest member running this version.
func refusalCause(cause signer.Cause) RefusalCause {
	switch cause {
	case signer.CauseValidator:
		return CauseValidator
	case signer.CauseOperator:
		return CauseOperator
	case signer.CauseDeadline:
		return CauseDeadline
	case signer.CauseInvalid:
		return CauseInvalid
	case signer.CauseUnavailable:
		return CauseUnavailable
	default:
		return CauseUnknown
	}
}

// refusedError returns the error for a signing request in the Refused state.
func (s Signing) refusedError(status signer.Status) *RefusedError {
	names := s.voterNames(status)
	refused := &RefusedError{
		Request: status.ID.String(),
		detail:  status.Reason + objections(status, names) + "; a signature for the order may still exist",
	}
	for i, v := range status.Verdicts {
		if v.Vote == signer.Refuse {
			refusal := Refusal{Member: names[i], Cause: refusalCause(v.Cause), Reason: v.Reason}
			refused.Refusals = append(refused.Refusals, refusal)
		}
	}
	return refused
}

// proposalRefused returns the error for a proposal that was voted down. Votes in the log don't include reasons, so the
// only one we know is our own objection, which may be nil.
func (v view) proposalRefused(p replica.Proposal, objection error) *RefusedError {
	names := v.names(p.No)
	refused := &RefusedError{
		Request: strconv.FormatUint(uint64(p.ID), 10),
		detail:  fmt.Sprintf("%s voted against proposal %d", strings.Join(names, ", "), p.ID),
	}
	for i, id := range p.No {
		refusal := Refusal{Member: names[i], Cause: CauseVote}
		if id == v.Self && objection != nil {
			refusal.Reason = objection.Error()
		}
		refused.Refusals = append(refused.Refusals, refusal)
	}
	return refused
}
