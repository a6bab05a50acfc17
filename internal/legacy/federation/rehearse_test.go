//go:build legacy

package federation

import (
	"bytes"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/protocols"
)

// rehearsalWorld has a key of each kind, and a key whose generation is not finished.
func rehearsalWorld(t *testing.T) *world {
	w := newWorld(t, 4, nil)
	w.newKey("main")
	w.newSuiteKey("notes", rfc9591.Ed25519)
	w.run()
	w.kill(3)
	w.do(0, func(core *Core) (Effects, error) {
		_, e, err := core.NewKey(w.Now, "later")
		return e, err
	})
	return w
}

func TestRehearse(t *testing.T) {
	t.Parallel()
	w := rehearsalWorld(t)
	before := maps.Clone(w.Nodes[1].Disk)
	keys, err := Rehearse(w.configs[1], w.Nodes[1].Disk.Records())
	if err != nil {
		t.Fatal(err)
	}
	if len(keys) != 2 || keys[0].Label != "main" || keys[1].Label != "notes" || keys[1].Suite == dkg.Bitcoin {
		t.Fatalf("got %+v", keys)
	}
	for _, k := range keys {
		if k.Err != nil {
			t.Errorf("%s: %v", k.Label, k.Err)
		}
	}
	if !maps.EqualFunc(before, w.Nodes[1].Disk, func(a, b []byte) bool { return string(a) == string(b) }) {
		t.Error("the records have changed")
	}
}

// Damage that the checks of the database would not let through shows all the same.
func TestRehearseFindsDamage(t *testing.T) {
	t.Parallel()
	w := rehearsalWorld(t)
	var id, ceremony string
	for _, k := range w.cores[1].Keys() {
		if k.Label == "main" {
			id, ceremony = k.ID.String(), hex.EncodeToString(k.Ceremony[:])
		}
	}
	for name, c := range map[string]struct {
		part  string
		spoil func([]byte) []byte // nil: the record is gone
	}{
		"what was broadcast":         {"e/p/", func(v []byte) []byte { v[len(v)/2] ^= 1; return v }},
		"the verification signature": {"a/" + id, func(v []byte) []byte { v[len(v)-5] ^= 1; return v }},
		"the whole key generation":   {"d/" + ceremony + "/", nil},
	} {
		t.Run(name, func(t *testing.T) {
			var records []protocols.Record
			found := false
			for _, r := range w.Nodes[1].Disk.Records() {
				if strings.Contains(r.Key, c.part) {
					found = true
					if c.spoil == nil {
						continue
					}
					r.Value = c.spoil(slices.Clone(r.Value))
				}
				records = append(records, r)
			}
			if !found {
				t.Fatalf("no record has %q in its key", c.part)
			}
			keys, err := Rehearse(w.configs[1], records)
			if err != nil {
				return // it does not even start
			}
			for _, k := range keys {
				if failed := k.Err != nil; failed != (k.ID.String() == id) {
					t.Errorf("%s: %v", k.Label, k.Err)
				}
			}
			if !slices.ContainsFunc(keys, func(k RehearsedKey) bool { return k.ID.String() == id }) {
				t.Errorf("the key is not told of: %+v", keys)
			}
		})
	}
}

// Another seed is refused before anything is computed.
func TestRehearseNeedsTheSeed(t *testing.T) {
	t.Parallel()
	w := rehearsalWorld(t)
	other, err := memberkey.Derive(bytes.Repeat([]byte{99}, memberkey.SeedSize), 0)
	if err != nil {
		t.Fatal(err)
	}
	cfg := w.configs[1]
	cfg.HostKey = hostKey(other)
	if _, err := Rehearse(cfg, w.Nodes[1].Disk.Records()); err == nil {
		t.Error("the records were restored with another member's seed")
	} else if errors.Is(err, dkg.ErrRecords) {
		t.Errorf("blamed on the records: %v", err)
	}
}
