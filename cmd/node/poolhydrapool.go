package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/poolnode"
	"github.com/frostfed/frostfed/internal/repeat"
)

func (a *app) poolHydrapoolCmd() *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:   "hydrapool STATS FOLDER",
		Short: "Count the work of hydrapool's miners, for members that ask",
		Long: `Run beside a hydrapool server, and answer members with source = "hydrapool" who worked for a
block. Hydrapool itself tells nobody which address did how much. It needs no member on this
machine, and runs until it is interrupted.

STATS is the folder that stats_dir names in hydrapool's configuration. The command only reads
there. It keeps what it counts in FOLDER, and goes on from that after a restart.

The work of the last seven days counts for a block, as far as this command was running. Let only
members reach the address: the first question about a block fixes the answer.`,
		Example: "  frostfed pool hydrapool /data/hydrapool/stats work --listen 10.0.0.5:9481",
		RunE: func(cmd *cobra.Command, args []string) error {
			counter, err := poolnode.NewCounter(args[0], args[1])
			if err != nil {
				return err
			}
			if err := counter.Count(time.Now()); err != nil { // a wrong folder shows at once
				return err
			}
			return a.asDaemon(cmd.Context(), "", func(ctx context.Context, d daemonEnv) error {
				l, err := listenOpen("the work of hydrapool's miners", listen, d.log)
				if err != nil {
					return hinted(err, "give another address with --listen")
				}
				group, ctx := errgroup.WithContext(ctx)
				group.Go(func() error { followHydrapool(ctx, counter, d.log); return nil })
				server := httpd.Server{Name: "hydrapool", Handler: httpd.Paced(time.Second, counter), Log: d.log}
				group.Go(func() error { return server.Serve(ctx, l) })
				return group.Wait()
			})
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:9481", "IP address and port for members")
	return cmd
}

// followHydrapool counts until ctx ends. It logs each error once.
func followHydrapool(ctx context.Context, counter *poolnode.Counter, log *slog.Logger) {
	for said := ""; repeat.Pause(ctx, poolnode.CountPeriod); {
		text := ""
		if err := counter.Count(time.Now()); err != nil {
			text = err.Error()
		}
		if text != "" && text != said {
			log.Warn("could not read hydrapool's numbers; trying again", "err", text)
		}
		said = text
	}
}
