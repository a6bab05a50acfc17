package federation

import (
	"fmt"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// canSign reports whether this member can take part in signing with a key now. A nil key cannot.
func (k *key) canSign() bool { return k != nil && k.active && k.signer.alive() }

// approve has this member take part in signing items with a key.
func (c *Core) approve(now protocols.Time, out *Effects, k *key, id RequestID, items ...sign.Item) {
	c.fromSign(now, out, k.signer, k.signer.sign.Approve(now, id, k.id, items))
}

// cancel ends this member's part in signing a request, in whichever era it is signed.
func (c *Core) cancel(now protocols.Time, out *Effects, id RequestID) {
	for e := range c.live() {
		c.fromSign(now, out, e, e.sign.Cancel(now, id))
	}
}

// signed takes signatures of whatever this member approved: a transition, a new key's own message, a
// payment of the log, or a message.
func (c *Core) signed(now protocols.Time, out *Effects, id RequestID, signatures [][]byte) {
	if c.signsTransition(id) {
		c.bonded.transitionSigned(now, out, id, signatures)
		return
	}
	if k := c.keys.verifications[id]; k != nil {
		c.verified(now, out, k, [64]byte(signatures[0])) // of a Bitcoin key
		return
	}
	if m := c.messages[id]; m != nil {
		if m.signatures == nil {
			m.signatures = signatures
			c.saveMessage(out, m)
			out.Out = append(out.Out, RequestSigned{Request: m.id, Kind: KindMessage, Signatures: signatures})
			c.pruneMessages(now, out, m.proposer)
		}
		return
	}
	if w := c.willOf(id); w != nil {
		c.willSigned(out, w, bip340(signatures))
		return
	}
	if cert := c.certificates[id]; cert != nil {
		cert.Sig = [64]byte(signatures[0])
		c.changedWishes()
		return
	}
	if s := c.statement; s != nil && s.request == id {
		s.Sig = [64]byte(signatures[0])
		return
	}
	if l, txid, p := c.paymentOf(id); p != nil && p.approved && p.signed == nil {
		if a := l.state.Attempt(txid); a != nil && !l.finish(out, a, p, bip340(signatures)) {
			// Each signature verified under the key this member computed, so the
			// transaction must pass the script engine: anything else is a bug here.
			panic(fmt.Sprintf("federation: signatures of transaction %s verify but the transaction does not", a.TxID))
		}
	}
}

// signaturesOf returns the signatures of a request, if this member has them on disk: then other members may still need them.
func (c *Core) signaturesOf(id RequestID) [][]byte {
	if k := c.keys.verifications[id]; k != nil && k.verification.done {
		return [][]byte{k.verification.sig[:]}
	}
	if m := c.messages[id]; m != nil {
		return m.signatures
	}
	if w := c.willOf(id); w != nil {
		return encoded(w.signatures)
	}
	if _, _, p := c.paymentOf(id); p != nil {
		return encoded(p.signatures)
	}
	return nil
}

// bip340 returns the signatures of a Bitcoin key.
func bip340(signatures [][]byte) [][64]byte {
	return protocols.Map(signatures, func(sig []byte) [64]byte { return [64]byte(sig) })
}

// encoded is the inverse of bip340.
func encoded(signatures [][64]byte) [][]byte {
	return protocols.Map(signatures, func(sig [64]byte) []byte { return sig[:] })
}
