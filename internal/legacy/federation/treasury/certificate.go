package treasury

import (
	"slices"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// The log keeps the certificates of the pool's address, so that all members show the same ones to pool nodes, whenever
// they joined. Each epoch hands them on to the next.

// Certify brings a certificate that the members signed.
type Certify struct{ pool.Certificate }

func (o *Certify) form(c *codec.Codec) { formCertificate(c, &o.Certificate) }

func formCertificate(c *codec.Codec, x *pool.Certificate) {
	c.Fixed(x.Signer[:], x.Key[:])
	codec.Int(c, 4, &x.From, &x.Until)
	c.Fixed(x.Sig[:])
}

// Certificates lists the certificates of the pool's addresses, the oldest first. Treat it as read-only.
func (s *State) Certificates() []pool.Certificate { return s.certificates }

// fold keeps a certificate if it says more than another one, and its signer is an address of the pool.
func (o Certify) fold(s *State, _ int) bool {
	i := slices.IndexFunc(s.certificates, func(c pool.Certificate) bool { return c.Signer == o.Signer && c.Key == o.Key })
	known := o.Signer == o.Key || slices.ContainsFunc(s.certificates, func(c pool.Certificate) bool { return c.Key == o.Signer })
	switch {
	case i >= 0 && o.Until > s.certificates[i].Until:
		s.certificates = slices.Clone(s.certificates) // clones of the State share it
		s.certificates[i] = o.Certificate
	case i < 0 && known:
		s.certificates = append(slices.Clip(s.certificates), o.Certificate)
	default:
		return false
	}
	return true
}

// Pooled reports whether a pool ever paid this federation, as far as the log knows.
func (s *State) Pooled() bool {
	return len(s.certificates) > 0 || len(s.rewards) > 0 || s.payday.count > 0
}

// judgeCertify checks that a certificate is signed, and names the address that this member knows. The key of the last epoch
// may certify its own address too: if the pool's first reward came there after the transition, nothing else leads on from it.
func (s *State) judgeCertify(o Certify, v *sight) error {
	key, ok := v.PoolKey()
	named := key == o.Key
	if !named && o.Signer == o.Key {
		former, known := v.FormerPoolKey()
		named = former == o.Key || !known // the other members know, and payments must not wait for this one
	}
	if !ok || !named {
		return waits("the pool's address that a certificate names is not here")
	}
	if !o.Valid() {
		return invalid("the signature of a certificate of the pool's address does not verify")
	}
	return nil
}
