package recovery

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
)

// MaxRetiredApplicationKeys is the maximum number of retired application keys listed in a file. Retiring another one
// drops the oldest.
const MaxRetiredApplicationKeys = 64

// ErrNotCovered is wrapped by errors from [File.Covers] and [Summary.Covers].
var ErrNotCovered = errors.New("the recovery file is not a later version of the other one")

// A Summary identifies a recovery file and describes its serial number, keys and addresses.
type Summary struct {
	Checksum  string
	Committee uint32
	Serial    uint64

	federation []byte
	network    string
	keys       []keyJSON
	records    map[int][32]byte // hashes, by index

	// delays contains the terms that bond and deposit scripts depend on. It's zero if there are no bonds.
	delays bondDelays
}

// bondDelays contains the Delay and DepositDelay of a bond.Terms.
type bondDelays struct {
	bond, deposit uint16
}

// Summarize reads a recovery file but only verifies its checksum, which makes it much faster than [Parse]. Errors wrap
// [ErrInvalid].
func Summarize(text []byte) (Summary, error) {
	j, err := decode(text)
	if err != nil {
		return Summary{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return j.summary(), nil
}

func (j fileJSON) summary() Summary {
	s := Summary{
		Checksum:   j.Checksum,
		Committee:  j.Committee,
		Serial:     j.Serial,
		federation: j.Federation,
		network:    j.Network,
		keys:       j.Keys,
		records:    make(map[int][32]byte),
	}
	for i, record := range j.Records {
		s.records[i] = sha256.Sum256(record.Data)
	}
	if j.Bonds != nil {
		s.delays = bondDelays{bond: j.Bonds.Delay, deposit: j.Bonds.DepositDelay}
	}
	return s
}

// Compare is like [File.Compare].
func (s Summary) Compare(other Summary) int {
	return cmp.Or(cmp.Compare(s.Committee, other.Committee), cmp.Compare(s.Serial, other.Serial))
}

// Covers returns an error unless f includes all the keys and address ranges of an older file, has the same bond delays,
// and only replaces records as a handover would. Every genuine later version of a file passes this check. A forger can
// claim any serial number, so call Covers before replacing the older file with f. Both files must come from [Parse].
//
// Passing doesn't prove that f is genuine. Covers doesn't compare bond transactions, because genuine later versions
// omit old ones, and it can't vouch for the record of a key that was retired after a handover that older predates.
func (f *File) Covers(older *File) error {
	newer, err := f.toJSON()
	if err != nil {
		return err
	}
	old, err := older.toJSON()
	if err != nil {
		return err
	}
	if err := newer.summary().Covers(old.summary()); err != nil {
		return err
	}

	// A handover's record is signed by every holder. Without this check, a forger could list the real members as absent
	// and give them shares that verify but are useless.
	for _, key := range f.Keys {
		_, isKnown := older.Key(key.Public)
		if isKnown && key.Sharing.lacksSignatures && !f.HasSameRecord(key, older) {
			return fmt.Errorf("%w: its new record for key %.64q is not signed by every holder", ErrNotCovered, key.Name)
		}
	}
	return nil
}

// HasSameRecord reports whether other lists one of f's keys with the same record. Both files must come from [Parse].
func (f *File) HasSameRecord(key Key, other *File) bool {
	theirs, isListed := other.Key(key.Public)
	return isListed && bytes.Equal(f.Records[key.Record].Data, other.Records[theirs.Record].Data)
}

// Covers is like [File.Covers], but doesn't check who signed a new record.
func (s Summary) Covers(older Summary) error {
	if !bytes.Equal(s.federation, older.federation) || s.network != older.network {
		return fmt.Errorf("%w: it belongs to another federation", ErrNotCovered)
	}
	if s.delays != older.delays {
		return fmt.Errorf("%w: its bonds are missing or have different terms", ErrNotCovered)
	}

	keys := make(map[string]keyJSON)
	retiredAppKeys := 0
	for _, key := range s.keys {
		keys[string(key.Public)] = key
		if key.Retired && !key.Treasury {
			retiredAppKeys++
		}
	}

	// Once the list of retired application keys is full, each retirement drops the oldest one from a genuine file.
	mayDropAppKeys := retiredAppKeys >= MaxRetiredApplicationKeys
	for _, old := range older.keys {
		if slices.ContainsFunc(s.keys, old.clashesWith) {
			return fmt.Errorf("%w: it uses the name %.64q for a different key", ErrNotCovered, old.Name)
		}

		key, isListed := keys[string(old.Public)]
		if !isListed && !old.Treasury && mayDropAppKeys {
			continue
		}
		if !isListed || key.Treasury != old.Treasury || key.Name != old.Name {
			return fmt.Errorf("%w: it is missing key %.64q", ErrNotCovered, old.Name)
		}
		if slices.ContainsFunc(old.Branches, key.lacks) {
			return fmt.Errorf("%w: it is missing addresses for key %.64q", ErrNotCovered, old.Name)
		}

		// Only a handover replaces a record, and only a live key's.
		mayBeReshared := !old.Retired && s.Committee > older.Committee
		if !mayBeReshared && s.records[key.Record] != older.records[old.Record] {
			return fmt.Errorf("%w: it has a different record for key %.64q", ErrNotCovered, old.Name)
		}
	}
	return s.checkSuperseded(older, keys)
}

// checkSuperseded only lets the latest treasury key be marked superseded if a new one was added, because superseded
// keys get a shorter scan. keys contains s's keys, by public key.
func (s Summary) checkSuperseded(older Summary, keys map[string]keyJSON) error {
	if before := older.treasuryKeys(); len(before) > 0 && len(before) == len(s.treasuryKeys()) {
		if newest := before[len(before)-1]; keys[string(newest.Public)].Superseded {
			return fmt.Errorf("%w: it marks the latest key %.64q as superseded", ErrNotCovered, newest.Name)
		}
	}
	return nil
}

// treasuryKeys returns the treasury keys, oldest first.
func (s Summary) treasuryKeys() []keyJSON {
	return slices.DeleteFunc(slices.Clone(s.keys), func(key keyJSON) bool { return !key.Treasury })
}

// clashesWith reports whether other is a different key with the same name. Names aren't signed, and signers select keys
// by name during a rescue, so without this check a forger could trick them into signing with the wrong key.
func (k keyJSON) clashesWith(other keyJSON) bool {
	return other.Name == k.Name && !bytes.Equal(other.Public, k.Public)
}

// lacks reports whether branch includes an address that the key doesn't list.
func (k keyJSON) lacks(branch branchJSON) bool {
	i := slices.IndexFunc(k.Branches, func(b branchJSON) bool { return b.Number == branch.Number })
	return i < 0 || k.Branches[i].Count < branch.Count
}
