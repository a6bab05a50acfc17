package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
)

// progressInterval is the minimum time between progress lines.
const progressInterval = 2 * time.Second

// A labApp holds the streams and the flags of all experiments.
type labApp struct {
	out, err  io.Writer
	seed      uint64
	csv, json bool
}

func main() {
	if err := execute(os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "lab:", err)
		os.Exit(1)
	}
}

// execute runs the experiment specified by args.
func execute(args []string, stdout, stderr io.Writer) error {
	l := &labApp{out: stdout, err: stderr}
	cmd := &cobra.Command{
		Use:               "lab",
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE:              func(*cobra.Command, []string) error { return errors.New("pick an experiment; see --help") },
	}

	experiments := []*cobra.Command{l.multihopCmd(), l.reachCmd(), l.linksCmd(), l.costCmd(), l.ablateCmd()}
	for _, experiment := range experiments {
		experiment.Args = cobra.NoArgs
		cmd.AddCommand(experiment)
	}

	cmd.Long = `Run experiments on multi-hop networks, where members forward for each other. They
run in this process, in virtual time, and use neither a network nor a data directory.
The same flags and random seed always give the same result.
docs/multi-hop.md has the argument and the terms.`
	cmd.PersistentFlags().Uint64Var(&l.seed, "seed", 1, "random seed")
	cmd.PersistentFlags().BoolVar(&l.csv, "csv", false, "print comma-separated values")
	cmd.PersistentFlags().BoolVar(&l.json, "json", false, "print one line of JSON")

	cmd.SetArgs(args)
	cmd.SetOut(stdout)
	return cmd.Execute()
}

// progress returns a function that reports a slow experiment's progress on standard error.
func (l *labApp) progress() Progress {
	last := time.Now()
	return func(done, total int) {
		if done < total && time.Since(last) >= progressInterval {
			fmt.Fprintf(l.err, "%d of %d done\n", done, total)
			last = time.Now()
		}
	}
}

// print prints a result. note is appended to the last line, which shows the seed.
func (l *labApp) print(result interface{ Table() Table }, note string) error {
	switch {
	case l.json:
		return json.NewEncoder(l.out).Encode(result)
	case l.csv:
		return result.Table().CSV(l.out)
	}

	result.Table().Text(l.out)
	_, err := fmt.Fprintf(l.out, "\nseed %d%s\n", l.seed, note)
	return err
}

func (l *labApp) multihopCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "multihop",
		Short: "Run each attack by a forwarding member against each handshake",
		Long: `Each cell of the table is one experiment, in which alice sends 8 messages and bob sends 4
through mallory, a malicious member. The last column shows the handshake that frostfed
uses (internal/protocols/sealed).

  ok          all messages arrived once, unchanged and unread
  none, 1/12  no messages, or only this fraction, arrived
  READ        mallory read a message
  FORGE       a member accepted a message that its sender never sent to it
  TWICE       a message was accepted twice
  WRONG       a message was accepted by the wrong member

JSON: seed, patterns, attacks, and cells with pattern, attack, outcome, delivered
and sent.`,
		Example: `  go run ./test/lab multihop
  go run ./test/lab multihop --seed 7 --json`,
		RunE: func(*cobra.Command, []string) error { return l.print(Multihop(l.seed, l.progress()), "") },
	}
}

func (l *labApp) reachCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reach",
		Short: "Measure broadcast on random graphs with silent Byzantine members",
		Long: `Broadcast on random connected graphs in which b members are Byzantine and silent.

The columns from "one path" to "Dolev" give the fraction of graphs on which every honest
member delivers the message. Three methods rely on the members' public keys: one shortest
path, b+1 disjoint paths, and flooding. Two methods need no keys: certified propagation
(Koo 2004) and Dolev's flooding (1982). The "always" columns give the fraction of graphs on
which broadcast succeeds wherever the b members are placed. The "forged" column is the
fraction of honest members that accept a forged message when Dolev's method runs with one
more faulty member than it tolerates.

JSON: seed, members, runs and rows.`,
		Example: `  go run ./test/lab reach
  go run ./test/lab reach --runs 2000 --degrees 3,4,6,8,12 --csv > reach.csv`,
	}
	standard := GraphOptions{Degrees: []float64{3, 4, 6, 8, 12}, Faulty: []int{1, 2, 3, 5}, Runs: 300}
	return onGraphs(l, cmd, standard, Reach)
}

func (l *labApp) linksCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "links",
		Short: "Measure how falsely advertised links affect routing",
		Long: `Byzantine members advertise links that do not exist, and drop every frame that they should
forward. The table gives the fraction of frames between honest members that arrive.

The "one path, one-sided links" column uses one shortest path, and accepts a link even if
only one of its ends advertises it. The next three columns show the first, second and
third attempt of frostfed's routing (internal/protocols/overlay): one path, b+1 disjoint paths,
and flooding. The "connected" column is the fraction of pairs that have a path of honest
members between them, which is an upper bound for every method.

JSON: seed, members, runs and rows.`,
		Example: `  go run ./test/lab links
  go run ./test/lab links --degrees 4,6,8 --faulty 1,2,3 --runs 10 --csv > links.csv`,
	}
	return onGraphs(l, cmd, GraphOptions{Degrees: []float64{4, 8}, Faulty: []int{1, 3}, Runs: 5}, FalseLinks)
}

// onGraphs adds the flags and action to a command that experiments on random graphs. o holds the flag defaults.
func onGraphs[Result interface{ Table() Table }](
	l *labApp, cmd *cobra.Command, o GraphOptions, experiment func(GraphOptions, Progress) Result,
) *cobra.Command {
	cmd.Flags().IntVar(&o.Members, "members", 16, "number of members")
	cmd.Flags().Float64SliceVar(&o.Degrees, "degrees", o.Degrees, "mean numbers of links per member")
	cmd.Flags().IntSliceVar(&o.Faulty, "faulty", o.Faulty, "numbers of Byzantine members")
	cmd.Flags().IntVar(&o.Runs, "runs", o.Runs, "number of random graphs per row")

	cmd.RunE = func(*cobra.Command, []string) error {
		if err := checkGraphs(o); err != nil {
			return err
		}
		o.Seed = l.seed
		note := fmt.Sprintf(", %d members, %d graphs per row", o.Members, o.Runs)
		return l.print(experiment(o, l.progress()), note)
	}
	return cmd
}

func (l *labApp) costCmd() *cobra.Command {
	var sizes []int
	cmd := &cobra.Command{
		Use:   "cost",
		Short: "Measure the frames, bytes and time of a broadcast over many hops",
		Long: `Broadcast 40 bytes using frostfed's own protocol code, over links that take 20 ms.
In the "direct" row, all members are connected and do not use the overlay. In the
other rows they use it, on a full mesh, a ring with chords, a ring and a line.

Frames and KiB are counted twice: until the last member has delivered, and until all
frames are acknowledged. Sessions and routes exist beforehand.

JSON: seed and rows.`,
		Example: `  go run ./test/lab cost
  go run ./test/lab cost --members 4,7,10,16 --csv > cost.csv`,
		RunE: func(*cobra.Command, []string) error {
			for _, n := range sizes {
				if n < 4 || n > 20 {
					return fmt.Errorf("--members must be between 4 and 20, got %d", n)
				}
			}
			return l.print(Cost(l.seed, sizes, l.progress()), "")
		},
	}
	cmd.Flags().IntSliceVar(&sizes, "members", []int{4, 7, 10}, "federation sizes")
	return cmd
}

func (l *labApp) ablateCmd() *cobra.Command {
	var runs int
	cmd := &cobra.Command{
		Use:   "ablate",
		Short: "Remove each element of the design in turn, and attack",
		Long: `Each row removes one element from the design of the encrypted sessions or of the
forwarding, and shows what an attack achieves with and without that element. An outcome is
either a fraction or one of the labels explained by
'go run ./test/lab multihop --help'.

JSON: seed and rows.`,
		Example: `  go run ./test/lab ablate
  go run ./test/lab ablate --runs 2000 --json`,
		RunE: func(*cobra.Command, []string) error {
			if err := checkRuns(runs); err != nil {
				return err
			}
			return l.print(Ablate(l.seed, runs, l.progress()), fmt.Sprintf(", %d graphs", runs))
		},
	}
	cmd.Flags().IntVar(&runs, "runs", 500, "number of random graphs")
	return cmd
}

func checkGraphs(o GraphOptions) error {
	if o.Members < 4 || o.Members > 40 {
		return fmt.Errorf("--members must be between 4 and 40, got %d", o.Members)
	}
	for _, degree := range o.Degrees {
		isPossible := degree >= 1 && degree <= float64(o.Members-1) // false for NaN
		if !isPossible {
			err := fmt.Errorf("invalid --degrees value %v", degree)
			return fmt.Errorf("%w: must be between 1 and %d for %d members", err, o.Members-1, o.Members)
		}
	}
	for _, faulty := range o.Faulty {
		if most := (o.Members - 1) / 3; faulty < 1 || faulty > most {
			err := fmt.Errorf("invalid --faulty value %d", faulty)
			return fmt.Errorf("%w: must be between 1 and %d, the most that %d members tolerate", err, most, o.Members)
		}
	}
	return checkRuns(o.Runs)
}

func checkRuns(runs int) error {
	if runs < 1 || runs > 100_000 {
		return fmt.Errorf("--runs must be between 1 and 100000, got %d", runs)
	}
	return nil
}
