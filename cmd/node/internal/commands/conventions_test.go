package commands

import (
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestUnknownCommandsGetSuggestions(t *testing.T) {
	tests := map[string]string{
		"pause":            "did you mean 'frostfed admin pause'",
		"pause --reason x": "did you mean 'frostfed admin pause'",
		"help resume":      "did you mean 'frostfed admin resume'",
		"admin revoke":     "did you mean 'frostfed admin token revoke'",
		"balance":          "did you mean 'frostfed wallet balance' or 'frostfed verify balance'",
		"stauts":           "did you mean 'frostfed status'",
		"enumerate":        "run 'frostfed --help'", // hidden commands aren't suggested
	}
	for line, want := range tests {
		terminal{t, ""}.run(line, cli.ExitUsage, "hint: "+want)
	}
}
