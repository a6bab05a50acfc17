package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/poolsite"
	"github.com/frostfed/frostfed/pool/keeper"
)

// keepFlags holds the flags of 'pool keep'.
type keepFlags struct {
	federation, network, listen string
	mirrors                     []string
	node                        chainFlags
	minFeeRate                  float64 // sat/vB
	interval                    time.Duration
	once                        bool
}

func (a *app) poolKeepCmd() *cobra.Command {
	var f keepFlags
	cmd := &cobra.Command{
		Use:   "keep FOLDER --mirror URL --federation ID",
		Short: "Keep a pool's last wills, and send them if the federation disappears",
		Long: `Runs a keeper beside your own Bitcoin node. It needs no member, no key and no
bitcoin. It copies the pool's public files into FOLDER, stores only what it has
verified, and sends each last will when its time lock ends. One honest keeper
is enough for all miners.

Name several mirrors, so that no single member can withhold a will. With
--listen the keeper is a mirror itself, and serves the page for miners.`,
		Example: `  frostfed pool keep ./keeper --federation 9d26fa79... \
      --mirror https://alice.example --mirror https://bob.example --listen 127.0.0.1:9482`,
		RunE: func(cmd *cobra.Command, args []string) error { return a.keep(cmd.Context(), args[0], f) },
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.mirrors, "mirror", nil, "`URL` of a member or of another keeper (repeatable)")
	registerPoolID(cmd, &f.federation)
	flags.StringVar(&f.network, "network", "mainnet", "mainnet, testnet4, signet or regtest")
	flags.StringVar(&f.listen, "listen", "", "serve the files and the page for miners at this `IP:PORT`")
	flags.Float64Var(&f.minFeeRate, "min-fee-rate", 1, "`sat/vB` to use if the node's estimate is lower or missing")
	flags.DurationVar(&f.interval, "interval", keeper.DefaultInterval, "pause between two polls")
	flags.BoolVar(&f.once, "once", false, "copy the files, send the wills that are open, and exit")
	f.node.add(cmd)
	cmd.MarkFlagsOneRequired("mirror")
	cmd.MarkFlagsOneRequired("federation")
	cmd.MarkFlagsMutuallyExclusive("once", "listen")
	return cmd
}

func (a *app) keep(ctx context.Context, folder string, f keepFlags) error {
	federation, err := parsePoolID(f.federation)
	if err != nil {
		return err
	}
	network, err := bitcoin.ParseNetwork(f.network)
	if err != nil {
		return usage(err, "")
	}
	rate := f.minFeeRate * float64(bitcoin.PerVByte(1))
	if isPossible := rate >= 0 && rate <= float64(bitcoin.MaxFeeRate); !isPossible || f.interval <= 0 {
		return usage(errors.New("--min-fee-rate must be from 0 to 10000, and --interval must be positive"), "")
	}
	backend, closeNode, err := a.fullNode(network, f.node)
	if err != nil {
		return err
	}
	defer closeNode()
	log := slog.New(slog.NewTextHandler(a.err, nil))
	if a.json {
		log = slog.New(slog.NewJSONHandler(a.err, nil))
	}
	config := keeper.Config{
		Federation: federation, Mirrors: f.mirrors, Folder: keeper.Folder(folder), Backend: backend,
		MinFeeRate: bitcoin.SatPerKWU(rate), Interval: f.interval, Log: log,
	}
	k, err := keeper.New(config)
	if err != nil {
		return hinted(err, "check --mirror, and use a folder of its own for each federation")
	}
	if f.once {
		// The wills must be sent even if no mirror answers: that is the case for which they exist.
		if err := errors.Join(k.Sync(ctx), k.Send(ctx)); err != nil {
			return notReady(err, "check the mirrors, the Bitcoin node and --network")
		}
		return nil
	}

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	if f.listen == "" {
		log.Info("the keeper runs", "folder", folder)
		k.Run(ctx)
		return nil
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", f.listen)
	if err != nil {
		return hinted(fmt.Errorf("--listen: %w", err), "choose a free port, such as 127.0.0.1:9482")
	}
	log.Info("the keeper runs", "folder", folder, "page", poolsite.Link(listener.Addr(), federation))
	running.Go(func() { k.Run(ctx) })
	return httpd.Server{Name: "pool keep", Handler: poolsite.Handler(config.Folder), Log: log}.Serve(ctx, listener)
}
