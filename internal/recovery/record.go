package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// ErrNoShares is returned by [File.Shares] if the seed's owner doesn't have a share of any key in the file.
var ErrNoShares = errors.New("the recovery file has no share for this member")

// An UnreadableError lists the application keys whose shares [File.Shares] couldn't decrypt. It wraps [ErrInvalid].
type UnreadableError struct {
	Keys []Key

	causes []error // one per key
}

func (e *UnreadableError) Error() string {
	var problems []string
	for i, key := range e.Keys {
		problem := fmt.Sprintf("the record for key %q is damaged or forged: %v", key.Name, e.causes[i])
		problems = append(problems, problem)
	}
	return strings.Join(problems, "; ")
}

// Is reports whether target is [ErrInvalid], or the reason why one of the shares couldn't be decrypted.
func (e *UnreadableError) Is(target error) bool {
	return target == ErrInvalid || errors.Is(errors.Join(e.causes...), target)
}

// A RecordKind identifies the protocol that produced a record.
type RecordKind string

// Record kinds.
const (
	ChillDKG  RecordKind = "chilldkg"  // ChillDKG recovery data, from generating a Bitcoin key
	RFC9591   RecordKind = "rfc9591"   // recovery data from package rfc9591
	Resharing RecordKind = "resharing" // record from package reshare
)

// A Record is the public result of key generation or resharing. It contains every holder's encrypted shares and
// signature. An application key's record may lack the signatures of up to a third of its holders.
type Record struct {
	Kind RecordKind
	Data []byte
}

// A Share is one member's part of a key.
type Share struct {
	Key Key

	// Index is the member's position in Key.Sharing.
	Index int

	// Secret is a 32-byte scalar in the encoding used by the key's suite. It matches Key.Sharing.PublicShares[Index].
	Secret []byte
}

// Format keeps the secret out of logs and errors, regardless of the formatting verb.
func (s Share) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "(share %d of %s)", s.Index, s.Key.Name) }

// Wipe zeroes the secrets in shares.
func Wipe(shares []Share) {
	for _, share := range shares {
		clear(share.Secret)
	}
}

// Shares decrypts the shares of the member who owns seed and returns them in the same order as f.Keys. It skips keys
// the member doesn't have a share of, and returns [ErrNoShares] if that leaves none. The file must come from [Parse].
// The caller must pass the result to [Wipe] after use.
//
// Parse can't check the share of a member that didn't sign a record, so decryption can fail with an error that wraps
// [ErrInvalid]. If that only affects application keys, the error is an [UnreadableError], and Shares still returns the
// other shares.
func (f *File) Shares(seed []byte) ([]Share, error) {
	host, err := memberkey.DeriveHost(seed)
	if err != nil {
		return nil, err
	}
	hostKey := host.Public()
	hostSecret := host.Secret()
	defer clear(hostSecret[:])
	host.Wipe()

	// A record can cover several keys, so decrypt each one once and keep it until we return. The shares get their own
	// copies of its secrets.
	records := make(map[int]recordContent)
	defer func() {
		for _, record := range records {
			record.wipe()
		}
	}()

	var shares []Share
	var unreadable UnreadableError
	for _, key := range f.Keys {
		index := slices.Index(key.Sharing.HostKeys, hostKey)
		if index < 0 {
			continue
		}

		record, ok := records[key.Record]
		if !ok {
			record, err = f.Records[key.Record].open(f.Federation, hostSecret[:])
			if err != nil && !key.Treasury {
				unreadable.Keys = append(unreadable.Keys, key)
				unreadable.causes = append(unreadable.causes, err)
				continue
			}
			if err != nil {
				Wipe(shares)
				err = fmt.Errorf("%w: the record for key %q is damaged or forged: %w", ErrInvalid, key.Name, err)
				return nil, hint.Add(err, "use another member's copy of the recovery file")
			}
			records[key.Record] = record
		}

		secret := bytes.Clone(record.secrets[record.position(key.Public)])
		shares = append(shares, Share{Key: key, Index: index, Secret: secret})
	}

	if len(unreadable.Keys) > 0 {
		return shares, hint.Add(&unreadable, "try another member's copy of the recovery file; if it's the same, "+
			"only the other members can sign with that key, so replace the key")
	}
	if len(shares) == 0 {
		return nil, ErrNoShares
	}
	return shares, nil
}

// recordContent is the verified content of a record.
type recordContent struct {
	suite     reshare.Suite
	threshold int
	hostKeys  [][33]byte
	keys      []reshare.Key

	// lacksSignatures is true if some holders were absent, and therefore didn't sign the record.
	lacksSignatures bool

	// secrets contains one share per key if the record was opened with a host secret.
	secrets [][]byte
}

// position returns the index of a key in the record, or -1.
func (c recordContent) position(public []byte) int {
	return slices.IndexFunc(c.keys, func(key reshare.Key) bool { return bytes.Equal(key.Public, public) })
}

func (c recordContent) wipe() {
	for _, secret := range c.secrets {
		clear(secret)
	}
}

// open verifies the holders' signatures. If hostSecret is non-nil, it also decrypts that holder's shares, which each
// protocol checks against the public shares.
func (r Record) open(federation [32]byte, hostSecret []byte) (recordContent, error) {
	switch r.Kind {
	case ChillDKG:
		out, params, err := chilldkg.Recover(hostSecret, r.Data)
		if err != nil {
			return recordContent{}, err
		}
		key, secret := reshare.FromChillDKG(out)
		if out.SecShare != nil {
			out.SecShare.Wipe()
		}
		return keyGenContent(reshare.Bitcoin, params, key, secret), nil

	case RFC9591:
		out, params, err := rfc9591.Recover(hostSecret, r.Data)
		if err != nil {
			return recordContent{}, err
		}
		key, secret := reshare.FromRFC9591(out)
		if out.Share != nil {
			out.Share.Wipe()
		}
		return keyGenContent(params.Suite(), params.Hosts(), key, secret), nil

	case Resharing:
		return openResharing(r.Data, federation, hostSecret)
	}
	return recordContent{}, fmt.Errorf("unknown kind %.20q", r.Kind)
}

// keyGenContent returns the content of a key generation record, which has exactly one key.
func keyGenContent(suite reshare.Suite, hosts *chilldkg.SessionParams, key reshare.Key, secret []byte) recordContent {
	content := recordContent{
		suite:     suite,
		threshold: hosts.T(),
		keys:      []reshare.Key{key},
		secrets:   [][]byte{secret},
	}
	for i := range hosts.N() {
		content.hostKeys = append(content.hostKeys, hosts.HostPubkey(i))
	}
	return content
}

func openResharing(data []byte, federation [32]byte, hostSecret []byte) (recordContent, error) {
	t, err := reshare.OpenRecord(data)
	if err != nil {
		return recordContent{}, err
	}
	if t.Federation() != federation {
		return recordContent{}, fmt.Errorf("it belongs to federation %x", t.Federation())
	}

	content := recordContent{
		suite:           t.Suite(),
		threshold:       t.NewThreshold(),
		hostKeys:        t.Receivers(),
		keys:            t.Keys(),
		lacksSignatures: len(t.Absent()) > 0,
	}
	if hostSecret != nil {
		_, content.secrets, err = t.Shares(hostSecret)
	}
	return content, err
}
