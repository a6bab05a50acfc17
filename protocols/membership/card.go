package membership

import (
	"crypto/ecdh"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	cardPrefix = "frostcard1:"
	tagCard    = "frostfed/v1/card"

	// A card's first byte indicates whether it includes a refund address.
	plainCard      = 1
	cardWithRefund = 2

	maxRefundSize = 90 // longest BIP 173 address
	maxNameSize   = 32
	maxAddrSize   = 128

	// maxCardSize is the encoded size of a card with every field at its maximum length.
	maxCardSize = 1 + // kind
		1 + maxRefundSize + 64 + // Refund and its signature
		1 + maxNameSize + // Name
		32 + 33 + 32 + 32 + // Identity, Host, Overlay and Bond
		8 + // Issued
		1 + MaxCardAddrs*(1+maxAddrSize) + // Addrs
		3*64 // signatures
)

// MaxCardAddrs is the maximum number of addresses on a card.
const MaxCardAddrs = 8

// Card errors. They're wrapped with details identifying the offending field.
var (
	ErrCard          = errors.New("not a member card")
	ErrCardSignature = errors.New("invalid card signature")
	ErrNameTaken     = errors.New("name already in use")
	ErrKeyTaken      = errors.New("key already in use")
)

// A Card (member card) introduces a node to a federation by binding a name to the node's public keys and addresses.
// It's signed by the identity, host and bond keys, which prevents anyone from claiming another node's key. Cards don't
// contain secrets.
//
// Create cards with [NewCard], [ParseCard] or [DecodeCard], and don't modify them afterward.
type Card struct {
	// Name must pass [CheckName] and be unique within the federation.
	Name string

	// Identity is the Ed25519 key that authenticates libp2p connections and signs commands and votes.
	Identity [32]byte

	// Host is the node's ChillDKG host key, a compressed secp256k1 key. Key shares are encrypted to it.
	Host [33]byte

	// Overlay is the X25519 key used to encrypt messages that are relayed by other members.
	Overlay [32]byte

	// Bond is the x-only secp256k1 key that owns the member's bond, if the federation has bonds.
	Bond [32]byte

	// Refund is the address in the operator's own wallet that the bond is returned to. Only federations with bonds
	// require it and check that it's valid for their network.
	Refund memberkey.RefundAddress

	// Issued is the card's creation time in Unix seconds, according to the node's own clock.
	Issued uint64

	// Addrs lists up to 8 multiaddrs that the node was listening on when the card was created.
	Addrs []string

	identitySig, hostSig, bondSig [64]byte
}

// NewCard returns a signed card for the node that owns keys. random supplies BIP 340 auxiliary data and must return 32
// fresh random bytes on every call. If the name or an address is invalid, the error wraps [ErrCard].
func NewCard(keys *memberkey.Keys, name string, issued uint64, addrs []string, random func() [32]byte) (*Card, error) {
	bond := keys.Bond.Public()
	c := &Card{
		Name:     name,
		Identity: [32]byte(keys.Identity.Public().(ed25519.PublicKey)),
		Host:     keys.Host.Public(),
		Overlay:  keys.OverlayPublic(),
		Bond:     [32]byte(bond[1:]), // without the parity byte
		Issued:   issued,
		Addrs:    slices.Clone(addrs),
	}
	return c.sign(keys, random)
}

// WithRefundAddress returns a re-signed copy of the card with the given refund address, or c itself if address is
// empty. See [NewCard] for the other arguments and the errors.
func (c *Card) WithRefundAddress(keys *memberkey.Keys, address string, random func() [32]byte) (*Card, error) {
	if address == "" {
		return c, nil
	}

	refund, err := keys.SignRefundAddress(address, random())
	if err != nil {
		return nil, err
	}
	updated := *c
	updated.Refund = refund
	return updated.sign(keys, random)
}

// sign validates a new card's fields and adds its signatures.
func (c *Card) sign(keys *memberkey.Keys, random func() [32]byte) (*Card, error) {
	if err := c.checkFields(); err != nil {
		return nil, err
	}

	digest := c.digest()
	c.identitySig = [64]byte(ed25519.Sign(keys.Identity, digest[:]))
	var err error
	if c.hostSig, err = keys.Host.Sign(digest[:], random()); err != nil {
		return nil, fmt.Errorf("sign card with host key: %w", err)
	}
	if c.bondSig, err = keys.Bond.Sign(digest[:], random()); err != nil {
		return nil, fmt.Errorf("sign card with bond key: %w", err)
	}
	return c, nil
}

// NodeID returns the node's libp2p peer ID, which embeds its identity key.
func (c *Card) NodeID() module.MemberID { return protocols.IDOf(c.Identity[:]) }

// Bytes returns the card's binary encoding. [DecodeCard] is its inverse.
func (c *Card) Bytes() []byte { return codec.Write(c.layout) }

// DecodeCard decodes a card's binary encoding and verifies its signatures. Errors wrap [ErrCard] or [ErrCardSignature].
func DecodeCard(raw []byte) (*Card, error) {
	c := new(Card)
	if err := codec.Parse(raw, c.layout); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCard, err)
	}
	if err := c.verify(); err != nil {
		return nil, err
	}
	return c, nil
}

// String returns the card's text encoding, a single line starting with "frostcard1:".
func (c *Card) String() string { return cardPrefix + base64.RawURLEncoding.EncodeToString(c.Bytes()) }

// ParseCard is like [DecodeCard], but for the text encoding. Whitespace is ignored.
func ParseCard(text string) (*Card, error) {
	raw, err := unwrapText(text, cardPrefix, maxCardSize)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCard, err)
	}
	return DecodeCard(raw)
}

var plainName = regexp.MustCompile(`^\w[\w.-]*$`)

// CheckName returns an error wrapping [ErrCard] if name isn't a valid member name. Names are 1 to 32 ASCII letters,
// digits, underscores, dots and hyphens, and can't start with a dot or hyphen.
//
// The rule is strict because malicious members choose their own names. Other characters would let a name pose as
// several names in status output, as markup in an alert, or as shell code or a flag in a command.
func CheckName(name string) error {
	if len(name) > maxNameSize || !plainName.MatchString(name) {
		return fmt.Errorf("%w: name must be 1 to %d characters from A-Z a-z 0-9 _ . - and must not start with . or -",
			ErrCard, maxNameSize)
	}
	return nil
}

// CheckDistinct returns an error wrapping [ErrNameTaken] or [ErrKeyTaken] if c shares its name or a key with any of the
// other cards. A shared key would let one node act as two members.
func (c *Card) CheckDistinct(others []*Card) error {
	for _, other := range others {
		var key string
		switch {
		case c.Identity == other.Identity:
			key = "identity"
		case [32]byte(c.Host[1:]) == [32]byte(other.Host[1:]): // BIP 340 ignores key parity
			key = "host"
		case c.Overlay == other.Overlay:
			key = "overlay"
		case c.Bond == other.Bond:
			key = "bond"
		case c.Name == other.Name:
			return fmt.Errorf("%w: two cards are named %s", ErrNameTaken, c.Name)
		default:
			continue
		}
		return fmt.Errorf("%w: the cards for %s and %s have the same %s key", ErrKeyTaken, other.Name, c.Name, key)
	}
	return nil
}

func (c *Card) equal(other *Card) bool {
	return c.Identity == other.Identity && slices.Equal(c.Bytes(), other.Bytes())
}

// verifyCards verifies a committee's cards and checks that they're distinct.
func verifyCards(cards []*Card) error {
	for i, card := range cards {
		if err := card.verify(); err != nil {
			return fmt.Errorf("card %d: %w", i+1, err)
		}
		if err := card.CheckDistinct(cards[:i]); err != nil {
			return err
		}
	}
	return nil
}

// verify validates the card's fields and signatures.
func (c *Card) verify() error {
	if err := c.checkFields(); err != nil {
		return err
	}

	digest := c.digest()
	switch {
	case !ed25519.Verify(c.Identity[:], digest[:], c.identitySig[:]):
		return fmt.Errorf("%w (identity key)", ErrCardSignature)
	case !memberkey.Verify(c.Host[:], digest[:], c.hostSig[:]):
		return fmt.Errorf("%w (host key)", ErrCardSignature)
	case !memberkey.Verify(c.compressedBond(), digest[:], c.bondSig[:]):
		return fmt.Errorf("%w (bond key)", ErrCardSignature)
	case c.Refund.Address != "" && !c.Refund.IsSignedBy(c.Bond):
		return fmt.Errorf("%w (refund address)", ErrCardSignature)
	}
	return nil
}

func (c *Card) checkFields() error {
	if err := CheckName(c.Name); err != nil {
		return err
	}
	if c.Refund.Address != "" && !isWord(c.Refund.Address, maxRefundSize) {
		return fmt.Errorf("%w: refund address is not a Bitcoin address", ErrCard)
	}

	if len(c.Addrs) > MaxCardAddrs {
		return fmt.Errorf("%w: got %d addresses, maximum is %d", ErrCard, len(c.Addrs), MaxCardAddrs)
	}
	for _, addr := range c.Addrs {
		if !isMultiaddr(addr, maxAddrSize) {
			return fmt.Errorf("%w: %.40q is not a multiaddr of at most %d bytes", ErrCard, addr, maxAddrSize)
		}
	}

	if !memberkey.ValidPublic(c.Host[:]) || !memberkey.ValidPublic(c.compressedBond()) {
		return fmt.Errorf("%w: host key or bond key is not on the curve", ErrCard)
	}
	if hasSmallOrder(c.Overlay) {
		return fmt.Errorf("%w: overlay key has small order", ErrCard)
	}
	return nil
}

// compressedBond converts the x-only bond key to compressed form. Prefix 2 selects the even y, as in BIP 340.
func (c *Card) compressedBond() []byte { return append([]byte{2}, c.Bond[:]...) }

// hasSmallOrder reports whether X25519 fails for the given public key (RFC 7748, section 6.1). The outcome doesn't
// depend on the private key, so we test with a fixed one.
func hasSmallOrder(key [32]byte) bool {
	// These constructors only fail if the length is wrong.
	private, _ := ecdh.X25519().NewPrivateKey(make([]byte, 32))
	public, _ := ecdh.X25519().NewPublicKey(key[:])
	_, err := private.ECDH(public)
	return err != nil
}

// digest returns the hash that the identity, host and bond keys sign.
func (c *Card) digest() module.Hash { return module.Sum(tagCard, codec.Write(c.signedLayout)) }

func (c *Card) signedLayout(k *codec.Codec) {
	kind := plainCard
	if c.Refund.Address != "" {
		kind = cardWithRefund
	}
	codec.Int(k, 1, &kind)
	if kind != plainCard {
		codec.Bytes(k, 1, &c.Refund.Address)
		k.Fixed(c.Refund.Signature[:])
		k.Check(kind == cardWithRefund && c.Refund.Address != "")
	}

	codec.Bytes(k, 1, &c.Name)
	k.Fixed(c.Identity[:], c.Host[:], c.Overlay[:], c.Bond[:])
	codec.Int(k, 8, &c.Issued)
	codec.List(k, 1, &c.Addrs, func(addr *string) { codec.Bytes(k, 1, addr) })
}

// layout encodes or decodes the card, without verifying it.
func (c *Card) layout(k *codec.Codec) {
	c.signedLayout(k)
	k.Fixed(c.identitySig[:], c.hostSig[:], c.bondSig[:])
}

// isMultiaddr is only a rough syntax check. Package p2p does the real parsing and ignores addresses it can't parse.
func isMultiaddr(s string, maxSize int) bool { return strings.HasPrefix(s, "/") && isWord(s, maxSize) }

// Fingerprint identifies the card's owner in a form that can be read aloud: four groups of hex digits derived from the
// peer ID.
//
// If the card has a refund address, its checksum follows in two more groups so that operators will notice a card with
// an outdated address. A checksum is enough here because only the owner can sign a card.
func (c *Card) Fingerprint() string {
	f := c.NodeID().Fingerprint()
	text := fmt.Sprintf("%x %x %x %x", f[0:2], f[2:4], f[4:6], f[6:8])
	if c.Refund.Address == "" {
		return text
	}
	sum := crc32.ChecksumIEEE([]byte(c.Refund.Address))
	return fmt.Sprintf("%s %04x %04x", text, sum>>16, sum&0xffff)
}
