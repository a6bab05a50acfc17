package recovery

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/reshare"
)

// A File represents a recovery file. Don't modify a File returned by [Parse].
type File struct {
	// Federation is the hash of the charter, and Name is the federation's label.
	Federation [32]byte
	Name       string
	Network    bitcoin.Network // zero if the charter doesn't specify one

	// Committee is the current committee's number, and Members lists its members in share order.
	Committee uint32
	Members   []Member

	// Serial increases every time the file changes. See [File.Compare].
	Serial uint64

	// Keys lists the live keys, oldest first, followed by the retired keys. There's one treasury key per committee.
	Keys []Key

	// Records contains the latest record for each key. A resharing record covers several keys.
	Records []Record

	// Bonds is nil if the federation has no bonds.
	Bonds *Bonds
}

// A Member contains the name and public keys from a member's card.
type Member struct {
	Name string

	// HostKey is the compressed public key that the member's shares are encrypted to.
	HostKey [33]byte
}

// A Key is a threshold key.
type Key struct {
	// Name is unique within the file.
	Name string

	// Treasury is true for a key that controls the federation's funds, and false for an application key.
	Treasury bool

	// Retired is true if the key is no longer reshared to new committees. It's held by the committee that retired it.
	Retired bool

	// Superseded is true for a treasury key that has been replaced by a newer one, so members no longer hand out its
	// addresses. Any other treasury key may have gained many addresses since the file was written.
	Superseded bool

	// Suite is reshare.Bitcoin or an RFC 9591 ciphersuite. Public uses the suite's encoding, which for Bitcoin is a
	// 33-byte compressed point.
	Suite  reshare.Suite
	Public []byte

	// Record is the index of the key's record in File.Records.
	Record int

	// Branches lists the key's addresses that have no script path. It's empty unless the suite is Bitcoin.
	Branches []Branch

	// Sharing describes the key's holders. Parse computes it from the record, and Encode ignores it.
	Sharing Sharing
}

// A Branch describes the addresses with indexes 0 to Count-1 on one of a key's derivation branches.
type Branch struct {
	Number bitcoin.Branch
	Count  uint32
}

// A Sharing describes how a key is split among its holders. Holder i is signer i in BIP 445, and has identifier i+1 in
// RFC 9591.
type Sharing struct {
	Threshold    int
	HostKeys     [][33]byte
	PublicShares [][]byte

	lacksSignatures bool // some holders were absent, and didn't sign the record
}

// LacksSignatures reports whether some holders were absent and didn't sign the key's record. Only those holders can
// tell whether their shares decrypt.
func (s Sharing) LacksSignatures() bool { return s.lacksSignatures }

// Bonds contains the data needed to derive the bond scripts.
type Bonds struct {
	Terms bond.Terms

	// Holders lists the node from each admission, oldest first. Verify a refund address's signature before paying it.
	Holders []bond.Owner

	// States lists the bond transactions whose outputs are unspent or could become so, oldest first:
	//   - those with refunds whose repayment isn't final yet
	//   - the last final bond transaction
	//   - every version of each later one that the members may have signed
	//
	// Only the blockchain can determine which of them is the current state.
	States []bond.State
}

// Compare orders two files from the same federation by Committee, then by Serial. The result is negative if f is older
// than other, positive if it's newer, and 0 otherwise. These numbers aren't signed, so call [File.Covers] as well.
func (f *File) Compare(other *File) int {
	return cmp.Or(cmp.Compare(f.Committee, other.Committee), cmp.Compare(f.Serial, other.Serial))
}

// ChainCode returns the BIP 32 chain code of a Bitcoin key, and zeros for any other key.
func (f *File) ChainCode(key Key) [32]byte {
	if key.Suite != reshare.Bitcoin || len(key.Public) != 33 {
		return [32]byte{}
	}
	return bitcoin.ChainCode(f.Federation, bitcoin.PublicKey(key.Public))
}

// Root returns a Bitcoin key in the form used to derive its addresses. It returns an error if the key uses another
// suite, and [bitcoin.ErrNoNetwork] if the file has no network.
func (f *File) Root(key Key) (bitcoin.Key, error) {
	if key.Suite != reshare.Bitcoin || len(key.Public) != 33 {
		return bitcoin.Key{}, fmt.Errorf("key %q is not a Bitcoin key", key.Name)
	}
	return bitcoin.NewKey(f.Network, bitcoin.PublicKey(key.Public), f.ChainCode(key))
}

// Key returns the key with the given public key.
func (f *File) Key(public []byte) (Key, bool) {
	i := slices.IndexFunc(f.Keys, func(key Key) bool { return bytes.Equal(key.Public, public) })
	if i < 0 {
		return Key{}, false
	}
	return f.Keys[i], true
}

// hostKeyName matches the names that MemberName derives from host keys.
var hostKeyName = regexp.MustCompile(`^(?i)0[23][0-9a-f]{14}$`)

// MemberName returns a name for the holder of a host key that's unique even on a case-insensitive file system. For a
// current member, this is normally the member's name. For a former member, or one whose name could be confused with
// another's, it's a prefix of the host key in hex.
func (f *File) MemberName(hostKey [33]byte) string {
	if i := slices.IndexFunc(f.Members, func(m Member) bool { return m.HostKey == hostKey }); i >= 0 {
		name := f.Members[i].Name
		isAlike := func(m Member) bool { return m.HostKey != hostKey && strings.EqualFold(m.Name, name) }
		if !hostKeyName.MatchString(name) && !slices.ContainsFunc(f.Members, isAlike) {
			return name
		}
	}
	return fmt.Sprintf("%x", hostKey[:8])
}

// BondFederation returns the parameters that package bond derives all locks from, or nil if the federation has no
// bonds. The result doesn't include the founders, so it can't be used to verify a history.
func (f *File) BondFederation() *bond.Federation {
	if f.Bonds == nil {
		return nil
	}
	return &bond.Federation{ID: f.Federation, Network: f.Network, Terms: f.Bonds.Terms}
}
