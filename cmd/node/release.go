//go:build release

package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// A binary that signs for real bitcoin is built with -tags release, and contains no code that cheats or mines.

func demoCmd(a *cli.App) *cobra.Command { return leftOut("demo", "demo") }
func labCmd(a *cli.App) *cobra.Command  { return leftOut("lab", "dev lab") }

// leftOut returns a placeholder for a command that release builds omit. The placeholder explains how to run the command
// from source. path is the command's full name.
func leftOut(name, path string) *cobra.Command {
	return &cobra.Command{
		Use: name, Hidden: true, Args: cobra.ArbitraryArgs, DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			err := errors.New("releases contain no code that cheats or mines, and so no demos or experiments")
			return cli.Usage(err, "run it from the source code: go run ./cmd/node %s", path)
		},
	}
}
