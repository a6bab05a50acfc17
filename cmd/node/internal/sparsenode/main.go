// Command sparsenode is a variant of frostfed for end-to-end tests that need a sparse or partitioned network. It is
// never released.
//
// At startup, a daemon with the data directory DIR reads the file DIR.neighbors, which lists founder names or peer IDs
// separated by spaces. It then only connects to those nodes. If the file is missing or empty, there is no restriction.
package main

import (
	"errors"
	"io/fs"
	"os"
	"strings"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/commands"
	"github.com/frostfed/frostfed/internal/base/opaque"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/peering"
)

func main() {
	commands.MainWith(restrictNeighbors)
}

func restrictNeighbors(cfg *frostfed.Config) error {
	names, err := os.ReadFile(cfg.Dir + ".neighbors")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	opaque.Set(cfg, member.Overrides{Network: peering.Overrides{Neighbors: strings.Fields(string(names))}})
	return nil
}
