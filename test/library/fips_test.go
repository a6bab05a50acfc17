package library

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestFIPSOnlyModeIsRefused covers the functions that use a card before they decrypt the master seed. Package keystore
// tests decryption.
func TestFIPSOnlyModeIsRefused(t *testing.T) {
	if !fips140.Enforced() { // The mode can only be set when a process starts.
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG=fips140=only")
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("with GODEBUG=fips140=only: %v\n%s", err, output)
		}
		return
	}

	cfg := frostfed.Config{Dir: t.TempDir(), Passphrase: []byte("correct horse battery")}
	_, initErr := frostfed.Init(cfg, "alice")
	_, readErr := frostfed.ReadCard(cfg)
	must.Do(t, os.WriteFile(filepath.Join(cfg.Dir, "charter.toml"), nil, 0o600)) // a real one contains cards
	cfg.Setup = frostfed.ByCharter{}
	_, openErr := frostfed.Open(t.Context(), cfg)
	results := map[string]error{
		"Init":             initErr,
		"ReadCard":         readErr,
		"CreateFederation": frostfed.CreateFederation(t.Context(), cfg, frostfed.ByCharter{}),
		"Open":             openErr,
		"Backup":           frostfed.Backup(cfg, ""),
		"Join":             frostfed.Join(cfg, ""),
		"Rejoin":           frostfed.Rejoin(cfg, ""),
	}

	for name, err := range results {
		if err == nil || !strings.Contains(err.Error(), "GODEBUG") {
			t.Errorf("%s = %v, want an error that names GODEBUG", name, err)
		}
	}
}
