package recovery

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

// A Summary identifies a recovery file and tells its age.
type Summary struct {
	Checksum  string
	Committee uint32
	Serial    uint64

	federation []byte
	treasury   []keyJSON
}

// Summarize reads a recovery file and verifies only its checksum, which is much faster than [Parse]. An error wraps
// [ErrInvalid].
func Summarize(text []byte) (Summary, error) {
	j, err := decode(text)
	if err != nil {
		return Summary{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	treasury := slices.DeleteFunc(j.Keys, func(key keyJSON) bool { return !key.Treasury })
	return Summary{j.Checksum, j.Committee, j.Serial, j.Federation, treasury}, nil
}

// Compare is [File.Compare].
func (s Summary) Compare(other Summary) int {
	return cmp.Or(cmp.Compare(s.Committee, other.Committee), cmp.Compare(s.Serial, other.Serial))
}

// SameHistory reports whether two files are versions of each other. They are not if they belong to different
// federations, or if the founders have lost all databases and generated other keys under the same charter.
func (s Summary) SameHistory(other Summary) bool {
	keys := make(map[string][]byte)
	for _, key := range s.treasury {
		keys[key.Name] = key.Public
	}
	differs := func(key keyJSON) bool { return keys[key.Name] != nil && !bytes.Equal(keys[key.Name], key.Public) }
	return bytes.Equal(s.federation, other.federation) && !slices.ContainsFunc(other.treasury, differs)
}
