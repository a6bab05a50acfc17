package setup_test

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/setup"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestPublicNetworkIsOfferedOnceAndOnlyAtATerminal(t *testing.T) {
	dir := t.TempDir()
	const written = "# the operator's comment\nnetwork = \"regtest\"\n[chain]\npoll_seconds = 7\n"
	must.Do(t, os.WriteFile(config.Path(dir), []byte(written), 0o600))
	choose := func(in io.Reader, flagged config.Consent) (saved config.Consent, shown string) {
		t.Helper()
		var stderr strings.Builder
		file, err := config.Load(dir)
		must.Do(t, err)
		choice := setup.PublicNetworkChoice{App: &cli.App{In: in, Err: &stderr}, Dir: dir, Flagged: flagged}
		must.Do(t, choice.Choose(t.Context(), &file, true))

		file, err = config.Load(dir)
		must.Do(t, err)
		return file.PublicNetwork, stderr.String()
	}

	if saved, shown := choose(strings.NewReader("yes\n"), config.Ask); saved != config.Ask || shown != "" {
		t.Errorf("a piped yes saved %q and showed %q, want neither", saved, shown)
	}

	typist, terminal := kit.OpenTerminal(t)
	if _, err := io.WriteString(typist, "\nyes\nno\n"); err != nil {
		t.Fatal(err)
	}
	if saved, shown := choose(terminal, config.Ask); saved != config.Yes || !strings.Contains(shown, "IP address") {
		t.Errorf("a typed yes saved %q and showed %q, want yes after an explanation", saved, shown)
	}
	if saved, shown := choose(terminal, config.Ask); saved != config.Yes || shown != "" {
		t.Errorf("the second time saved %q and showed %q, want yes and no question", saved, shown)
	}

	if saved, _ := choose(terminal, config.No); saved != config.No {
		t.Errorf("--public-network=false saved %q, want no", saved)
	}

	if text, err := os.ReadFile(config.Path(dir)); err != nil || !strings.HasSuffix(string(text), written) {
		t.Errorf("the file is now %q, %v; want the operator's lines kept", text, err)
	}
}
