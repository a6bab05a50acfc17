package federation

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// The members certify the pool's address for pool nodes that cannot ask a member whom they trust, see
// pool.Certificate. All compute the same certificates from log and chain, so nobody has to propose one. Any member that
// has the signature brings it to the log.

const certificateTag = "frostfed/v1/pool/certificate"

// certify has the members sign what the log lacks. The key of an epoch signs for its own address, and once the next
// epoch is final for that one's.
func (l *log) certify(now protocols.Time, out *Effects) {
	c := l.core
	if !l.state.Pooled() || c.bonded != nil && (!c.bonded.alive || c.rereading()) {
		return
	}
	to, ok := c.poolOutput()
	if !ok {
		return
	}
	if l.era == c.acting {
		if l.era.number == 0 || c.height() >= c.bonded.since+bitcoin.Height(c.terms().Final) { // else From could still change
			l.sayAddress(now, out, c.poolKey(), to.OutputKey, c.firstPaid(), c.certifiedUntil(c.height()))
		}
		return
	}
	if !c.outlived(l.era, c.height()) || l.era.number+1 != c.acting.number {
		return
	}
	k := c.bonded.keyMade(l.era.state.Key)
	if old, from, ok := c.formerPoolKey(); ok && !c.certifies(old) {
		// The pool's first reward came after the transition, so the log of this epoch was not there to certify its address. No
		// certificate counts unless others lead to its signer.
		l.sayAddress(now, out, k, old, from, c.firstPaid()-1)
	}
	l.sayAddress(now, out, k, to.OutputKey, c.firstPaid(), c.certifiedUntil(0))
}

// sayAddress has the members sign with a key that blocks pay an address of the pool.
func (l *log) sayAddress(now protocols.Time, out *Effects, k *key, to [32]byte, first, until bitcoin.Height) {
	c := l.core
	if !k.canSign() {
		return
	}
	from, err := k.known.Derive(treasury.PoolPath)
	if err != nil {
		return
	}
	cert := &pool.Certificate{Signer: from.OutputKey, Key: to, From: first, Until: until}
	message := cert.Message()
	id := RequestID(memberkey.Hash(certificateTag, cert.Signer[:], message[:]))
	if c.certificates[id] != nil {
		return
	}
	for _, old := range protocols.SortedIDs(c.certificates) { // it said the same for less long
		if x := c.certificates[old]; x.Signer == cert.Signer && x.Key == cert.Key {
			delete(c.certificates, old)
			c.fromSign(now, out, k.signer, k.signer.sign.Cancel(now, old))
		}
	}
	if slices.ContainsFunc(c.PoolCertificates(), func(x pool.Certificate) bool {
		return x.Signer == cert.Signer && x.Key == cert.Key && x.Until >= cert.Until
	}) {
		return
	}
	c.certificates[id] = cert
	c.approve(now, out, k, id, sign.Item{Message: message[:], Tweaks: from.Tweaks, XOnly: from.XOnly})
}

// certifies reports whether the log of the current epoch has a certificate of an address.
func (c *Core) certifies(key [32]byte) bool {
	return slices.ContainsFunc(c.PoolCertificates(), func(x pool.Certificate) bool { return x.Key == key })
}

// certified lists the certificates that are signed, for the log. It leaves out those that the others would refuse, and with
// them all that this member wants: see treasury.View.PoolKey.
func (l *log) certified() (out []treasury.Op) {
	to, ok := l.core.poolOutput()
	if l.era != l.core.acting || !ok {
		return nil
	}
	old, _, known := l.core.formerPoolKey()
	for _, id := range protocols.SortedIDs(l.core.certificates) {
		cert := l.core.certificates[id]
		if cert.Sig != ([64]byte{}) && (cert.Key == to.OutputKey || known && cert.Key == old && cert.Signer == old) {
			out = append(out, treasury.Certify{Certificate: *cert})
		}
	}
	return out
}

// certifiedUntil returns the last block that surely pays the pool's address, as far as that is known at a height.
// It grows in steps, so that members at different blocks sign the same. See lastPaid.
func (c *Core) certifiedUntil(height bitcoin.Height) bitcoin.Height {
	if c.bonded == nil {
		return pool.NoEnd
	}
	from, step := c.bonded.since+bitcoin.Height(c.terms().MinEpoch), max(1, min(poolPeriod, c.surelyLate())/2)
	if height > from {
		from += (height - from) / step * step
	}
	return c.poolSwitch(from+1) - 1
}

// PoolCertificates lead pool nodes from addresses that the pool had to newer ones, see pool.Follow. Treat them as read-only.
func (c *Core) PoolCertificates() []pool.Certificate {
	if c.acting.log == nil {
		return nil
	}
	return c.acting.log.state.Certificates()
}
