package commands

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
	"github.com/frostfed/frostfed/server/dashboard"
)

func TestDashboardShowsFingerprintAndPrintsLinkOnlyToATerminal(t *testing.T) {
	c := newCluster(t, 2, frostfedtest.WithServer(func(_ string, cfg *server.Config) {
		cfg.Dashboard = "127.0.0.1:0"
		cfg.DashboardFiles = dashboard.Handler()
	}))
	dir := c.Config("member1").Dir
	browser := filepath.Join(t.TempDir(), "xdg-open")
	must.Do(t, os.Symlink("/bin/true", browser))
	t.Setenv("PATH", filepath.Dir(browser))
	t.Setenv("DISPLAY", ":0")
	open := func(output io.Writer) {
		args := []string{"dashboard", "--dir", dir}
		if code := runInProcess(t.Context(), args, os.Getenv, nil, output, output); code != 0 {
			t.Fatalf("frostfed dashboard: exit code %d, want 0", code)
		}
	}

	var log strings.Builder
	open(&log)
	if strings.Contains(log.String(), "#t=") {
		t.Errorf("the secret link was written to a log:\n%s", &log)
	}

	screen, terminal := kit.OpenTerminal(t)
	open(terminal)
	terminal.Close()
	shown, _ := io.ReadAll(screen) // Reading a closed terminal returns an error.

	file, err := os.ReadFile(filepath.Join(dir, "api.crt"))
	must.Do(t, err)
	certificate, _ := pem.Decode(file)
	for _, want := range []string{"/#t=", fmt.Sprintf("%x", sha256.Sum256(certificate.Bytes))} {
		if !strings.Contains(string(shown), want) {
			t.Errorf("terminal output is missing %q:\n%s", want, shown)
		}
	}
}
