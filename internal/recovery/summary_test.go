package recovery

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
)

func TestForgedNewerFileDoesNotCoverTheGenuineFile(t *testing.T) {
	genuine := mustParse(t, "recovery.json")
	if err := genuine.Covers(mustParse(t, "older.json")); err != nil {
		t.Errorf("a genuine later version: Covers = %v, want nil", err)
	}

	forgeries := map[string]func(*File){
		"an application key in place of a treasury key": func(f *File) {
			f.Keys[3].Treasury = true
			f.Keys[3].Retired = false
			f.Bonds.States = nil
			f.Keys = slices.Delete(f.Keys, 1, 2)
		},
		"swapped names":      func(f *File) { f.Keys[2].Name, f.Keys[3].Name = f.Keys[3].Name, f.Keys[2].Name },
		"a renamed key":      func(f *File) { f.Keys[3].Name = "test" },
		"no application key": func(f *File) { f.Keys = f.Keys[:3] },
		"fewer addresses":    func(f *File) { f.Keys[1].Branches[0].Count = 1 },
		"fewer branches":     func(f *File) { f.Keys[1].Branches = f.Keys[1].Branches[1:] },
		"only one branch":    func(f *File) { f.Keys[1].Branches = f.Keys[1].Branches[:1] },
		"no bonds":           func(f *File) { f.Bonds = nil },
		"a branch twice": func(f *File) {
			f.Keys[1].Branches = slices.Insert(f.Keys[1].Branches, 0, Branch{Count: 1})
		},
	}
	for name, change := range forgeries {
		f := mustParse(t, "recovery.json")
		f.Serial++
		change(f)
		text, err := f.Encode()
		must.Succeed(t, "encode "+name, err)
		f, err = Parse(text)
		must.Succeed(t, "parse "+name, err)

		if err := f.Covers(genuine); !errors.Is(err, ErrNotCovered) {
			t.Errorf("%s: Covers = %v, want %v", name, err, ErrNotCovered)
		}
	}
}

func TestCoversGivesTheReason(t *testing.T) {
	appKey := Summary{keys: []keyJSON{{Name: "a"}}}
	treasury := Summary{keys: []keyJSON{{Name: "a", Treasury: true}}}
	refusal.Check(t, refusal.Table{
		{"another ID", Summary{federation: []byte{1}}.Covers(Summary{}), "another federation"},
		{"another network", Summary{network: "signet"}.Covers(Summary{}), "another federation"},
		{"a treasury key as an application key", appKey.Covers(treasury), "is missing key"},
	})
}

func TestFullListOfRetiredKeysMayDropOnlyAnApplicationKey(t *testing.T) {
	var full Summary
	for i := range MaxRetiredApplicationKeys {
		full.keys = append(full.keys, keyJSON{Retired: true, Public: []byte{byte(i)}})
	}

	older := Summary{keys: []keyJSON{{Name: "old", Public: []byte("dropped")}}}
	if err := full.Covers(older); err != nil {
		t.Errorf("dropping an application key: Covers = %v, want nil", err)
	}

	older.keys[0].Treasury = true
	if err := full.Covers(older); !errors.Is(err, ErrNotCovered) {
		t.Errorf("dropping a treasury key: Covers = %v, want %v", err, ErrNotCovered)
	}
}

func TestMemberCannotTakeTheNameOfAnotherHolder(t *testing.T) {
	former := [33]byte{2, 0xab}
	f := &File{Members: []Member{
		{"alice", [33]byte{2, 1}},
		{"Alice", [33]byte{2, 2}},
		{fmt.Sprintf("%x", former[:8]), [33]byte{2, 3}},
	}}

	names := map[string]bool{f.MemberName(former): true}
	for _, member := range f.Members {
		names[strings.ToLower(f.MemberName(member.HostKey))] = true
	}
	if len(names) != 4 {
		t.Errorf("four holders have the names %v, want four names", names)
	}
}

// Marking a key as superseded shortens its scan, so a forger could use the flag to hide funds.
func TestNewestTreasuryKeyIsOnlySupersededByAnotherKey(t *testing.T) {
	key := func(name string) keyJSON { return keyJSON{Name: name, Public: []byte(name), Treasury: true} }
	superseded := func(name string) keyJSON {
		k := key(name)
		k.Superseded = true
		return k
	}
	appKey := keyJSON{Name: "app", Public: []byte("app")}
	older := Summary{keys: []keyJSON{key("a"), key("b"), appKey}}

	tests := []struct {
		name string
		keys []keyJSON
		want error
	}{
		{"unchanged", older.keys, nil},
		{"the newest key became usable", []keyJSON{superseded("a"), key("b"), appKey}, nil},
		{"a later key became usable", []keyJSON{superseded("a"), superseded("b"), appKey, key("c")}, nil},
		{"no later key", []keyJSON{superseded("a"), superseded("b"), appKey}, ErrNotCovered},
		{"keys reordered", []keyJSON{superseded("b"), key("a"), appKey}, ErrNotCovered},
	}
	for _, test := range tests {
		if err := (Summary{keys: test.keys}).Covers(older); !errors.Is(err, test.want) {
			t.Errorf("%s: Covers = %v, want %v", test.name, err, test.want)
		}
	}
}
