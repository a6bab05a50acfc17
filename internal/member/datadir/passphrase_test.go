package datadir

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestOnlyANewPassphraseNeedsEightCharacters(t *testing.T) {
	const letter = "e\u0301" // one character in normal form C
	seven := []byte(strings.Repeat(letter, 7))
	eight := []byte(strings.Repeat(letter, 8))

	fresh := Dir(filepath.Join(t.TempDir(), "fresh"))
	if _, err := fresh.Init("alice", "", peering.Network{}, seven, keystore.WorkFast); err == nil {
		t.Error("Init with 7 characters succeeded, want an error")
	}

	// A restore stores the seed under its existing passphrase.
	restored := Dir(filepath.Join(t.TempDir(), "restored"))
	must.Do(t, keystore.Create(restored.path(keysDir), make([]byte, 32), seven, keystore.WorkFast))
	must.Do(t, restored.ChangePassphrase(seven, eight, keystore.WorkFast))

	if err := restored.ChangePassphrase(eight, seven, keystore.WorkFast); err == nil {
		t.Error("ChangePassphrase to 7 characters succeeded, want an error")
	}
}
