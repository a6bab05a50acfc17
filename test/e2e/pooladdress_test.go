package e2e

import (
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
)

// TestGuidesPoolAddress runs the pool guide's command for asking the mirrors, and the ckpool guide's scheduled check.
func TestGuidesPoolAddress(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	f := pooltest.New(t)
	first := f.Key.Address()
	dir := t.TempDir()
	config := filepath.Join(dir, "ckpool.conf")
	names := []string{"--federation ID", "--federation " + f.ID.String(), "ADDRESS", first, "/etc/ckpool", dir}
	for _, member := range []string{"alice", "bob", "carol"} {
		mirror := httptest.NewServer(f.Dir)
		defer mirror.Close()
		names = append(names, "https://"+member+".example", mirror.URL)
	}
	blocks := func(page, heading string) [][]string {
		text := section(t, filepath.Join(guides, page), heading)
		return fence.FindAllStringSubmatch(strings.NewReplacer(names...).Replace(text), -1)
	}
	run := func(command string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Env = []string{"PATH=" + dir + ":" + filepath.Dir(must.Get(program())) + ":" + os.Getenv("PATH")}
		output, err := cmd.CombinedOutput()
		return string(output), err
	}
	pay := func(address string) {
		// ckpool's sample configuration has text after the JSON.
		text := fmt.Appendf(nil, "{\"btcaddress\": %q}\nComments from here on are ignored.\n", address)
		must.Do(t, os.WriteFile(config, text, 0o600))
	}

	f.Publish()
	if got, err := run(blocks("pools.md", "What your pool has to provide")[0][2]); err != nil || got != first+"\n" {
		t.Errorf("the pool guide's command printed %q, %v; want %s", got, err, first)
	}

	ckpool := blocks("ckpool.md", "Check the address")
	must.Do(t, os.WriteFile(filepath.Join(dir, "check-pool-address"), []byte(ckpool[0][2]), 0o700))
	_, job, _ := strings.Cut(ckpool[1][2], "* * * * ")
	second := pooltest.Key("second")
	steps := []struct {
		name   string
		change func()
		alert  string
	}{
		{"no configuration", func() {}, "FAILED: can't read"},
		{"the current address", func() { pay(first) }, ""},
		{"a new address", func() { f.Rotate(second) }, "CHANGED: the address is now " + second.Address()},
		{"an updated configuration", func() { pay(second.Address()) }, ""},
		{"a theft", func() { f.TheftWarning = true }, "WARNING: "},
		{"a vote to resume", func() { f.TheftWarning = false }, ""},
		{"a halt", func() { f.Time = time.Now().Add(-48 * time.Hour) }, "over two days old"},
	}
	for _, step := range steps {
		step.change()
		f.Publish()

		got, err := run(job)

		wantAlert := step.alert != ""
		if (err != nil) != wantAlert || (got != "") != wantAlert || !strings.Contains(got, step.alert) {
			t.Errorf("after %s, the check printed %q, %v; want the alert %q", step.name, got, err, step.alert)
		}
	}
}
