package founding

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/membership"
)

// ErrAnswer means that an answer does not come from a meeting with this code. The founder may ask again.
var ErrAnswer = errors.New("no founder with this code answers")

// ErrEnded is wrapped by every error after which a founder cannot continue, together with one of the reasons below.
var ErrEnded = errors.New("the founding has ended")

// The reasons why a founding ends for a founder.
var (
	ErrFull     = errors.New("all founders have joined already")
	ErrTaken    = errors.New("another founder has the same name")
	ErrDeclined = errors.New("a founder did not confirm the check")
	ErrUnsteady = errors.New("founders have stopped or restarted too often")
	ErrFounded  = errors.New("all founders have agreed already")
	ErrStopped  = errors.New("the founder that started the meeting has stopped")
	ErrRefused  = errors.New("the meeting refuses this founder's card or nonce")

	// ErrDeceived means that the meeting has violated the protocol, which a correct program never does.
	ErrDeceived = errors.New("somebody may be trying to deceive you")
)

// wireReasons holds the reasons that a meeting can send. The index is the number on the wire.
var wireReasons = []error{nil, ErrFull, ErrTaken, ErrDeclined, ErrUnsteady, ErrFounded, ErrStopped, ErrRefused}

// A refusal is the reason why a founder cannot continue. The zero value means that the founder can continue.
type refusal struct {
	reason error  // one of wireReasons
	who    string // the name of the founder that caused it, or empty
}

func (r refusal) err() error {
	if r.who == "" {
		return fmt.Errorf("%w: %w", ErrEnded, r.reason)
	}
	return fmt.Errorf("%w: %w: %s", ErrEnded, r.reason, r.who)
}

func (r *refusal) layout(c *codec.Codec) {
	var number int
	for i, reason := range wireReasons {
		if errors.Is(r.reason, reason) {
			number = i
		}
	}

	codec.Int(c, 1, &number)
	codec.Bytes(c, 1, &r.who)

	isNameValid := r.who == "" || (number > 0 && membership.CheckName(r.who) == nil)
	c.Check(number < len(wireReasons) && isNameValid)
	if c.Reading() && number < len(wireReasons) {
		r.reason = wireReasons[number]
	}
}

func deceived(detail string) error { return fmt.Errorf("%w: %w: %s", ErrEnded, ErrDeceived, detail) }
