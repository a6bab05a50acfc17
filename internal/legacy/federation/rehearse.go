package federation

import (
	"errors"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/protocols"
)

// RehearsedKey is the result of a rehearsal for one key. Err is nil if this member's share was computed and a partial
// signature with it verifies.
type RehearsedKey struct {
	ID    KeyID
	Label string
	Suite dkg.Suite
	Err   error
}

var errNoShare = errors.New("the share of this member could not be computed from its seed and the records")

// rehearsalMessage is signed with keys outside Bitcoin, which have no message of their
// own. The tag of a request is not in front of it.
const rehearsalMessage = "frostfed/v1/rehearsal"

// Rehearse restores a member from a copy of its records, as a restart would, computes
// its shares, and makes a partial signature with each: for Bitcoin keys of the message
// that their members signed when they were made, whose signature is verified too.
// Nothing of it is sent or stored. It takes as long as a restart. The error is that
// of Restore.
func Rehearse(cfg Config, records []protocols.Record) ([]RehearsedKey, error) {
	const now = 1
	c, e, err := Restore(now, cfg, records)
	if err != nil {
		return nil, err
	}
	for work := e.Work; len(work) > 0; work = work[1:] {
		work = append(work, c.Done(now, work[0].ID, work[0].Run()).Work...)
	}
	var out []RehearsedKey
	seen := make(map[KeyID]bool)
	for _, v := range c.Keys() {
		seen[v.ID] = true
		if v.Phase != PhaseVerifying && v.Phase != dkg.PhaseComplete.String() {
			continue // in the making: there is no share yet
		}
		out = append(out, RehearsedKey{ID: v.ID, Label: v.Label, Suite: v.Suite, Err: c.rehearse(v.ID)})
	}
	for _, k := range c.keys.sorted() { // in use once, and nothing is left of how it was made
		if !seen[k.id] && k.era.making == nil {
			out = append(out, RehearsedKey{ID: k.id, Label: k.label, Err: errNoShare})
		}
	}
	return out, nil
}

func (c *Core) rehearse(id KeyID) error {
	k := c.keys.keys[id]
	if k == nil || !k.active {
		return errNoShare
	}
	message := k.verification.message[:]
	if k.public != nil {
		message = []byte(rehearsalMessage)
	}
	if sig := k.verification.sig; sig != ([64]byte{}) && !memberkey.Verify(k.threshPK[:], message, sig[:]) {
		return errVerification
	}
	return k.signer.sign.Rehearse(id, message, c.cfg.Rand)
}
