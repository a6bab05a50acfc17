//go:build !release

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/demo"
)

const keepUsage = "leave the members running, and mine a block every few seconds until interrupted"

func (a *app) demoCmd() *cobra.Command {
	var keep bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "See the life of a federation on this machine, in seconds",
		Long: `Run a whole federation in this process. Its members find each other through the
DHT, generate keys, refuse a tampered payout, pay, admit a newcomer by a Bitcoin
transaction, expel a cheat, are paid at their first address again, and make an
Ed25519 signature.

The members are real. They talk over libp2p on the loopback interface, and share
a regtest chain inside the process. Nothing leaves this machine. Each result is
checked before it is printed, and the exit code is 0 only if all checks pass.

The members' data folders are temporary, unless --dir names a new or empty folder
for them. With --keep, the other commands work on those folders.

Releases contain no code that cheats or mines, and so no demos. Run them from the
source code: go run ./cmd/node demo

JSON: one object for each line, with event (step, fact, done or kept), text,
seconds, and for kept the members' dirs.`,
		Example: `  frostfed demo
  frostfed demo --keep --dir ./demo
  frostfed status --dir ./demo/alice    # in another terminal`,
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return a.tell(cmd.Context(), demo.Tour, keep) }
	cmd.Flags().BoolVar(&keep, "keep", false, keepUsage)
	cmd.AddCommand(a.demoPoolCmd(), a.demoByzantineCmd(), a.demoMultihopCmd(), demoNetworkCmd(a))
	return cmd
}

func (a *app) demoPoolCmd() *cobra.Command {
	var keep bool
	var miners int
	cmd := &cobra.Command{
		Use:   "pool",
		Short: "See 1,000 miners paid, even after all members have vanished",
		Long: `Four members hold the rewards of a mining pool, and pay its miners on payday. After
the next reward all members vanish with their keys. A keeper then pays every miner
with the last wills that the members have signed in advance.

With --keep, the demo ends before the members vanish.`,
		Example: `  frostfed demo pool
  frostfed demo pool --miners 50 --keep --dir ./demo`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if miners < 1 || miners > demo.MaxMiners {
				return usage(fmt.Errorf("--miners is %d", miners), "give 1 to %d", demo.MaxMiners)
			}
			story := func(ctx context.Context, o demo.Options) error { return demo.Pool(ctx, o, miners) }
			return a.tell(cmd.Context(), story, keep)
		},
	}
	cmd.Flags().IntVar(&miners, "miners", 1000, "number of miners")
	cmd.Flags().BoolVar(&keep, "keep", false, keepUsage)
	return cmd
}

func (a *app) demoByzantineCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "byzantine",
		Short: "See three cheats named, convicted and expelled",
		Long: `Three of seven members cheat, one after the other. They send a wrong partial
signature, a bad share in a key generation, and two different broadcasts. Each is
expelled on evidence that anybody can verify, and the signature or the key is made
all the same.

With --dir, the files of evidence stay, and the demo prints how to verify them.`,
		Example: `  frostfed demo byzantine
  frostfed demo byzantine --dir ./demo`,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.tell(cmd.Context(), demo.Byzantine, false) },
	}
}

func (a *app) demoMultihopCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "multihop",
		Short: "See members sign that reach each other only through other members",
		Long: `Five members can connect only in a line. They forward for each other, generate keys
and sign. The demo counts the frames on every link, and checks that no forwarded
frame shows the message. docs/multi-hop.md explains the design.`,
		Example: `  frostfed demo multihop`,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.tell(cmd.Context(), demo.Multihop, false) },
	}
}

func demoNetworkCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "network",
		Short: "See each layer of the network at work: DHT, relay, acknowledgements, forwarding, broadcast",
		Long: `Five members meet through a seed node and the DHT. Two members listen on no address,
and reach each other through a circuit relay. Then every link loses frames, which
are sent again. Then firewalls leave only a line of members that forward for each
other. Finally one member sends two different messages in one broadcast, and is
caught by the echoes and expelled.

All numbers are counted during the run. The demo needs no root and no internet.`,
		Example: `  frostfed demo network`,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.tell(cmd.Context(), demo.Network, false) },
	}
}

// tell runs a demo and prints its events. It ignores FROSTFED_DIR, because that folder holds a real member.
func (a *app) tell(ctx context.Context, story func(context.Context, demo.Options) error, keep bool) (err error) {
	options := demo.Options{Keep: keep, Report: func(e demo.Event) {
		_ = a.show(e, func(w io.Writer) { printStory(w, e) }) // a reader that has gone does not stop the members
	}}
	if a.folder != "" {
		if options.Dir, err = filepath.Abs(a.folder); err != nil {
			return err
		}
	}
	if err = story(ctx, options); errors.Is(err, demo.ErrDirInUse) {
		return usage(err, "give a new folder with --dir, or leave --dir out")
	}
	return err
}

func printStory(w io.Writer, e demo.Event) {
	switch e.Kind {
	case demo.KindStep:
		fmt.Fprintf(w, "%4.1fs  %s\n", e.Time, e.Text)
	case demo.KindFact:
		fmt.Fprintf(w, "       ✓ %s\n", clean(e.Text))
	case demo.KindDone:
		fmt.Fprintf(w, "%4.1fs  Done. All checks have passed.\n", e.Time)
	case demo.KindKept:
		fmt.Fprintf(w, "\nThe members run until you press Ctrl-C, with a block every %v:\n\n", demo.BlockInterval)
		for _, dir := range e.Dirs {
			fmt.Fprintf(w, "  %s\n", clean(dir))
		}
		fmt.Fprintf(w, "\nTry this in another terminal:\n\n  export FROSTFED_DIR=%s\n", clean(e.Dirs[0]))
		fmt.Fprint(w, "  frostfed status\n  frostfed wallet history\n  frostfed open\n")
	}
}
