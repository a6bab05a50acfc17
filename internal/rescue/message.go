package rescue

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/crypto/reshare"
)

// This file implements plans that sign a message with an application key of any suite (spec rescue-7).

// MaxMessage is the maximum length of a plan's message, in bytes.
const MaxMessage = 512 << 10

// ErrNoKey is returned for an unknown key name.
var ErrNoKey = errors.New("key not found in the recovery file")

// IsMessage reports whether the plan signs a message rather than a transaction.
func (p *Plan) IsMessage() bool { return len(p.Inputs) == 0 && len(p.Outputs) == 0 }

// KeyNamed looks up an active or retired key of any suite. It returns ErrNoKey if there isn't one with that name.
func (f *Federation) KeyNamed(name string) (*Key, error) {
	for i, key := range f.File.Keys {
		if key.Name == name {
			return f.AllKeys[i], nil
		}
	}
	return nil, fmt.Errorf("%w: %q", ErrNoKey, name)
}

// NewMessagePlan returns a checked plan for signing a message, unmodified, with an application key. For a Bitcoin key
// the message must be 32 bytes, and no derivation or tweak is applied. It returns the same errors as
// [Federation.NewJob].
func (f *Federation) NewMessagePlan(operators []string, key *Key, message []byte) (*Job, error) {
	if err := f.checkNames(operators); err != nil {
		return nil, err
	}
	return f.complete(&Plan{Key: key.Public, Message: message}, operators)
}

// messageKey returns a message plan's key as a one-element slice.
func (f *Federation) messageKey(p *Plan) ([]*Key, error) {
	for _, key := range f.AllKeys {
		if key.Public == p.Key {
			return []*Key{key}, nil
		}
	}
	return nil, fmt.Errorf("%w: the plan uses a key that is not in your recovery file", ErrRecovery)
}

// deriveMessageTask checks a message plan and sets j.tasks.
func (j *Job) deriveMessageTask() error {
	p := j.Plan
	key := j.Keys[0]
	if key.isTreasury {
		return errors.New("treasury keys can only sign transactions")
	}
	if len(p.Message) > MaxMessage {
		return fmt.Errorf("the message is longer than %d bytes", MaxMessage)
	}

	if key.suite != reshare.Bitcoin {
		public, err := key.sharing.RFC9591(key.suite, key.Threshold)
		if err != nil {
			return err
		}
		j.tasks = []task{&suiteTask{key: public, ids: p.Signers, message: p.Message}}
		return nil
	}

	if len(p.Message) != 32 {
		return fmt.Errorf("the message must be 32 bytes for a Bitcoin key, got %d", len(p.Message))
	}
	t, err := newBitcoinTask(key, p.Signers)
	if err != nil {
		return err
	}
	t.message = p.Message
	j.tasks = []task{&t}
	return nil
}
