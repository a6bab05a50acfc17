package setupcode

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/membership"
)

// ErrAnswer indicates that an answer didn't come from a session with this setup code. The founder may retry.
var ErrAnswer = errors.New("no response from a founder with this setup code")

// ErrEnded is wrapped by every error that a founder can't recover from, along with one of the reasons below.
var ErrEnded = errors.New("setup ended")

// Reasons why setup can end for a founder.
var (
	ErrFull          = errors.New("all founders have already joined")
	ErrTaken         = errors.New("another founder has the same name")
	ErrDeclined      = errors.New("a founder did not confirm the verification code")
	ErrUnsteady      = errors.New("founders stopped or restarted too many times")
	ErrAlreadyAgreed = errors.New("all founders have already agreed")
	ErrStopped       = errors.New("the founder who started the setup session quit")
	ErrRefused       = errors.New("the setup session rejected this founder's card or nonce")

	// ErrDeceived indicates that the session violated the protocol, which a correct implementation never does.
	ErrDeceived = errors.New("someone may be trying to deceive you")
)

// wireReasons lists the reasons a session can send. Each is encoded as its index.
var wireReasons = []error{nil, ErrFull, ErrTaken, ErrDeclined, ErrUnsteady, ErrAlreadyAgreed, ErrStopped, ErrRefused}

// noReason is the index of nil in wireReasons.
const noReason = 0

// A refusal explains why a founder can't continue. The zero value means that it can.
type refusal struct {
	reason error  // one of wireReasons
	who    string // name of the founder responsible, if any
}

func (r refusal) err() error {
	if r.who == "" {
		return fmt.Errorf("%w: %w", ErrEnded, r.reason)
	}
	return fmt.Errorf("%w: %w: %s", ErrEnded, r.reason, r.who)
}

// layout encodes or decodes a refusal as the reason's index in wireReasons, followed by the name.
func (r *refusal) layout(c *codec.Codec) {
	number := r.wireNumber() // overwritten when decoding
	codec.Int(c, 1, &number)
	codec.Bytes(c, 1, &r.who)

	isKnown := number < len(wireReasons)
	isNameValid := r.who == "" || (number != noReason && membership.CheckName(r.who) == nil)
	c.Check(isKnown && isNameValid)

	if c.Reading() && isKnown {
		r.reason = wireReasons[number]
	}
}

// wireNumber returns the index of the reason in wireReasons.
func (r *refusal) wireNumber() int {
	for i, reason := range wireReasons {
		if errors.Is(r.reason, reason) {
			return i
		}
	}
	return noReason
}

// deceptionError returns the error for a protocol violation by the session.
func deceptionError(detail string) error {
	return fmt.Errorf("%w: %w: %s", ErrEnded, ErrDeceived, detail)
}
