//go:build unix

package cli_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestPastedHintsKeepTheirArgumentsAndRunNothingElse(t *testing.T) {
	words := []string{"", "week-47", "a   b", "it's", "José", "~", "*", "{a,b}", "$PWD"}
	for c := ' '; c <= '~'; c++ {
		words = append(words, string(c), string(c)+";ran;"+string(c), string(c)+"$(ran)`ran`"+string(c))
	}

	// Each hint is pasted without its outer quotes, and then with them, which isn't a command.
	script := `frostfed() { printf '%s\n' "$# $3"; }; ran() { echo ran >&3; }; exec 3>&1` + "\n"
	var want []string
	for _, word := range words {
		app := cli.App{DirFlag: word}
		hints := []string{cli.QuoteCommand("frostfed", "payout", "show", word)}
		if word != "" {
			hints = append(hints, "'"+app.Next("status")+"'")
		}
		for _, hint := range hints {
			hint = cli.Clean(hint)
			script += hint[1:len(hint)-1] + "\n" + hint + " 2>/dev/null\n"
			want = append(want, "3 "+word)
		}
	}

	shell := exec.CommandContext(t.Context(), "sh")
	shell.Dir = t.TempDir()
	shell.Stdin = strings.NewReader(script + "true\n")
	out, err := shell.CombinedOutput()

	got := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("the shell printed %q, want %q", got[i], want[i])
		}
	}
	if err != nil || len(got) != len(want) {
		t.Errorf("the shell printed %d lines and returned %v, want %d lines", len(got), err, len(want))
	}
}
