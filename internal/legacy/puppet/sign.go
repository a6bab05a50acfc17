package puppet

import (
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
)

// Messages of protocols/frost/sign, from its document.
const (
	signReady, signPSig = 1, 4

	lotAt   = 1                // in all messages
	hashAt  = lotAt + 32 + 4   // in READY the digest, in PSIG the hash of the question
	vouchAt = hashAt + 32      // in PSIG
	psigsAt = vouchAt + 64 + 3 // likewise, after their number and size
)

// lotID names what is signed together.
type lotID [hashAt - lotAt]byte

// sign makes the first partial signature of a PSIG wrong, and vouches for that.
func (p *Puppet) sign(m []byte) {
	if len(m) < vouchAt {
		return
	}
	lot, hash := lotID(m[lotAt:]), m[hashAt:vouchAt]
	if m[0] == signReady {
		p.digests[lot] = [32]byte(hash)
	}
	if m[0] != signPSig || len(m) < psigsAt+32 || !p.signs {
		return
	}
	vouch, psigs, digest := m[vouchAt:][:64], m[psigsAt:], p.digests[lot]
	preimage := func() []byte {
		const tag = "frostfed/v1/sign/psig"
		h := memberkey.Hash(tag, []byte{byte(len(p.self))}, []byte(p.self), digest[:], hash, psigs)
		return slices.Concat([]byte(tag), h[:])
	}
	host := p.signer(preimage(), vouch)
	if host == nil {
		return
	}
	psigs[31] ^= 1
	if sig, err := host.Sign(preimage(), [32]byte{}); err == nil {
		copy(vouch, sig[:])
	}
}

// maxEpochs is more than any demonstration or test has.
const maxEpochs = 32

// signer finds the host key that made a signature, or nil.
func (p *Puppet) signer(preimage, sig []byte) *memberkey.HostKey {
	for number := range uint32(maxEpochs) {
		host, err := p.hostKey(number)
		if err != nil {
			continue // it was destroyed, or never was
		}
		if public := host.Public(); memberkey.Verify(public[:], preimage, sig) {
			return host
		}
	}
	return nil
}
