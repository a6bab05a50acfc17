package pool

import (
	"context"
	"fmt"
	"net"
	"sync"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/cmd/node/internal/sharelog"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/server/httpd"
)

func poolTrackSharesCmd(a *cli.App) *cobra.Command {
	var (
		config          sharelog.Config
		network, listen string
		node            cli.ChainFlags
	)
	cmd := &cobra.Command{
		Use:   "track-shares LOGDIR DIR --network NETWORK --window DIFFICULTY --maxdiff DIFFICULTY",
		Short: "Follow ckpool's share log and serve the miners' weights",
		Long: `Follow the share log that 'ckpool -L' writes to LOGDIR. Each block's reward is divided
according to the last --window of accepted work, ending with the share that solved the block.
Members fetch these weights from /weights/{block}, and miners can see their work at /.

DIR stores the tracker's progress and each block's weights. The command needs the pool's
Bitcoin node, but doesn't need a federation node or any keys. See docs/operations/ckpool.md.`,
		Example: "  frostfed pool track-shares /var/log/ckpool ./shares --network signet --window 2e14 --maxdiff 1e6",
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if config.Network, err = bitcoin.ParseNetwork(network); err != nil {
				return cli.Usage(err, "")
			}
			backend, err := cli.OpenChain(a, config.Network.String(), node)
			if err != nil {
				return err
			}
			defer backend.Close()

			return cli.AsDaemon(cmd.Context(), a, "", func(ctx context.Context, env daemon.Env) error {
				config.Logs = args[0]
				config.Dir = args[1]
				config.Node = backend
				config.Log = env.Log
				return runTracker(ctx, config, listen)
			})
		},
	}

	flags := cmd.Flags()
	flags.Float64Var(&config.Window, "window", 0, "total `DIFFICULTY` of the shares paid by each block")
	flags.Float64Var(&config.MaxDiff, "maxdiff", 0, "highest `DIFFICULTY` that ckpool assigns to a miner")
	cli.AddNetworkFlag(cmd, &network)
	flags.StringVar(&listen, "listen", "127.0.0.1:46884", "serve the weights and the web page on this `IP:PORT`")
	node.Add(cmd)
	cli.Require(cmd, "window", "maxdiff", "network")
	return cmd
}

func runTracker(ctx context.Context, config sharelog.Config, listen string) error {
	tracker, err := sharelog.Open(config)
	if err != nil {
		return err
	}
	defer tracker.Close()

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", listen)
	if err != nil {
		return hint.Add(fmt.Errorf("--listen: %w", err), "choose a free port")
	}
	page := "http://" + listener.Addr().String()
	config.Log.Info("share tracker started", "page", page, "weights", page+"/weights/{block}")

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { tracker.Run(ctx) })

	server := httpd.Server{Name: "pool track-shares", Handler: tracker.Handler(), Log: config.Log}
	return server.Serve(ctx, listener)
}
