package federation

import (
	"errors"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// Before the first address of a new key is shown, its members sign something with
// it: what was generated can then be used, by t of those that will have to, with
// the shares as they compute them and over the network as it is. What they sign
// says which key, so it means nothing else, and it is the untweaked key that signs
// it, under which no coin lies. Each member computes the message from its own part
// of the ceremony and approves it by rule; nothing of it comes from a peer.
//
// The signature is kept with the key, also for members that were away when it was made.
const (
	verificationTag        = "frostfed/v1/key verification"
	verificationRequestTag = "frostfed/v1/key verification request"
)

// Phases of a key beside those of its generation.
const (
	PhaseVerifying = "verifying" // the members sign with it for the first time
	PhaseAccused   = "accused"   // this member accuses somebody
	PhaseExcluded  = "excluded"  // somebody was excluded
)

// verification is the progress of a key's first signature.
type verification struct {
	done    bool
	sig     [64]byte // zero for a key that was in use before members did this
	message [32]byte // once the key is active
}

// verificationMessage returns the message that the members sign with a new key:
//
//	H[frostfed/v1/key verification](context 32 | key 32 | t 1 | thresh_pk 33 | n 1 | n * (member 1, pubshare 33))
//
// Recovery data would name the ceremony too, but members may hold different
// certificates for one key: what it certifies is all here.
func (e *era) verificationMessage(event dkg.KeyActive) [32]byte {
	text := append([]byte{byte(event.T)}, event.ThreshPK[:]...)
	text = append(text, byte(len(event.Participants)))
	for i, id := range event.Participants {
		text = append(append(text, byte(e.scope.Index(id))), event.PubShares[i][:]...)
	}
	return memberkey.Hash(verificationTag, e.context[:], event.SessionID[:], text)
}

// VerificationRequest is the ID under which the members of a key sign it. No
// proposer can choose it: other requests are hashed under another tag.
func VerificationRequest(id KeyID) RequestID {
	return RequestID(memberkey.Hash(verificationRequestTag, id[:]))
}

// ready reports whether a key may be used to receive coins.
func (k *key) ready() bool { return k.active && k.verification.done && k.era.making == nil }

func (k *key) signs() bool { return k.ready() || k.public != nil }

// verify has the key sign, unless it did.
func (c *Core) verify(now protocols.Time, out *Effects, k *key) {
	if k.verification.done {
		out.Out = append(out.Out, KeyReady{Key: k.id, Label: k.label, Acks: len(k.participants)})
		c.keyIsThere(now, out, k)
		return
	}
	out.Out = append(out.Out, KeyProgress{Ceremony: k.ceremony, Phase: PhaseVerifying})
	c.fromSign(now, out, k.signer, k.signer.sign.Approve(now, VerificationRequest(k.id), k.id, []sign.Item{{Message: k.verification.message[:]}}))
}

// verified takes the signature: the last thing before addresses.
func (c *Core) verified(now protocols.Time, out *Effects, k *key, sig [64]byte) {
	if k.verification.done {
		return
	}
	k.verification.done, k.verification.sig = true, sig
	c.saveKey(out, k)
	out.Out = append(out.Out, KeyReady{Key: k.id, Label: k.label, Acks: len(k.participants), Fresh: true})
	c.keyIsThere(now, out, k)
}

var errVerification = errors.New("the verification signature of a key does not verify")
