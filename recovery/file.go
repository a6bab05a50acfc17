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

// A File is the content of a recovery file. Do not modify a File that [Parse] has returned.
type File struct {
	// Federation is the hash of the charter, and Name is the federation's label.
	Federation [32]byte
	Name       string
	Network    bitcoin.Network // zero if the charter names none

	// Committee is the number of the current committee, and Members lists that committee in the order of its shares.
	Committee uint32
	Members   []Member

	// Serial increases with every change of the file. See [File.Compare].
	Serial uint64

	// Keys holds the live keys, oldest first, and then the retired keys. Each committee has made one treasury key.
	Keys []Key

	// Records holds the newest record of each key. A record of resharing covers several keys.
	Records []Record

	// Bonds is nil if the federation has no bonds.
	Bonds *Bonds
}

// A Member holds the name and public keys from a member's card.
type Member struct {
	Name string

	// HostKey is the compressed key to which the member's shares are encrypted.
	HostKey [33]byte
}

// A Key is a threshold key.
type Key struct {
	// Name is unique.
	Name string

	// Treasury is true for a key that holds the federation's funds, and false for a signer key.
	Treasury bool

	// Retired is true if the key is no longer reshared to new committees. Its holders are the committee that retired
	// it.
	Retired bool

	// Superseded is true for a treasury key whose addresses the members no longer hand out, because a newer key has
	// replaced it. Any other treasury key may have gained many addresses since the file was written.
	Superseded bool

	// Suite is reshare.Bitcoin or a ciphersuite of RFC 9591. Public has the encoding of the suite, which for Bitcoin is
	// a compressed point of 33 bytes.
	Suite  reshare.Suite
	Public []byte

	// Record is the index of the key's record in File.Records.
	Record int

	// Branches lists the key's addresses without a script path. It is empty unless the suite is Bitcoin.
	Branches []Branch

	// Sharing describes the key's holders. Parse computes it from the record, and Encode ignores it.
	Sharing Sharing
}

// A Branch describes the addresses with the indexes 0 to Count-1 on one branch of a key's derivation.
type Branch struct {
	Number bitcoin.Branch
	Count  uint32
}

// A Sharing is the distribution of a key among its holders. Holder i is signer i of BIP 445, and has the identifier
// i+1 in RFC 9591.
type Sharing struct {
	Threshold    int
	HostKeys     [][33]byte
	PublicShares [][]byte
}

// Bonds holds the data from which the scripts of the bonds are derived.
type Bonds struct {
	Terms bond.Terms

	// Holders lists the node of each admission, oldest first. Verify a refund address's signature before paying it.
	Holders []bond.Owner

	// States holds the transitions whose outputs are or can become unspent, oldest first: those with refunds whose
	// return is not final, the last final transition, and every version of each later transition that the members may
	// have signed. Only the chain can tell which of them is the current state.
	States []bond.State
}

// Compare orders two files of one federation by Committee, and then by Serial. The result is negative if f is older
// than other, positive if f is newer, and 0 otherwise. No signature covers these numbers, so
// also call [File.Covers].
func (f *File) Compare(other *File) int {
	return cmp.Or(cmp.Compare(f.Committee, other.Committee), cmp.Compare(f.Serial, other.Serial))
}

// ChainCode returns the BIP 32 chain code of a Bitcoin key, and zeros for any other key.
func (f *File) ChainCode(key Key) [32]byte {
	if key.Suite != reshare.Bitcoin || len(key.Public) != 33 {
		return [32]byte{}
	}
	return bitcoin.ChainCode(f.Federation, [33]byte(key.Public))
}

// Root returns a Bitcoin key as the root of its addresses. It returns an error for a key of another suite, and
// [bitcoin.ErrNoNetwork] if the file has no network.
func (f *File) Root(key Key) (bitcoin.Key, error) {
	if key.Suite != reshare.Bitcoin || len(key.Public) != 33 {
		return bitcoin.Key{}, fmt.Errorf("key %q is not a Bitcoin key", key.Name)
	}
	return bitcoin.NewKey(f.Network, [33]byte(key.Public), f.ChainCode(key))
}

// Key returns the key whose public key is public.
func (f *File) Key(public []byte) (Key, bool) {
	i := slices.IndexFunc(f.Keys, func(key Key) bool { return bytes.Equal(key.Public, public) })
	if i < 0 {
		return Key{}, false
	}
	return f.Keys[i], true
}

// hostKeyName matches the names that MemberName makes from host keys.
var hostKeyName = regexp.MustCompile(`^(?i)0[23][0-9a-f]{14}$`)

// MemberName returns a unique name for the holder of a host key, even on a file system that ignores case. For a current
// member it is normally the member's name. For a former member, and for a member whose name could be confused with
// another member's name, it is a prefix of the host key in hexadecimal.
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

// BondFederation returns the facts from which package bond derives all locks, or nil if the federation has no bonds.
// The result names no founders, so it cannot verify a history.
func (f *File) BondFederation() *bond.Federation {
	if f.Bonds == nil {
		return nil
	}
	return &bond.Federation{ID: f.Federation, Network: f.Network, Terms: f.Bonds.Terms}
}
