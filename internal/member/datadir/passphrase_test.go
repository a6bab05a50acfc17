package datadir

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestOnlyANewPassphraseMustBeLongAndTypable(t *testing.T) {
	const letter = "e\u0301" // one character in normal form C
	good := []byte(strings.Repeat(letter, 8))
	refused := map[string]string{
		"seven characters": strings.Repeat(letter, 7),
		"paste escapes":    "\x1b[200~seven green apples\x1b[201~",
		"delete key":       "seven greeb\x7fn apples",
		"non-ASCII escape": "seven green\u009b apples",
		"line break":       "seven green apples\n",
		"Latin-1":          "sieben gr\xfcne \xc4pfel",
	}
	for name, text := range refused {
		t.Run(name, func(t *testing.T) {
			bad := []byte(text)
			fresh := Dir(filepath.Join(t.TempDir(), "fresh"))
			if _, err := fresh.Init("alice", "", peering.Network{}, bad, keystore.WorkFast); err == nil {
				t.Error("Init succeeded, want an error")
			}

			// A restore stores the seed under its existing passphrase.
			restored := Dir(filepath.Join(t.TempDir(), "restored"))
			must.Do(t, keystore.Create(restored.path(keysDir), make([]byte, 32), bad, keystore.WorkFast))
			must.Do(t, restored.ChangePassphrase(bad, good, keystore.WorkFast))

			if err := restored.ChangePassphrase(good, bad, keystore.WorkFast); err == nil {
				t.Error("ChangePassphrase succeeded, want an error")
			}
		})
	}
}
