//go:build release

package commands

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// demoCmd returns a placeholder. A binary that signs for real bitcoin is built with -tags release, and contains no code
// that cheats or mines.
func demoCmd(*cli.App) *cobra.Command {
	return &cobra.Command{
		Use:                "demo",
		Hidden:             true,
		Args:               cobra.ArbitraryArgs,
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			err := errors.New("releases contain no code that cheats or mines, and so no demos")
			return cli.Usage(err, "run it from the source code: go run ./cmd/node demo")
		},
	}
}
