package sign

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// Errors of Rehearse.
var (
	ErrUnknownKey = errors.New("no such key")
	ErrPartial    = errors.New("this member's partial signature does not verify")
)

// Rehearse tests this member's share of a key. It makes a partial signature of a message in a session with invented
// nonces for the other signers, verifies it, and wipes it. No real session could use that partial signature. rand is a
// cryptographic source.
func (m *Machine) Rehearse(id [32]byte, message []byte, rand io.Reader) error {
	k := m.keys[id]
	if k == nil || !k.usable(k.self) {
		return ErrUnknownKey
	}
	signers := []int{k.self}
	for place := 0; len(signers) < k.T() && place < k.N(); place++ {
		if place != k.self && k.usable(place) {
			signers = append(signers, place)
		}
	}
	slices.Sort(signers)
	own := slices.Index(signers, k.self)
	targets, err := k.bind([]Item{{Message: message}})
	if err != nil {
		return fmt.Errorf("rehearse: %w", err)
	}
	secrets, nonces := make([]secret, len(signers)), make([][]byte, len(signers))
	for i := range signers {
		if secrets[i], nonces[i], err = targets[0].nonce(rand); err != nil {
			return fmt.Errorf("rehearse: %w", err)
		}
		defer secrets[i].Wipe()
	}
	gathered, err := k.gather(nonces)
	if err != nil {
		return fmt.Errorf("rehearse: %w", err)
	}
	signings, err := k.open(signers, targets, [][]byte{gathered})
	if err != nil {
		return fmt.Errorf("rehearse: %w", err)
	}
	psig, err := signings[0].sign(secrets[own])
	defer clear(psig)
	if err != nil {
		return fmt.Errorf("rehearse: %w", err)
	}
	if !signings[0].check(own, nonces[own], psig) {
		return ErrPartial
	}
	return nil
}
