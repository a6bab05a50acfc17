package daemon

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestStartCommandUsesTheUnitOnlyForItsDirectory(t *testing.T) {
	const run, systemctl = "frostfed run", "sudo systemctl enable --now frostfed"
	tests := []struct{ file, dir, want string }{
		{"usr/lib/systemd/system/frostfed.service", unitDir, systemctl},
		{"etc/systemd/system/frostfed.service", unitDir, systemctl},
		{"usr/lib/systemd/system/frostfed.service", "/home/alice/.frostfed", run},
		{"usr/bin/frostfed", unitDir, run}, // the container image
	}
	for _, test := range tests {
		if got := StartCommand(fstest.MapFS{test.file: {}}, test.dir, run); got != test.want {
			t.Errorf("with %s, the command for %s is %q, want %q", test.file, test.dir, got, test.want)
		}
	}

	unit := must.Get(os.ReadFile("../../../../deploy/frostfed.service"))
	if !strings.Contains(string(unit), " run --dir "+unitDir+" ") {
		t.Errorf("the unit doesn't run the daemon in %s", unitDir)
	}
}
