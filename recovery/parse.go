package recovery

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// MaxSize is the size in bytes of the largest file that [Parse] reads.
const MaxSize = 64 << 20

// maxCount is the number of addresses in a branch, which is the number of unhardened BIP 32 indexes.
const maxCount = 1 << 31

// ErrInvalid is wrapped by all errors of [Parse].
var ErrInvalid = errors.New("invalid recovery file")

// Parse reads a recovery file. It verifies the checksum, every holder's signature on every record, that each key is in
// its record, that the listed members hold all live keys, that no committee's treasury key is missing, and that all
// descriptors and scripts follow from the keys. This takes seconds for a large federation with many keys.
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
	switch derived, err := f.toJSON(); {
	case err != nil:
		return nil, err
	case derived.Checksum != j.Checksum:
		return nil, errors.New("its descriptors, chain codes or scripts do not follow from its keys")
	}
	return f, nil
}

// decode reads the JSON form and verifies its checksum.
func decode(text []byte) (j fileJSON, err error) {
	if len(text) > MaxSize {
		return j, fmt.Errorf("it has more than %d bytes", MaxSize)
	}
	// Limit the number of commas, because each list element costs memory however short its text is. A genuine file
	// stays far below the limit.
	if bytes.Count(text, []byte(",")) > len(text)/16+64 {
		return j, errors.New("it is not a recovery file of frostfed")
	}
	var head struct {
		Format  string
		Version int
	}
	switch err := json.Unmarshal(text, &head); {
	case err != nil:
		return j, fmt.Errorf("it is truncated or is not JSON: %w", err)
	case head.Format != formatName:
		return j, errors.New("it is not a recovery file of frostfed")
	case head.Version != formatVersion:
		err := fmt.Errorf("it has version %d, and this program reads version %d", head.Version, formatVersion)
		return j, hint.Add(err, "keep the file, and use the release that wrote it")
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&j); err != nil {
		return j, err
	}
	if sum, err := j.checksum(); err != nil || sum != j.Checksum {
		return j, errors.New("the checksum is wrong, so the file was damaged or edited")
	}
	return j, nil
}

// toFile copies the fields that are not derived. A value of the wrong length is truncated or padded here, and is
// rejected later, when the file is compared with its re-encoded form.
func (j fileJSON) toFile() (*File, error) {
	network, err := bitcoin.ParseNetwork(j.Network)
	if needsNetwork := j.Network != "" || j.Bonds != nil; needsNetwork && err != nil {
		return nil, err
	}
	f := &File{Name: j.Name, Network: network, Committee: j.Committee, Serial: j.Serial}
	copy(f.Federation[:], j.Federation)
	names := []string{j.Name}
	for _, m := range j.Members {
		member := Member{Name: m.Name}
		copy(member.HostKey[:], m.HostKey)
		f.Members, names = append(f.Members, member), append(names, m.Name)
	}
	for _, k := range j.Keys {
		key := Key{Name: k.Name, Treasury: k.Treasury, Retired: k.Retired, Public: k.Public, Record: k.Record}
		for _, b := range k.Branches {
			if b.Number >= bitcoin.Branches || b.Count == 0 || b.Count > maxCount {
				return nil, fmt.Errorf("key %.64q has no branch %d of %d addresses", k.Name, b.Number, b.Count)
			}
			key.Branches = append(key.Branches, Branch{b.Number, b.Count})
		}
		f.Keys, names = append(f.Keys, key), append(names, k.Name)
	}
	for _, r := range j.Records {
		f.Records = append(f.Records, Record{r.Kind, r.Data})
	}
	if j.Bonds != nil {
		if f.Bonds, err = j.Bonds.toBonds(); err != nil {
			return nil, err
		}
		names = append(names, f.Bonds.names()...)
	}
	for _, name := range names {
		if strings.ContainsFunc(name, func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsPrint(r) }) {
			return nil, fmt.Errorf("the name %.64q is not printable ASCII", name)
		}
	}
	return f, nil
}

func (j *bondsJSON) toBonds() (*Bonds, error) {
	b := &Bonds{Terms: bond.Terms{
		Amount: j.Amount, EntryFee: j.EntryFee, Delay: j.Delay, DepositDelay: j.DepositDelay,
		Fines: bond.Fines{Silence: j.SilenceFine, Fault: j.FaultFine, Equivocation: j.EquivocationFine},
	}}
	for _, h := range j.Holders {
		var holder bond.Owner
		holder.Name, holder.Refund.Address = h.Name, h.RefundAddress
		copy(holder.Refund.Signature[:], h.RefundSignature)
		copy(holder.Identity[:], h.Identity)
		copy(holder.BondKey[:], h.BondKey)
		b.Holders = append(b.Holders, holder)
	}
	for _, s := range j.States {
		descriptor, err := bond.DecodeDescriptor(s.Transition)
		if err != nil {
			return nil, err
		}
		txid, err := chainhash.NewHashFromStr(s.TxID)
		if err != nil {
			return nil, fmt.Errorf("transition %d of the bonds: %w", descriptor.Number, err)
		}
		b.States = append(b.States, bond.State{Descriptor: descriptor, TxID: *txid, Reserve: s.Reserve})
	}
	return b, b.Terms.Check()
}

// names returns all names of holders, which a program may print.
func (b *Bonds) names() (names []string) {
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

// verifyKeys verifies all records, and sets the suite and the sharing of each key.
func (f *File) verifyKeys() error {
	records := make([]opened, len(f.Records))
	for i, record := range f.Records {
		var err error
		if records[i], err = record.open(f.Federation, nil); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
	}
	var committee [][33]byte
	for _, member := range f.Members {
		committee = append(committee, member.HostKey)
	}
	seen := make(map[string]bool)
	var treasuryKeys uint32
	for i := range f.Keys {
		key := &f.Keys[i]
		if key.Record < 0 || key.Record >= len(records) {
			return fmt.Errorf("the record of key %q is missing", key.Name)
		}
		record := records[key.Record]
		position := record.position(key.Public)
		switch {
		case position < 0:
			return fmt.Errorf("key %q is not in its record", key.Name)
		case seen[string(key.Public)]:
			return fmt.Errorf("key %q is listed twice", key.Name)
		case !key.Retired && !slices.Equal(record.hostKeys, committee):
			return fmt.Errorf("the record of key %q belongs to other members than those of committee %d",
				key.Name, f.Committee)
		case key.Treasury && record.suite != reshare.Bitcoin:
			return fmt.Errorf("treasury key %q is not a Bitcoin key", key.Name)
		case key.Treasury:
			treasuryKeys++
		}
		seen[string(key.Public)] = true
		key.Suite = record.suite
		key.Sharing = Sharing{record.threshold, record.hostKeys, record.keys[position].PublicShares}
	}
	if treasuryKeys == 0 || treasuryKeys != f.Committee {
		return fmt.Errorf("it has %d treasury keys, but each of %d committees has made one", treasuryKeys, f.Committee)
	}
	return nil
}

// verifyBonds checks that each transition belongs to this federation and pays to a key of the file.
func (f *File) verifyBonds() error {
	if f.Bonds == nil {
		return nil
	}
	for _, state := range f.Bonds.States {
		d := state.Descriptor
		if d.Federation != f.Federation {
			return fmt.Errorf("transition %d of the bonds belongs to federation %x", d.Number, d.Federation)
		}
		if key, ok := f.Key(d.Key[:]); !ok || !key.Treasury {
			return fmt.Errorf("transition %d of the bonds pays to a key that is not a treasury key", d.Number)
		}
	}
	return nil
}
