package chilldkg

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// bindingEntrySize is the length of one participant's part of a binding: SHA256(pmsg1) and the proof of knowledge.
const bindingEntrySize = sha256.Size + sigSize

// BindingSize is the length in bytes of the result of [Round1.Binding].
func (p *SessionParams) BindingSize() int { return bindingEntrySize * p.N() }

// Binding returns a proof that the recovery data of this round belongs to its session. The draft has no session IDs, so
// recovery data alone is equally valid for every session with the same parameters.
//
// The binding repeats each participant's proof of knowledge of its nonce, with the hash of the message that the proof
// covers. That proof signs the session ID under the nonce, and the certificate covers the nonce. An honest participant
// uses a nonce in only one session, so a single honest participant suffices to bind the recovery data.
func (r *Round1) Binding() []byte {
	params := r.aggregate.params
	binding := make([]byte, 0, params.BindingSize())
	for _, d := range r.dealings {
		hash := sha256.Sum256(d.bytes[:params.pmsg1Size()])
		binding = append(binding, hash[:]...)
		binding = append(binding, d.bytes[params.pmsg1Size():]...)
	}
	return binding
}

// VerifyBinding checks that recovery data has these parameters and belongs to the given session. It does not check the
// certificate, which is the task of [Recover]. Its error wraps [ErrRecoveryData].
func (p *SessionParams) VerifyBinding(session SessionID, recoveryData, binding []byte) error {
	a, _, err := parseRecovery(recoveryData)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRecoveryData, err)
	}
	if !bytes.Equal(a.params.context, p.context) || len(binding) != p.BindingSize() {
		return fmt.Errorf("%w: it has other parameters", ErrRecoveryData)
	}

	proofs := make([]secp.BatchItem, p.N())
	for id := range proofs {
		entry := binding[id*bindingEntrySize:][:bindingEntrySize]
		message := noncePoKMessageOfHash(session, id, [sha256.Size]byte(entry))
		proofs[id] = secp.BatchItem{Pubkey: a.points[id], Msg: message, Sig: entry[sha256.Size:]}
	}
	if firstInvalid(noncePoK, proofs) >= 0 {
		return fmt.Errorf("%w: it belongs to another session", ErrRecoveryData)
	}
	return nil
}
