package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/base/filemode"
)

// The member verifies the cards, so any text serves as a card here.
func TestFileNextCommitteeCountsOnlyForItsCommittee(t *testing.T) {
	dir := t.TempDir()
	if Config(dir, config.File{}).NextCommittee != nil {
		t.Error("the daemon selects without the setting")
	}
	path := filepath.Join(dir, "next.json")
	next := Config(dir, config.File{NextCommittee: "next.json"}).NextCommittee
	status := frostfed.Status{Committee: 3, Members: []frostfed.Peer{{Card: "a"}, {Card: "b"}}}
	const good, damaged, stale = `{"after": 3, "cards": ["a", "b", "c"]}`, "must hold", "the present committee is 3"
	for _, c := range []struct{ name, text, cards, err string }{
		{"current", good, "a b c", ""},
		{"missing", "", "", "next_committee: "},
		{"cancellation", `{"after": 3, "cards": ["b", "a"]}`, "b a", ""},
		{"seated", `{"after": 2, "cards": ["b\n", "a"]}`, "", ""},
		{"stale, adds", `{"after": 2, "cards": ["a", "b", "c"]}`, "", stale},
		{"stale, omits", `{"after": 2, "cards": ["a"]}`, "", stale},
		{"stale, replaces", `{"after": 2, "cards": ["a", "c"]}`, "", stale},
		{"stale, repeats", `{"after": 2, "cards": ["a", "a"]}`, "", stale},
		{"early", `{"after": 4, "cards": ["a", "b", "c"]}`, "", stale},
		{"repeated", `{"after": 2, "after": 3, "cards": ["a"]}`, "", damaged},
		{"torn", good[:len(good)-7], "", damaged},
		{"appended", good + good, "", damaged},
		{"wrong type", `{"after": 3, "cards": ["a", 2, "c"]}`, "", damaged},
		{"no number", `{"cards": ["a", "b", "c"]}`, "", damaged},
		{"no cards", `{"after": 3, "cards": []}`, "", damaged},
		{"huge", good + strings.Repeat(" ", maxSelectionSize), "", "at most"},
		{"repaired", good, "a b c", ""},
	} {
		os.Remove(path)
		if c.text != "" {
			if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cards, err := next(t.Context(), status)
		if fmt.Sprint(cards) != "["+c.cards+"]" || (err == nil) != (c.err == "") {
			t.Errorf("%s: got %v and the error %v, want [%s] and %q", c.name, cards, err, c.cards, c.err)
		} else if err != nil && (!strings.Contains(err.Error(), c.err) || !strings.Contains(err.Error(), path)) {
			t.Errorf("%s: error = %v, want the path and %q", c.name, err, c.err)
		}
	}
	for _, exposed := range []string{path, dir} {
		os.Chmod(exposed, 0o777)
		if _, err := next(t.Context(), status); filemode.Supported && !errors.Is(err, filemode.ErrWriters) {
			t.Errorf("all users can write %s, and the error is %v", exposed, err)
		}
		os.Chmod(exposed, 0o700)
	}
}

// A daemon does this every two seconds.
func BenchmarkFileNextCommitteeOf100(b *testing.B) {
	dir, s, status := b.TempDir(), Selection{After: 1}, frostfed.Status{Committee: 2}
	for i := range 100 {
		card := frostfed.Card(fmt.Sprintf("%0700d", i))
		s.Cards, status.Members = append(s.Cards, card), append(status.Members, frostfed.Peer{Card: card})
	}
	text, _ := json.Marshal(map[string]any{"after": s.After, "cards": s.Cards})
	os.WriteFile(filepath.Join(dir, "next.json"), text, 0o600)
	next := nextCommittee(dir, config.File{NextCommittee: "next.json"})
	for b.Loop() {
		if _, err := next(b.Context(), status); err != nil {
			b.Fatal(err)
		}
	}
}
