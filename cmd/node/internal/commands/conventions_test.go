package commands

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestUnknownCommandsGetSuggestions(t *testing.T) {
	tests := map[string]string{
		"pause":            "did you mean 'frostfed admin pause'",
		"pause --reason x": "did you mean 'frostfed admin pause'",
		"help resume":      "did you mean 'frostfed admin resume'",
		"admin revoke":     "did you mean 'frostfed admin token revoke'",
		"balance":          "did you mean 'frostfed wallet balance' or 'frostfed verify balance'",
		"send":             "did you mean 'frostfed payout create'",
		"wallet send":      "did you mean 'frostfed payout create'",
		"send --to x":      "did you mean 'frostfed payout create'",
		"payout send x 1":  "did you mean 'frostfed payout create'",
		"stauts":           "did you mean 'frostfed status'",
		"enumerate":        "run 'frostfed --help'", // hidden commands aren't suggested
	}
	for line, want := range tests {
		terminal{t, ""}.run(line, cli.ExitUsage, "hint: "+want)
	}
}

func TestWaitTakesItsValueAfterASpace(t *testing.T) {
	// The payout was sent but never confirms, so waiting for a confirmation times out.
	part := &pb.Payout_Part{State: pb.Payout_STATE_PAYING, RowCount: 1}
	r := responses{"GetPayout": &pb.Payout{State: pb.Payout_STATE_PAYING, RowCount: 1, Parts: []*pb.Payout_Part{part}}}

	tests := map[string]int{
		"a --wait":                        cli.ExitOK,
		"--wait a":                        cli.ExitOK,
		"a --wait sent":                   cli.ExitOK,
		"confirmed --wait":                cli.ExitOK, // a payout with this ID
		"a --wait confirmed --timeout 1s": cli.ExitUnknown,
		"--wait confirmed a --timeout 1s": cli.ExitUnknown,
		"a --wait=confirmed --timeout 1s": cli.ExitUnknown,
		"a --wait mined":                  cli.ExitUsage,
	}
	for args, code := range tests {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			r.execute(t, "", "payout show "+args).want(t, code)
		})
	}
}
