package pool

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
)

// The pool's address changes when the members of a federation do. Pool nodes without a member of their own follow it by
// certificates: the key of an address says which one is next, and for how long blocks may pay it. A pool node that
// knows one address needs to trust nobody else.

// Certificate says which blocks pay an address of the pool. The members sign it with the key of the address before,
// or of the same one.
type Certificate struct {
	Signer [32]byte       // output key of a Taproot address, x-only
	Key    [32]byte       // the same of the address that the blocks pay
	From   bitcoin.Height // first block that pays it; the one before is the last for the address before
	Until  bitcoin.Height // last block that surely pays it; NoEnd: any
	Sig    [64]byte       // BIP 340, of Message with Signer
}

// NoEnd is Certificate.Until of a federation whose members never change.
const NoEnd bitcoin.Height = math.MaxUint32

const certificateTag = "frostfed/v1/pool/address"

// Message returns what the members sign.
func (c *Certificate) Message() [32]byte {
	return memberkey.Hash(certificateTag, c.Key[:], binary.BigEndian.AppendUint32(nil, uint32(c.From)), binary.BigEndian.AppendUint32(nil, uint32(c.Until)))
}

// Valid reports whether the signature is right.
func (c *Certificate) Valid() bool {
	message := c.Message()
	return memberkey.Verify(append([]byte{2}, c.Signer[:]...), message[:], c.Sig[:])
}

// Errors of Follow.
var (
	ErrUncertified = errors.New("no certificate says that the block pays this address of the pool, or one that follows it")
	ErrCertificate = errors.New("a certificate of the pool's address has a wrong signature")
)

// Follow returns the output key of the address that a block pays, from one that is trusted, and the last block that surely
// pays it. If that is below height, nobody knows yet which address the block pays. With height NoEnd it returns the newest
// address. Certificates that do not lead on from the trusted one count for nothing. Errors are ErrUncertified and ErrCertificate.
func Follow(from [32]byte, certificates []Certificate, height bitcoin.Height) (key [32]byte, until bitcoin.Height, _ error) {
	for range certificates { // each leads on once
		next, after := from, until
		for _, c := range certificates {
			switch {
			case c.Signer != from:
			case !c.Valid():
				return key, 0, ErrCertificate
			case c.From > height && c.Key == from:
				return key, 0, ErrUncertified // blocks pay it later
			case c.From > height:
				until = max(until, c.From-1)
			case c.Key == from:
				until = max(until, c.Until)
			default:
				next, after = c.Key, c.Until
			}
		}
		if next == from {
			break
		}
		from, until = next, after
	}
	if until == 0 {
		return key, 0, ErrUncertified
	}
	return from, until, nil
}
