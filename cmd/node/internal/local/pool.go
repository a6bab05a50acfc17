package local

import (
	"context"
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/api/client"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/cmd/node/internal/demo"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/datadir"
)

// addPool gives a planned federation a pool. The pool node shares the chain's port, and each node serves the miners'
// page on one of ports.
func addPool(plan *daemon.Localnet, ports []int) {
	plan.Pool = demo.LivePoolTerms()
	plan.File.Pool.Source = config.SourceHTTP
	plan.File.Pool.URL = plan.File.Chain.URL + demo.WeightsPath
	plan.PoolPublic = make(map[string]string)
	for i, name := range names {
		plan.PoolPublic[name] = fmt.Sprint("127.0.0.1:", ports[i])
	}
}

func (f *federation) startPool(ctx context.Context) error {
	return f.pool.Start(ctx, xslices.Map(f.members, func(m *member) *client.Client { return m.Client }))
}

// describePool adds the miners and the pool's suggestions to g.
func (f *federation) describePool(g *guide, seated []*member, threshold int, canJoin bool) error {
	name := seated[0].name
	file, err := config.Load(f.dir.path(name))
	if err != nil {
		return err
	}
	charter, err := datadir.Dir(f.dir.path(name)).Charter()
	if err != nil {
		return err
	}
	site := "http://" + file.Pool.Public

	g.MinersPage = fmt.Sprintf("%s/#federation=%v", site, charter.ID())
	g.Miners = f.pool.Miners()
	g.summary = fmt.Sprintf("%s\n\nMiners' page: %s\nEnter one of the miners' addresses there:\n  %s",
		f.pool.Summary(), g.MinersPage, strings.Join(g.Miners, "\n  "))

	verify := fmt.Sprintf("%s verify balance %s --mirror %s --federation %v",
		cli.QuotePath(f.dir.binaryPath()), g.Miners[0], site, charter.ID())
	g.Things = []suggestion{
		{"See what the pool owes", []string{f.dir.command(name, "pool status"), f.dir.command(name, "pool rewards")}},
		{"Look up a miner", []string{f.dir.command(name, "pool miner "+g.Miners[0])}},
		{"Verify that balance using only the public files", []string{verify}},
	}
	if canJoin {
		admit := f.dir.vote(seated, threshold, f.dir.admitArgs()+" --yes")
		title := "Admit " + joiningNode + ", which gives the pool a new address"
		g.Things = append(g.Things, suggestion{title, admit})
	}
	return nil
}
