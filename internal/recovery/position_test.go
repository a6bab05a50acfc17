package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// These tests put one bad item in each position of a list, so they fail if a check skips any part of it.

const (
	controlCode  = "\x1b[2J"
	wrongDerived = "do not match its keys"
)

func decodeStored(t *testing.T, name string) fileJSON {
	t.Helper()
	var j fileJSON
	must.Do(t, json.Unmarshal(read(t, name), &j))
	return j
}

// wantRefused forges recovery.json and checks why Parse refuses it.
func wantRefused(t *testing.T, reason string, change func(*fileJSON)) {
	t.Helper()
	_, err := Parse(forge(t, read(t, "recovery.json"), change))
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), reason) {
		t.Errorf("Parse = %v, want %v with the reason %q", err, ErrInvalid, reason)
	}
}

// inEachPosition runs a parallel subtest for each of n positions.
func inEachPosition(t *testing.T, n int, test func(t *testing.T, i int)) {
	t.Helper()
	level.Need(t, level.CI)
	for i := range n {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			test(t, i)
		})
	}
}

func TestBadRecordIsRefusedInAnyPosition(t *testing.T) {
	inEachPosition(t, len(decodeStored(t, "recovery.json").Records), func(t *testing.T, i int) {
		reason := fmt.Sprintf("record %d: ", i)
		wantRefused(t, reason, func(j *fileJSON) { j.Records[i].Data[len(j.Records[i].Data)-1] ^= 1 })
		wantRefused(t, reason+"unknown kind", func(j *fileJSON) { j.Records[i].Kind = "other" })
	})
}

func TestBadKeyIsRefusedInAnyPosition(t *testing.T) {
	keys := decodeStored(t, "recovery.json").Keys
	foreign := decodeStored(t, "foreign.json")
	const notary = 2

	inEachPosition(t, len(keys), func(t *testing.T, i int) {
		wantRefused(t, "not printable", func(j *fileJSON) { j.Keys[i].Name = controlCode })
		wantRefused(t, "is missing", func(j *fileJSON) { j.Keys[i].Record = -1 })
		wantRefused(t, "is missing", func(j *fileJSON) { j.Keys[i].Record = len(j.Records) })
		wantRefused(t, "not in its record", func(j *fileJSON) { j.Keys[i].Public[1] ^= 1 })
		wantRefused(t, wrongDerived, func(j *fileJSON) { j.Keys[i].ChainCode = foreign.Keys[0].ChainCode })
		wantRefused(t, "does not match the members", func(j *fileJSON) {
			j.Records[j.Keys[i].Record] = foreign.Records[0]
			j.Keys[i].Public = foreign.Keys[0].Public
			j.Keys[i].Retired = false
		})
		wantRefused(t, "is not a Bitcoin key", func(j *fileJSON) {
			j.Keys[i], j.Keys[notary] = j.Keys[notary], j.Keys[i]
			j.Keys[i].Treasury = true
		})

		if keys[i].Treasury {
			wantRefused(t, "is marked as retired", func(j *fileJSON) { j.Keys[i].Retired = true })
		}

		for earlier := range i {
			wantRefused(t, "listed twice", func(j *fileJSON) { j.Keys[i] = j.Keys[earlier] })
			wantRefused(t, "two keys have the name", func(j *fileJSON) { j.Keys[i].Name = j.Keys[earlier].Name })
		}

		for b := range keys[i].Branches {
			wantRefused(t, "invalid branch", func(j *fileJSON) { j.Keys[i].Branches[b].Number = bitcoin.Branches })
			wantRefused(t, "invalid branch", func(j *fileJSON) { j.Keys[i].Branches[b].Count = 0 })
			wantRefused(t, "invalid branch", func(j *fileJSON) { j.Keys[i].Branches[b].Count = maxCount + 1 })
			wantRefused(t, wrongDerived, func(j *fileJSON) {
				j.Keys[i].Branches[b].Descriptor = foreign.Keys[0].Branches[0].Descriptor
			})
		}
	})
}

func TestBadMemberOrBondHolderIsRefusedInAnyPosition(t *testing.T) {
	genuine := decodeStored(t, "recovery.json")

	// The file has two of each, so inserting another gives three positions.
	inEachPosition(t, 3, func(t *testing.T, i int) {
		member := genuine.Members[0]
		wantRefused(t, "does not match the members", func(j *fileJSON) {
			j.Members = slices.Insert(j.Members, i, member)
		})
		if i < len(genuine.Members) {
			wantRefused(t, "does not match the members", func(j *fileJSON) { j.Members[i].HostKey[1] ^= 1 })
		}

		member.Name = controlCode
		wantRefused(t, "not printable", func(j *fileJSON) { j.Members = slices.Insert(j.Members, i, member) })

		holder := genuine.Bonds.Holders[0]
		holder.Name = controlCode
		wantRefused(t, "not printable", func(j *fileJSON) {
			j.Bonds.Holders = slices.Insert(j.Bonds.Holders, i, holder)
		})
	})
}

func TestBadBondTransactionIsRefusedInAnyPosition(t *testing.T) {
	appKey := [33]byte(decodeStored(t, "recovery.json").Keys[3].Public)

	// The file has two bond transactions, so inserting another gives three positions.
	inEachPosition(t, 3, func(t *testing.T, i int) {
		withState := func(change func(*stateJSON)) func(*fileJSON) {
			state := decodeStored(t, "recovery.json").Bonds.States[0]
			change(&state)
			return func(j *fileJSON) { j.Bonds.States = slices.Insert(j.Bonds.States, i, state) }
		}
		withDescriptor := func(change func(*bond.Descriptor)) func(*fileJSON) {
			return withState(func(s *stateJSON) {
				d := must.Get(bond.DecodeDescriptor(s.BondDescriptor))
				change(d)
				s.BondDescriptor = d.Bytes()
			})
		}

		wantRefused(t, bond.ErrDescriptor.Error(), withState(func(s *stateJSON) { s.BondDescriptor = nil }))
		wantRefused(t, "invalid byte", withState(func(s *stateJSON) { s.TxID = "not hex" }))
		wantRefused(t, "belongs to federation", withDescriptor(func(d *bond.Descriptor) { d.Federation[0]++ }))
		wantRefused(t, "not a treasury key", withDescriptor(func(d *bond.Descriptor) { d.Key[0] ^= 1 }))
		wantRefused(t, "not a treasury key", withDescriptor(func(d *bond.Descriptor) { d.Key = appKey }))

		for position := range 3 {
			wantRefused(t, wrongDerived, withState(func(s *stateJSON) { s.Outputs[position].Script[2] ^= 1 }))
			wantRefused(t, "not printable", withDescriptor(func(d *bond.Descriptor) {
				d.Bonds = slices.Repeat(d.Bonds[:1], 3)
				d.Bonds[position].Name = controlCode
			}))
			wantRefused(t, "not printable", withDescriptor(func(d *bond.Descriptor) {
				d.Refunds = slices.Repeat([]bond.Refund{{Bond: d.Bonds[0]}}, 3)
				d.Refunds[position].Name = controlCode
			}))
		}
	})
}

func TestCoversNoticesAChangedKeyInAnyPosition(t *testing.T) {
	older := decodeStored(t, "recovery.json").summary()
	for i, key := range older.keys {
		wantNotCovered := func(reason string, change func(*Summary)) {
			t.Helper()
			newer := decodeStored(t, "recovery.json").summary()
			change(&newer)
			if err := newer.Covers(older); !errors.Is(err, ErrNotCovered) || !strings.Contains(err.Error(), reason) {
				t.Errorf("key %d: Covers = %v, want %v with the reason %q", i, err, ErrNotCovered, reason)
			}
		}

		wantNotCovered("missing key", func(s *Summary) { s.keys = slices.Delete(s.keys, i, i+1) })
		wantNotCovered("missing key", func(s *Summary) { s.keys[i].Name = "renamed" })
		wantNotCovered("missing key", func(s *Summary) { s.keys[i].Treasury = !key.Treasury })

		wantNotCovered("different record", func(s *Summary) { s.records[key.Record] = [32]byte{1} })
		wantNotCovered("different record", func(s *Summary) { s.keys[i].Record = -1 })
		if key.Retired {
			wantNotCovered("different record", func(s *Summary) {
				s.Committee++
				s.records[key.Record] = [32]byte{1}
			})
		}

		impostor := keyJSON{Name: key.Name, Public: []byte("another key")}
		for position := range len(older.keys) + 1 {
			wantNotCovered("for a different key", func(s *Summary) {
				s.keys = slices.Insert(s.keys, position, impostor)
			})
		}

		for b := range key.Branches {
			wantNotCovered("missing addresses", func(s *Summary) { s.keys[i].Branches[b].Count-- })
			wantNotCovered("missing addresses", func(s *Summary) {
				s.keys[i].Branches = slices.Delete(s.keys[i].Branches, b, b+1)
			})
		}
	}
}
