package rescue

import (
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/recovery"
)

// A Federation is a recovery file with its keys.
type Federation struct {
	File *recovery.File

	// AllKeys has the keys of File in the same order: treasury keys and signer keys, live and retired. Keys has the
	// Bitcoin keys among them, which are the keys that can hold funds. It is empty if the file has no network.
	AllKeys, Keys []*Key
}

// A Key is a threshold key.
type Key struct {
	Name      string   // a retired key has " (retired)" at its end
	Public    [33]byte // a key of 32 bytes is padded with a leading zero, as are its public shares
	ChainCode [32]byte // of the key's ordinary addresses

	// Holders is the committee that holds the key, by participant id. For a retired key, that is the committee that
	// retired it.
	Holders   []Holder
	Threshold int

	suite        reshare.Suite
	isTreasury   bool
	isSuperseded bool // see [recovery.Key]
	sharing      reshare.Key

	// These fields, and ChainCode, are set only for a Bitcoin key.
	root        bitcoin.Key
	fingerprint string // of root, in hexadecimal
	branches    []recovery.Branch
}

// PublicKey returns the 32 bytes of BIP 340 for a Bitcoin key, and otherwise the encoding of RFC 9591.
func (k *Key) PublicKey() []byte {
	public := k.Public
	if k.suite == reshare.Bitcoin || public[0] == 0 {
		return public[1:]
	}
	return public[:]
}

// A Holder is a member with a share of a key.
type Holder struct {
	Name        string // see [recovery.File.MemberName]
	HostKey     [33]byte
	PublicShare [33]byte
}

// Open returns the federation that a recovery file describes. The file must come from [recovery.Parse].
func Open(file *recovery.File) (*Federation, error) {
	f := &Federation{File: file}
	for _, k := range file.Keys {
		key := &Key{
			Name:         k.Name,
			Public:       padded(k.Public),
			ChainCode:    file.ChainCode(k),
			Threshold:    k.Sharing.Threshold,
			suite:        k.Suite,
			isTreasury:   k.Treasury,
			isSuperseded: k.Superseded,
			branches:     k.Branches,
			sharing:      reshare.Key{Public: k.Public, PublicShares: k.Sharing.PublicShares},
		}
		if k.Retired {
			key.Name += " (retired)"
		}
		for id, hostKey := range k.Sharing.HostKeys {
			key.Holders = append(key.Holders, Holder{
				Name:        file.MemberName(hostKey),
				HostKey:     hostKey,
				PublicShare: padded(k.Sharing.PublicShares[id]),
			})
		}
		f.AllKeys = append(f.AllKeys, key)

		if k.Suite == reshare.Bitcoin && file.Network.Valid() {
			root, err := file.Root(k)
			if err != nil {
				return nil, err
			}
			key.root = root
			key.fingerprint = fmt.Sprintf("%x", root.Fingerprint())
			f.Keys = append(f.Keys, key)
		}
	}
	return f, nil
}

// padded extends a point of any suite to 33 bytes with leading zeros.
func padded(point []byte) [33]byte {
	var out [33]byte
	copy(out[len(out)-len(point):], point)
	return out
}

// Key returns the Bitcoin key whose public key is public, or nil.
func (f *Federation) Key(public [33]byte) *Key {
	for _, key := range f.Keys {
		if key.Public == public {
			return key
		}
	}
	return nil
}

// checkNames refuses a name that belongs to no holder of any key, because it is probably mistyped.
func (f *Federation) checkNames(operators []string) error {
	var known []string
	for _, key := range f.AllKeys {
		known = append(known, Names(key.Holders)...)
	}
	slices.Sort(known)

	for _, name := range operators {
		if !slices.Contains(known, name) {
			return fmt.Errorf("%w: %q is not one of %s", ErrSigners, name, strings.Join(slices.Compact(known), ", "))
		}
	}
	return nil
}

// Names returns the names of holders.
func Names(holders []Holder) []string {
	names := make([]string, len(holders))
	for i, holder := range holders {
		names[i] = holder.Name
	}
	return names
}

// signersAmong returns the ids of the first threshold of operators that hold the key, ascending. The error is
// ErrSigners.
func (k *Key) signersAmong(operators []string) ([]int, error) {
	names := Names(k.Holders)
	var ids []int
	for _, name := range operators {
		if id := slices.Index(names, name); id >= 0 && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}

	if len(ids) < k.Threshold {
		return nil, fmt.Errorf("%w: key %s needs %d of %s", ErrSigners, k.Name, k.Threshold, strings.Join(names, ", "))
	}
	return slices.Sorted(slices.Values(ids[:k.Threshold])), nil
}

// sameCommittee reports whether two keys have the same holders and the same threshold, so that one plan can use both.
func (k *Key) sameCommittee(other *Key) bool {
	return k.Threshold == other.Threshold &&
		slices.EqualFunc(k.Holders, other.Holders, func(a, b Holder) bool { return a.HostKey == b.HostKey })
}

// label returns the name as a part of a file name. A member's name may have any printable ASCII character, so those
// that file systems reserve are escaped as in a URL.
func (h Holder) label() string {
	var label []byte
	for _, c := range []byte(h.Name) {
		if strings.IndexByte(`%/\:*?"<>|`, c) >= 0 {
			label = fmt.Appendf(label, "%%%02X", c)
		} else {
			label = append(label, c)
		}
	}
	return string(label)
}

// An Operator holds one member's secrets.
type Operator struct {
	Name string // as in [Holder]

	host   *memberkey.HostKey
	shares map[[33]byte][]byte // by public key
}

// Operator decrypts the shares of the member that owns seed. It returns [recovery.ErrNoShares] if the seed belongs to
// no holder of a key. The caller must wipe the result after use.
func (f *Federation) Operator(seed []byte) (*Operator, error) {
	shares, err := f.File.Shares(seed)
	if err != nil {
		return nil, err
	}
	defer recovery.Wipe(shares)

	host, err := memberkey.DeriveHost(seed) // it signs the operator's files
	if err != nil {
		return nil, err
	}

	o := &Operator{Name: f.File.MemberName(host.Public()), host: &host, shares: make(map[[33]byte][]byte)}
	for _, share := range shares {
		o.shares[padded(share.Key.Public)] = slices.Clone(share.Secret)
	}
	return o, nil
}

// Format keeps the secrets out of logs and errors, whatever the verb.
func (o Operator) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "(secrets of %s)", o.Name) }

// Wipe overwrites the secrets.
func (o *Operator) Wipe() {
	o.host.Wipe()
	for _, share := range o.shares {
		clear(share)
	}
}
