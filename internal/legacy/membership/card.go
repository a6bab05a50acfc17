package membership

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/protocols"
)

const (
	cardPrefix  = "frostcard1:"
	cardVersion = 1
	cardTag     = "frostfed/v1/card"

	maxName     = 32
	maxAddrs    = 8
	maxAddrSize = 128
	// maxCard bounds what a reader allocates for a card: the fixed fields, the
	// longest name and all addresses.
	maxCard = 1 + 1 + maxName + 32 + 33 + 32 + 32 + 8 + 1 + maxAddrs*(1+maxAddrSize) + 3*64
)

// Errors of cards. The text of an error says which field is wrong.
var (
	ErrCard          = errors.New("not a member card")
	ErrCardSignature = errors.New("a signature of the card does not verify")
)

// Card binds a member's keys and addresses.
type Card struct {
	Name     string
	Identity [32]byte // Ed25519 public key: the libp2p identity
	Host     [33]byte // compressed secp256k1 public key
	Overlay  [32]byte // X25519 public key
	Bond     [32]byte // x-only secp256k1 public key
	Issued   uint64   // Unix seconds
	Addrs    []string // multiaddrs where the member listens

	sigIdentity, sigHost, sigBond [64]byte
}

// NewCard makes and signs the card of the member that holds keys. aux returns
// 32 bytes of fresh randomness at each call.
func NewCard(keys *memberkey.Keys, name string, issued uint64, addrs []string, aux func() [32]byte) (*Card, error) {
	c := &Card{Name: name, Overlay: keys.OverlayPublic(), Host: keys.Host.Public(), Issued: issued, Addrs: addrs}
	copy(c.Identity[:], keys.Identity.Public().(ed25519.PublicKey))
	bond := keys.Bond.Public()
	copy(c.Bond[:], bond[1:])
	if err := c.check(); err != nil {
		return nil, err
	}
	h := c.preimage()
	copy(c.sigIdentity[:], ed25519.Sign(keys.Identity, h[:]))
	var err error
	if c.sigHost, err = keys.Host.Sign(h[:], aux()); err != nil {
		return nil, fmt.Errorf("sign card with host key: %w", err)
	}
	if c.sigBond, err = keys.Bond.Sign(h[:], aux()); err != nil {
		return nil, fmt.Errorf("sign card with bond key: %w", err)
	}
	return c, nil
}

// ParseCard reads the text form and verifies every signature.
func ParseCard(text string) (*Card, error) {
	text = strings.TrimSpace(text)
	body, ok := strings.CutPrefix(text, cardPrefix)
	if !ok {
		return nil, fmt.Errorf("%w: it must begin with %q", ErrCard, cardPrefix)
	}
	if len(body) > base64.RawURLEncoding.EncodedLen(maxCard) {
		return nil, fmt.Errorf("%w: longer than %d bytes", ErrCard, maxCard)
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(body)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("%w: damaged text", ErrCard), "copy the whole line again")
	}
	return decodeCard(raw)
}

// String returns the text form, one line.
func (c *Card) String() string {
	return cardPrefix + base64.RawURLEncoding.EncodeToString(c.encode())
}

// NodeID returns the libp2p peer ID of the member in binary form: the identity
// multihash of the protobuf-encoded Ed25519 key (libp2p peer-ids specification).
func (c *Card) NodeID() protocols.NodeID { return NodeIDOf(c.Identity) }

// NodeIDOf returns the peer ID, in binary form, of an Ed25519 public key.
func NodeIDOf(identity [32]byte) protocols.NodeID {
	// multihash identity (0x00), length 36, then protobuf {Type: Ed25519, Data: 32 bytes}
	return protocols.NodeID("\x00\x24\x08\x01\x12\x20" + string(identity[:]))
}

// CheckName returns an error if a member may not have the name.
func CheckName(name string) error {
	if n := len(name); n == 0 || n > maxName {
		return fmt.Errorf("%w: the name has %d characters, it may have 1 to %d", ErrCard, n, maxName)
	}
	if !printable(name, '!') {
		return fmt.Errorf("%w: the name may hold printable ASCII without spaces only", ErrCard)
	}
	return nil
}

// printable reports whether all of s is printable ASCII from a first character on.
func printable(s string, first byte) bool {
	return !slices.ContainsFunc([]byte(s), func(c byte) bool { return c < first || c > '~' })
}

func (c *Card) check() error {
	if err := CheckName(c.Name); err != nil {
		return err
	}
	if len(c.Addrs) > maxAddrs {
		return fmt.Errorf("%w: %d addresses, at most %d", ErrCard, len(c.Addrs), maxAddrs)
	}
	for _, a := range c.Addrs {
		if len(a) > maxAddrSize || !strings.HasPrefix(a, "/") || !printable(a, '!') {
			return fmt.Errorf("%w: %.40q is not a multiaddr", ErrCard, a)
		}
	}
	if !memberkey.ValidPublic(c.Host[:]) || !memberkey.ValidPublic(append([]byte{2}, c.Bond[:]...)) {
		return fmt.Errorf("%w: a key is not on the curve", ErrCard)
	}
	return nil
}

// form is all that is signed.
func (c *Card) form(k *codec.Codec) {
	k.Const(cardVersion)
	codec.Bytes(k, 1, &c.Name)
	k.Fixed(c.Identity[:], c.Host[:], c.Overlay[:], c.Bond[:])
	codec.Int(k, 8, &c.Issued)
	codec.List(k, 1, &c.Addrs, func(a *string) { codec.Bytes(k, 1, a) })
}

func (c *Card) signedForm(k *codec.Codec) {
	c.form(k)
	k.Fixed(c.sigIdentity[:], c.sigHost[:], c.sigBond[:])
}

func (c *Card) preimage() [32]byte { return memberkey.Hash(cardTag, codec.Write(c.form)) }

func (c *Card) encode() []byte { return codec.Write(c.signedForm) }

func decodeCard(raw []byte) (*Card, error) {
	c := new(Card)
	if len(raw) > maxCard {
		return nil, fmt.Errorf("%w: more than %d bytes", ErrCard, maxCard)
	}
	if err := codec.Parse(raw, c.signedForm); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCard, err)
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	h := c.preimage()
	switch {
	case !ed25519.Verify(c.Identity[:], h[:], c.sigIdentity[:]):
		return nil, fmt.Errorf("%w (identity)", ErrCardSignature)
	case !memberkey.Verify(c.Host[:], h[:], c.sigHost[:]):
		return nil, fmt.Errorf("%w (host key)", ErrCardSignature)
	case !memberkey.Verify(append([]byte{2}, c.Bond[:]...), h[:], c.sigBond[:]):
		return nil, fmt.Errorf("%w (bond key)", ErrCardSignature)
	}
	return c, nil
}
