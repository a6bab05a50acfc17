package memberkey

import (
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
)

// ErrErased means a host key that was destroyed.
var ErrErased = errors.New("this host key was erased")

// maxAhead bounds how far ahead of the first key a ratchet is asked: it counts epochs.
const maxAhead = 1 << 16

// Ratchet makes host keys in a row. Each key and the state after it follow from the
// state by one-way functions, so a member that destroys a state destroys its key and can still
// make all later ones:
//
//	state(i+1) = HKDF(state(i), "frostfed/v1/hosts/next")
//	key(i)     = HKDF(state(i), "frostfed/v1/hosts/key/" + counter), the first that is a valid scalar
//
// Unlike the keys of Derive they must not follow from the seed, which nobody destroys.
type Ratchet struct {
	number uint32 // of the first key that is left
	state  [32]byte
}

// NewRatchet returns the ratchet whose first key has that number, from a state of 32
// random bytes or that State returned.
func NewRatchet(number uint32, state [32]byte) (*Ratchet, error) {
	if allZero(state[:]) {
		return nil, ErrSeed
	}
	return &Ratchet{number, state}, nil
}

// Format keeps the state out of logs and errors, whatever the verb.
func (r Ratchet) Format(f fmt.State, _ rune) { fmt.Fprint(f, "(host keys)") }

// MarshalJSON refuses: no key leaves by reflection.
func (r Ratchet) MarshalJSON() ([]byte, error) { return nil, ErrSecret }

// State returns the number of the first key that is left, and a copy of the secret to
// store. The caller wipes it.
func (r *Ratchet) State() (number uint32, state [32]byte) { return r.number, r.state }

// Key returns a host key. It returns ErrErased for one that was destroyed.
func (r *Ratchet) Key(number uint32) (HostKey, error) {
	at, err := r.at(number)
	if err != nil {
		return HostKey{}, err
	}
	defer clear(at[:])
	for i := 0; ; i++ {
		b, err := ratchet(at, "key/"+strconv.Itoa(i))
		if err != nil {
			return HostKey{}, err
		}
		key, ok := hostKey(b[:])
		clear(b[:])
		if ok {
			return key, nil
		}
	}
}

// Erase destroys the keys up to the one with that number; it is no error if they are
// gone.
func (r *Ratchet) Erase(number uint32) error {
	if number < r.number {
		return nil
	}
	next, err := r.at(number + 1)
	if err != nil {
		return err
	}
	r.number, r.state = number+1, next
	clear(next[:])
	return nil
}

// at is the state before the key with that number.
func (r *Ratchet) at(number uint32) (state [32]byte, err error) {
	if number < r.number {
		return state, ErrErased
	}
	if number-r.number > maxAhead {
		return state, fmt.Errorf("host key %d is too far ahead of %d", number, r.number)
	}
	state = r.state
	for range number - r.number {
		if state, err = ratchet(state, "next"); err != nil {
			return state, err
		}
	}
	return state, nil
}

func ratchet(state [32]byte, label string) (out [32]byte, err error) {
	b, err := hkdf.Key(sha256.New, state[:], nil, "frostfed/v1/hosts/"+label, len(out))
	if err != nil {
		return out, fmt.Errorf("derive host key: %w", err)
	}
	copy(out[:], b)
	clear(b)
	return out, nil
}
