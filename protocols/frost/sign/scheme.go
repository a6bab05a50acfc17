package sign

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/protocols"
)

// scheme is the cryptography of one key: BIP 445 for Bitcoin keys, RFC 9591 for the others. It names the
// participants of the key by their place. It does not change, so that jobs may use it.
type scheme interface {
	// Encode returns the public part of the key, for parseScheme.
	Encode() []byte
	// PublicKey returns the encoded key that signatures verify under, before any tweak.
	PublicKey() []byte
	T() int // signers that are needed
	N() int // participants
	// usable reports whether the share at a place can sign.
	usable(place int) bool
	// slow reports whether a single operation already takes too long for the loop.
	slow() bool
	// bind returns the items as targets under this key, or an error if it cannot sign one of them.
	bind(items []Item) ([]target, error)
	// nonceSize returns the length of the public half of one pair of nonces.
	nonceSize() int
	// gather returns what the signers of one item need to know of each other's public nonces. It returns a
	// badNonce for one that is invalid.
	gather(nonces [][]byte) ([]byte, error)
	// open returns how signers, which ascend, sign each of the targets together.
	open(signers []int, targets []target, gathered [][]byte) ([]signing, error)
	// verify reports whether these are the signatures of the targets, one for each.
	verify(targets []target, signatures [][]byte) bool
}

// target is one item under its key.
type target interface {
	// nonce makes a fresh pair of nonces for this item. It reads at most seedSize bytes of random.
	nonce(random io.Reader) (secret, []byte, error)
}

// signing is one item signed by one set of signers with one set of nonces.
type signing interface {
	// sign uses a secret up, whatever it returns. It verifies its result before it returns it.
	sign(secret) ([]byte, error)
	// check reports whether psig is the partial signature of the signer at that position, whose public nonce
	// is given.
	check(position int, nonce, psig []byte) bool
	// add returns the signature, after verifying it, from the partial signatures of all signers.
	add(psigs [][]byte) ([]byte, error)
}

// secret is a pair of secret nonces. It signs once and has no encoder.
type secret interface{ Wipe() }

// badNonce is the position of a signer whose public nonce is invalid.
type badNonce int

func (b badNonce) Error() string {
	return fmt.Sprintf("invalid nonce of the signer at position %d", int(b))
}

// psigSize is the length of a partial signature, in every scheme.
const psigSize = 32

// seedSize is the randomness of one pair of nonces: 32 bytes for each of the two, as RFC 9591 wants them.
const seedSize = 64

// parseScheme decodes the public part of a key. The first byte is 0 for BIP 445, else the suite of RFC 9591.
func parseScheme(b []byte) (scheme, error) {
	if len(b) > 0 && b[0] == 0 {
		return parseBitcoin(b)
	}
	return parseSuite(b)
}

// Item asks for one signature. Everything in it must come from this member's own computation, never from a peer.
type Item struct {
	Message []byte // signed exactly as given; 32 bytes for a Bitcoin key
	// Tweaks are applied in order to a Bitcoin key, as BIP 445 ApplyTweak; XOnly has one mode per tweak.
	Tweaks [][32]byte
	XOnly  []bool
}

// Key is a threshold key and this member's share of it. Participants are the members that have a share, in the
// order of Config.Members.
type Key struct {
	ID           [32]byte
	Participants []protocols.NodeID
	Share        Share
}

// Share is the public part of a key with this member's secret share: a BitcoinShare or a SuiteShare.
type Share interface {
	// open returns the scheme for the participant at place self.
	open(self int) (scheme, error)
}

// key is a Key that was checked.
type key struct {
	scheme
	members []int // that are participants, ascending: place i is participant i
	self    int   // place of this member
	info    []byte
	group   [32]byte // hash of info, see statement
}

// place returns which participant a member is.
func (k *key) place(member int) (int, bool) { return slices.BinarySearch(k.members, member) }

// AddKey makes a key usable, so that Approve can name it. A key added twice stays as it was. An error means that
// the parts of the key do not fit each other or this member.
func (m *Machine) AddKey(k Key) error {
	if m.keys[k.ID] != nil {
		return nil
	}
	added := new(key)
	for _, id := range k.Participants {
		i, ok := m.index[id]
		if !ok || len(added.members) > 0 && i <= added.members[len(added.members)-1] {
			return errParticipants
		}
		added.members = append(added.members, i)
	}
	var ok bool
	if added.self, ok = added.place(m.self); !ok {
		return errParticipants
	}
	var err error
	if added.scheme, err = k.Share.open(added.self); err != nil {
		return fmt.Errorf("add key: %w", err)
	}
	if added.N() != len(added.members) {
		return errParticipants
	}
	added.info = encodeInfo(k.ID, k.Participants, added.scheme)
	added.group = memberkey.Hash(groupTag, added.info)
	m.keys[k.ID] = added
	return nil
}

var errParticipants = errors.New("add key: the participants do not fit the key, the members or this member")
