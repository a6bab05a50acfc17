package rescue

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/recovery"
)

// A Federation is a recovery file and the keys it describes.
type Federation struct {
	File *recovery.File

	// AllKeys lists the keys in File, in the same order: treasury and application keys, both active and retired. Keys
	// is the subset of Bitcoin keys, which are the ones that can hold funds. It's empty if the file has no network.
	AllKeys, Keys []*Key
}

// A Key is a threshold key.
type Key struct {
	Name      string   // ends in " (retired)" for a retired key
	Public    [33]byte // 32-byte keys and their public shares are padded with a leading zero
	ChainCode [32]byte // chain code for the key's ordinary addresses

	// Holders is the committee that holds the key, indexed by participant ID. For a retired key, it's the committee
	// that retired it.
	Holders   []Holder
	Threshold int

	suite        reshare.Suite
	isTreasury   bool
	isSuperseded bool // see [recovery.Key]
	sharing      reshare.Key

	// mayBeUnreadable is true if some holders didn't sign the key's record, so their shares may not decrypt.
	mayBeUnreadable bool

	// These fields, like ChainCode, are only set for Bitcoin keys.
	root        bitcoin.Key
	fingerprint string // hex-encoded fingerprint of root
	branches    []recovery.Branch
}

// PublicKey returns the 32-byte BIP 340 encoding for a Bitcoin key, and the RFC 9591 encoding otherwise.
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
		key.mayBeUnreadable = k.Sharing.LacksSignatures()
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

// Key returns the Bitcoin key with the given public key, or nil.
func (f *Federation) Key(public [33]byte) *Key {
	return xslices.Find(f.Keys, func(key *Key) bool { return key.Public == public })
}

// checkNames rejects names that don't match a holder of any key, since they're probably typos.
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

// Names returns the holders' names.
func Names(holders []Holder) []string {
	names := make([]string, len(holders))
	for i, holder := range holders {
		names[i] = holder.Name
	}
	return names
}

// signersAmong picks the first k.Threshold operators who hold the key, and returns their IDs in ascending order. It
// returns ErrSigners if there aren't enough.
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

// sameCommittee reports whether two keys have the same holders and threshold, which lets one plan use both.
func (k *Key) sameCommittee(other *Key) bool {
	return k.Threshold == other.Threshold &&
		slices.EqualFunc(k.Holders, other.Holders, func(a, b Holder) bool { return a.HostKey == b.HostKey })
}

// sweepsWith reports whether a sweep puts two keys' UTXOs in the same plan. A key that may be unreadable gets its own
// plans, so that it can't block the rescue of other keys (spec rescue-2).
func (k *Key) sweepsWith(other *Key) bool {
	if k.mayBeUnreadable || other.mayBeUnreadable {
		return k == other
	}
	return k.sameCommittee(other)
}

// label returns the holder's name for use in a file name. Member names can contain any printable ASCII character, so
// the ones that file systems reserve are percent-encoded.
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

	// Unreadable is nil unless some application keys' shares don't decrypt. The operator can still use the others.
	Unreadable *recovery.UnreadableError

	host   *memberkey.HostKey
	shares map[[33]byte][]byte // by public key
}

// Operator decrypts the shares of the member with the given master seed. It returns [recovery.ErrNoShares] if that
// member doesn't hold any keys. The caller must wipe the result after use.
func (f *Federation) Operator(seed []byte) (*Operator, error) {
	shares, err := f.File.Shares(seed)
	unreadable, isPartial := errors.AsType[*recovery.UnreadableError](err)
	if err != nil && !isPartial {
		return nil, err
	}
	defer recovery.Wipe(shares)

	host, err := memberkey.DeriveHost(seed) // signs the operator's files
	if err != nil {
		return nil, err
	}

	o := &Operator{Name: f.File.MemberName(host.Public()), host: &host, shares: make(map[[33]byte][]byte)}
	o.Unreadable = unreadable
	for _, share := range shares {
		o.shares[padded(share.Key.Public)] = slices.Clone(share.Secret)
	}
	return o, nil
}

// CheckShares returns [ErrUnreadable] unless the operator has a share of every key that a job signs with.
func (o *Operator) CheckShares(j *Job) error {
	for _, key := range j.Keys {
		if o.shares[key.Public] != nil {
			continue
		}

		name := key.Name
		if !j.Plan.IsMessage() {
			name += " (fingerprint " + key.fingerprint + ")" // identifies the key's UTXOs in a scan
		}
		return fmt.Errorf("%w: %s can't sign %s with key %s", ErrUnreadable, o.Name, j.Name, name)
	}
	return nil
}

// Format keeps the secrets out of logs and errors, regardless of the verb.
func (o Operator) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "(secrets of %s)", o.Name) }

// Wipe overwrites the secrets.
func (o *Operator) Wipe() {
	o.host.Wipe()
	for _, share := range o.shares {
		clear(share)
	}
}
