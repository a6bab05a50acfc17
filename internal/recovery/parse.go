package recovery

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// MaxSize is the maximum size in bytes of a file accepted by [Parse].
const MaxSize = 64 << 20

// maxCount is the maximum number of addresses in a branch: the number of unhardened BIP 32 indexes.
const maxCount = 1 << 31

// ErrInvalid is wrapped by all errors from [Parse], and by [File.Shares] if it can't decrypt a share.
var ErrInvalid = errors.New("invalid recovery file")

// Parse decodes a recovery file and verifies that:
//   - the checksum is correct
//   - every record is signed by all of its holders, or by two-thirds of them for an application key
//   - each key appears in its record
//   - the listed members hold all live keys
//   - no committee's treasury key is missing, and none is marked as retired
//   - all descriptors and scripts match the keys
//
// This can take seconds for a large federation with many keys.
func Parse(text []byte) (*File, error) {
	f, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return f, nil
}

func parse(text []byte) (*File, error) {
	j, err := decode(text)
	if err != nil {
		return nil, err
	}
	if err := j.checkUnambiguous(text); err != nil {
		return nil, err
	}
	f, err := j.toFile()
	if err != nil {
		return nil, err
	}

	if err := f.verifyKeys(); err != nil {
		return nil, err
	}
	if err := f.verifyBonds(); err != nil {
		return nil, err
	}

	// Re-encoding the file recomputes the derived fields. The checksum covers them, so it reveals any mismatch.
	derived, err := f.toJSON()
	if err != nil {
		return nil, err
	}
	if derived.Checksum != j.Checksum {
		return nil, errors.New("its descriptors, chain codes or scripts do not match its keys")
	}
	return f, nil
}

// decode reads the JSON and verifies its checksum.
func decode(text []byte) (fileJSON, error) {
	if err := checkFormat(text); err != nil {
		return fileJSON{}, err
	}

	var j fileJSON
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&j); err != nil {
		return fileJSON{}, err
	}

	if sum, err := j.checksum(); err != nil || sum != j.Checksum {
		return fileJSON{}, errors.New("checksum mismatch; the file was damaged or edited")
	}

	return j, nil
}

// checkUnambiguous checks that other programs, such as recover_keys.py, would read the same values from text. Go's
// decoder ignores the case of field names and merges repeated fields, and the checksum only covers the result. A forger
// could otherwise put false values in "keys" and the genuine ones in "KEYS" without changing the checksum.
func (j fileJSON) checkUnambiguous(text []byte) error {
	canonical, err := json.Marshal(j)
	if err != nil {
		return err
	}

	var got, want any
	if err := errors.Join(json.Unmarshal(text, &got), json.Unmarshal(canonical, &want)); err != nil {
		return err
	}
	if !reflect.DeepEqual(got, want) {
		return errors.New("it has repeated, renamed or rewritten fields; the file was edited")
	}
	return nil
}

// checkFormat checks that text is small enough to decode and has a supported format and version.
func checkFormat(text []byte) error {
	if len(text) > MaxSize {
		return fmt.Errorf("larger than %d bytes", MaxSize)
	}

	// Limit the number of commas, because every list element takes memory no matter how short it is. Genuine files stay
	// far below the limit.
	const (
		bytesPerComma = 16
		extraCommas   = 64
	)
	maxCommas := len(text)/bytesPerComma + extraCommas
	if bytes.Count(text, []byte(",")) > maxCommas {
		return errors.New("not a frostfed recovery file")
	}

	var head struct {
		Format  string
		Version int
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return fmt.Errorf("truncated or not JSON: %w", err)
	}
	if head.Format != formatName {
		return errors.New("not a frostfed recovery file")
	}
	if head.Version != formatVersion {
		err := fmt.Errorf("it has version %d, but this release reads version %d", head.Version, formatVersion)
		return hint.Add(err, "keep the file and use the release that wrote it")
	}
	return nil
}

// toFile copies the non-derived fields. A value of the wrong length is truncated or padded here, and rejected later
// when parse re-encodes the file and compares checksums.
func (j fileJSON) toFile() (*File, error) {
	needsNetwork := j.Network != "" || j.Bonds != nil
	network, err := bitcoin.ParseNetwork(j.Network)
	if err != nil && needsNetwork {
		return nil, err
	}

	f := &File{Name: j.Name, Network: network, Committee: j.Committee, Serial: j.Serial}
	copy(f.Federation[:], j.Federation)
	names := []string{j.Name}
	for _, m := range j.Members {
		member := Member{Name: m.Name}
		copy(member.HostKey[:], m.HostKey)
		f.Members = append(f.Members, member)
		names = append(names, m.Name)
	}

	for _, k := range j.Keys {
		key := Key{
			Name:       k.Name,
			Treasury:   k.Treasury,
			Retired:    k.Retired,
			Superseded: k.Superseded,
			Public:     k.Public,
			Record:     k.Record,
		}
		for _, b := range k.Branches {
			if b.Number >= bitcoin.Branches || b.Count == 0 || b.Count > maxCount {
				return nil, fmt.Errorf("key %.64q has invalid branch %d with %d addresses", k.Name, b.Number, b.Count)
			}
			key.Branches = append(key.Branches, Branch{b.Number, b.Count})
		}
		f.Keys = append(f.Keys, key)
		names = append(names, k.Name)
	}

	for _, r := range j.Records {
		f.Records = append(f.Records, Record{r.Kind, r.Data})
	}
	if j.Bonds != nil {
		f.Bonds, err = j.Bonds.toBonds()
		if err != nil {
			return nil, err
		}
		names = append(names, f.Bonds.names()...)
	}

	// These names get printed and a forger can choose them, so they must not contain terminal control codes.
	isUnprintable := func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsPrint(r) }
	for _, name := range names {
		if strings.ContainsFunc(name, isUnprintable) {
			return nil, fmt.Errorf("the name %.64q is not printable ASCII", name)
		}
	}
	return f, nil
}

func (j *bondsJSON) toBonds() (*Bonds, error) {
	b := &Bonds{Terms: bond.Terms{
		Amount:       j.Amount,
		EntryFee:     j.EntryFee,
		Delay:        j.Delay,
		DepositDelay: j.DepositDelay,
		Penalties: bond.Penalties{
			Downtime:     j.DowntimePenalty,
			Fault:        j.FaultPenalty,
			Equivocation: j.EquivocationPenalty,
		},
	}}

	for _, h := range j.Holders {
		var holder bond.Owner
		holder.Name = h.Name
		holder.Refund.Address = h.RefundAddress
		copy(holder.Refund.Signature[:], h.RefundSignature)
		copy(holder.Identity[:], h.Identity)
		copy(holder.BondKey[:], h.BondKey)
		b.Holders = append(b.Holders, holder)
	}

	for _, s := range j.States {
		descriptor, err := bond.DecodeDescriptor(s.BondDescriptor)
		if err != nil {
			return nil, err
		}
		txid, err := chainhash.NewHashFromStr(s.TxID)
		if err != nil {
			return nil, fmt.Errorf("bond transaction %d: %w", descriptor.Number, err)
		}
		b.States = append(b.States, bond.State{Descriptor: descriptor, TxID: *txid, Reserve: s.Reserve})
	}
	return b, b.Terms.Check()
}

// names returns the names of all holders, which callers may print.
func (b *Bonds) names() []string {
	var names []string
	for _, holder := range b.Holders {
		names = append(names, holder.Name)
	}
	for _, state := range b.States {
		for _, held := range state.Descriptor.Bonds {
			names = append(names, held.Name)
		}
		for _, refund := range state.Descriptor.Refunds {
			names = append(names, refund.Name)
		}
	}
	return names
}

// checkRecordOf checks that a record suits its key's role. committee lists the members' host keys.
func (f *File) checkRecordOf(key *Key, record recordContent, committee [][33]byte) error {
	if !key.Retired && !slices.Equal(record.hostKeys, committee) {
		return fmt.Errorf("the record for key %q does not match the members of committee %d", key.Name, f.Committee)
	}
	if key.Treasury && record.suite != reshare.Bitcoin {
		return fmt.Errorf("treasury key %q is not a Bitcoin key", key.Name)
	}
	if key.Treasury && record.lacksSignatures {
		return fmt.Errorf("the record for treasury key %q is not signed by every holder", key.Name)
	}

	// Every committee inherits all treasury keys. Anyone can make up a retired key's holders, so the flag would let a
	// forger replace a treasury key's record, or add made-up members to the committee.
	if key.Treasury && key.Retired {
		return fmt.Errorf("treasury key %q is marked as retired", key.Name)
	}
	return nil
}

// verifyKeys verifies all records and sets each key's Suite and Sharing.
func (f *File) verifyKeys() error {
	records := make([]recordContent, len(f.Records))
	for i, record := range f.Records {
		content, err := record.open(f.Federation, nil)
		if err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		records[i] = content
	}

	var committee [][33]byte
	for _, member := range f.Members {
		committee = append(committee, member.HostKey)
	}

	seen := make(map[string]bool)
	names := make(map[string]bool)
	var treasuryKeys uint32
	for i := range f.Keys {
		key := &f.Keys[i]
		if key.Record < 0 || key.Record >= len(records) {
			return fmt.Errorf("the record for key %q is missing", key.Name)
		}
		record := records[key.Record]
		position := record.position(key.Public)
		if position < 0 {
			return fmt.Errorf("key %q is not in its record", key.Name)
		}
		if seen[string(key.Public)] {
			return fmt.Errorf("key %q is listed twice", key.Name)
		}
		if names[key.Name] {
			// A rescue selects keys by name. A federation never reuses a name, even after retiring the key.
			return fmt.Errorf("two keys have the name %q", key.Name)
		}
		if err := f.checkRecordOf(key, record, committee); err != nil {
			return err
		}

		if key.Treasury {
			treasuryKeys++
		}
		seen[string(key.Public)] = true
		names[key.Name] = true
		key.Suite = record.suite
		key.Sharing = Sharing{
			Threshold:    record.threshold,
			HostKeys:     record.hostKeys,
			PublicShares: record.keys[position].PublicShares,

			lacksSignatures: record.lacksSignatures,
		}
	}

	if treasuryKeys == 0 || treasuryKeys != f.Committee {
		return fmt.Errorf("found %d treasury keys for %d committees, want one per committee", treasuryKeys, f.Committee)
	}
	return nil
}

// verifyBonds checks that each bond transaction belongs to this federation and pays to a key in the file.
func (f *File) verifyBonds() error {
	if f.Bonds == nil {
		return nil
	}
	for _, state := range f.Bonds.States {
		d := state.Descriptor
		if d.Federation != f.Federation {
			return fmt.Errorf("bond transaction %d belongs to federation %x", d.Number, d.Federation)
		}
		if key, ok := f.Key(d.Key[:]); !ok || !key.Treasury {
			return fmt.Errorf("bond transaction %d pays to a key that is not a treasury key", d.Number)
		}
	}
	return nil
}
