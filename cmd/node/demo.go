//go:build !release

package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/frostfed/frostfed/internal/legacy/demo"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

const firstExample = "  frostfed demo                         # see all of it on this machine, in seconds\n\n"

// experiments are commands that lie, attack and mine, on a chain and in networks of their own. A binary that signs for
// real coins is built with -tags release, and has none of that code.
func (a *app) experiments() []*cobra.Command { return []*cobra.Command{a.demoCmd(), a.labCmd()} }

func (a *app) demoCmd() *cobra.Command {
	var o demo.Options
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Show the main job from end to end on this machine",
		Long: `Found a federation of several members in one process, connect them over loopback, and
generate a key. Mine coinbase rewards to it on a regtest chain of its own. Refuse a
payout list in which one member pays itself, and pay twenty miners. Pay again with one
member down, and bring it back. The exit code is 0 only if the blocks hold the payouts.

With --byzantine 1 a member vouches for wrong partial signatures and deals a bad
share. It is convicted of both, payouts go on, and a second key is made without it.
The files of evidence are for 'frostfed evidence verify'.

With --membership five founders lock bonds on the chain. A stranger joins them, one
leaves with its refund, and a liar is expelled by the evidence against it. Miners are
paid in each of the four epochs, and all of it is verified from the files that a
stranger gets. In the end nobody is left, and a member withdraws its bond without the
others.

With --pool a mining pool of 1,000 miners finds blocks whose coinbase has room for 12 of
them. The federation pays the others, one member lies for its own miner, and in the end all
members are gone permanently: last wills, signed in advance, pay the rest. The exit code is 0
only if every miner has what the blocks owe it.

With --keep the members go on running, with a new block every few seconds, and sign any
message; all other commands work on the data folder of each. With --pool, too, the members
stay, and the pool finds some of the blocks. --dir names an empty or new folder (default a
temporary one, which stays).

Releases have neither this command nor 'frostfed lab'. In the source code, run
'go run ./cmd/node demo'.

JSON: one object per line; the last has the field result.`,
		Example: `  frostfed demo
  frostfed demo --byzantine 1
  frostfed demo --membership
  frostfed demo --pool --miners 300
  frostfed demo --pool --keep --dir ./demo    # then: frostfed --dir ./demo/alice pool
  frostfed demo --nodes 7 --threshold 5 --keep --dir ./demo
  frostfed --dir ./demo/alice status          # in another terminal`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f := cmd.Flags(); !o.Pool && (f.Changed("miners") || f.Changed("outputs")) {
				return usage(errors.New("--miners and --outputs are about the pool of --pool"), "give --pool too")
			}
			o.Dir = a.folder // not of the environment: that one holds a member
			o.Version = buildVersion().Version
			o.Report = demo.Text(a.out, columns(a.out))
			if a.json {
				o.Report = demo.JSON(a.out)
			}
			err := runDemo(cmd.Context(), o)
			if errors.Is(err, demo.ErrOptions) {
				return usage(err, "")
			}
			return err
		},
	}
	cmd.Flags().IntVar(&o.Nodes, "nodes", 5, "number of members")
	cmd.Flags().IntVar(&o.Threshold, "threshold", 0, "members needed to sign (default more than two thirds)")
	cmd.Flags().IntVar(&o.Byzantine, "byzantine", 0, "number of members that lie")
	cmd.Flags().BoolVar(&o.Membership, "membership", false, "show bonds, and members that come and go")
	cmd.Flags().BoolVar(&o.Pool, "pool", false, "show how the miners of a pool are paid")
	cmd.Flags().IntVar(&o.Miners, "miners", 1000, "with --pool: number of miners")
	cmd.Flags().IntVar(&o.Outputs, "outputs", 13, "with --pool: outputs of a coinbase")
	cmd.Flags().BoolVar(&o.Keep, "keep", false, "go on running and mining until interrupted")
	return cmd
}

// runDemo serves the API of every member beside the demo, and ends the demo if
// one cannot be served.
func runDemo(ctx context.Context, o demo.Options) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var group errgroup.Group
	var first sync.Once
	page := "" // address of the page for miners
	if o.Pool && o.Keep {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		page = l.Addr().String()
		o.Page = "http://" + page
		l.Close()
	}
	o.Serve = func(ctx context.Context, n *node.Node, dir node.Dir, _ *membership.Charter) error {
		ctx, end := context.WithCancel(ctx)
		member, ctx := errgroup.WithContext(ctx)
		s := services{node: n, dir: dir, api: node.DefaultAPI(), log: slog.New(slog.DiscardHandler), stop: stop}
		first.Do(func() { s.pool = page })
		if err := serve(ctx, member, s); err != nil {
			end()
			return errors.Join(err, member.Wait())
		}
		member.Go(func() error { // a member that the demo takes down takes its API along
			defer end()
			return n.Daemon.Wait()
		})
		group.Go(func() error {
			err := member.Wait()
			if err != nil {
				stop()
			}
			return err
		})
		return nil
	}
	_, err := demo.Run(ctx, o)
	stop()
	if served := group.Wait(); served != nil { // then this is why the demo was interrupted
		return served
	}
	return err
}
