//go:build !release

package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/test/lab"
)

func (a *app) labCmd() *cobra.Command {
	l := &labApp{app: a}
	c := group("lab", "Try attacks on channels over many hops, and measure what forwarding costs",
		l.multihopCmd(), l.reachCmd(), l.liesCmd(), l.costCmd(), l.ablateCmd())
	c.Long = `Experiments about members that reach each other only through others. They run in
this process, in virtual time, and touch neither a network nor the data folder.
docs/multi-hop.md says what they mean. Releases do not have them.

A result follows from the options and the seed.`
	c.PersistentFlags().Uint64Var(&l.seed, "seed", 1, "everything random follows from it")
	c.PersistentFlags().BoolVar(&l.csv, "csv", false, "comma-separated values")
	return c
}

// labApp is the app with the flags of all experiments.
type labApp struct {
	*app
	seed uint64
	csv  bool
}

// labResult is what every experiment gives.
type labResult interface{ Table() lab.Table }

// print prints a result, as CSV if asked.
func (l *labApp) print(result labResult, note string) error {
	if l.csv && !l.json {
		return result.Table().CSV(l.out)
	}
	return l.show(result, func(w io.Writer) {
		result.Table().Text(w)
		fmt.Fprintf(w, "\nseed %d%s\n", l.seed, note)
	})
}

func (l *labApp) multihopCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "multihop",
		Short: "What a forwarder achieves, for each handshake and each attack",
		Long: `Cross patterns of channels with attacks by a forwarder, who is a member herself.
Each cell is a run: alice and bob send 8 and 4 messages through mallory. ok means that
all arrived once, as they were sent, unread; none and 1/12 that the rest is silence.
READ: mallory knows a text. FORGE: somebody believes a member said what it did not say
to him. TWICE: one sent packet was taken for two. WRONG: a message was given to another
member than it was for.

The last column is the code of this program (protocols/sealed).

JSON: seed, patterns and attacks with what they are, and cells: pattern, attack,
outcome, delivered, sent.`,
		Example: `  frostfed lab multihop
  frostfed lab multihop --seed 7 --json`,
		RunE: func(*cobra.Command, []string) error {
			return l.print(lab.Multihop(l.seed), "")
		},
	}
	return cmd
}

func (l *labApp) reachCmd() *cobra.Command {
	var o lab.GraphOptions
	cmd := &cobra.Command{
		Use:   "reach",
		Short: "Delivery of broadcast on random graphs with silent Byzantine members",
		Long: `Broadcast on random connected graphs, of which some members are Byzantine and silent.
Columns one path to Dolev say on which share of the graphs every honest member
delivers. Each is one way for messages between members: one shortest path, b+1 disjoint
paths, or flooding with keys, which members do at last. Two need no keys: certified
propagation (Koo 2004) and Dolev's flooding (1982). In the column always, any two
honest members reach each other wherever the b are. forged is the share of members that
believe a lie if there is one faulty member more than Dolev's way was built for. With
keys nobody does (see 'frostfed lab multihop').

JSON: seed, members, runs, and rows.`,
		Example: `  frostfed lab reach
  frostfed lab reach --runs 2000 --degrees 3,4,6,8,12 --csv > reach.csv`,
		RunE: func(*cobra.Command, []string) error {
			if err := checkGraphs(o); err != nil {
				return err
			}
			o.Seed = l.seed
			return l.print(lab.Reach(o), fmt.Sprintf(", %d members, %d graphs in each row", o.Members, o.Runs))
		},
	}
	cmd.Flags().IntVar(&o.Members, "members", 16, "members of the federation")
	cmd.Flags().Float64SliceVar(&o.Degrees, "degrees", []float64{3, 4, 6, 8, 12}, "mean numbers of links of a member")
	cmd.Flags().IntSliceVar(&o.Faulty, "faulty", []int{1, 2, 3, 5}, "numbers of Byzantine members")
	cmd.Flags().IntVar(&o.Runs, "runs", 300, "random graphs for each degree")
	return cmd
}

func (l *labApp) liesCmd() *cobra.Command {
	var o lab.GraphOptions
	cmd := &cobra.Command{
		Use:   "lies",
		Short: "What lies about links do to routes",
		Long: `Byzantine members claim links that do not exist and drop what they are to forward.
Columns say which share of frames between honest members arrived. The first takes one
shortest path, and counts links that only one end claims. The others are the code of
this program (protocols/overlay) on the first, second and third attempt: one path, b+1
disjoint paths, flood. connected is the share of pairs that honest members connect.
Nothing can exceed it.

JSON: seed, members, runs, and rows.`,
		Example: `  frostfed lab lies
  frostfed lab lies --degrees 4,6,8 --faulty 1,2,3 --runs 10 --csv > lies.csv`,
		RunE: func(*cobra.Command, []string) error {
			if err := checkGraphs(o); err != nil {
				return err
			}
			o.Seed = l.seed
			return l.print(lab.Lies(o), fmt.Sprintf(", %d members, %d graphs in each row", o.Members, o.Runs))
		},
	}
	cmd.Flags().IntVar(&o.Members, "members", 16, "members of the federation")
	cmd.Flags().Float64SliceVar(&o.Degrees, "degrees", []float64{4, 8}, "mean numbers of links of a member")
	cmd.Flags().IntSliceVar(&o.Faulty, "faulty", []int{1, 3}, "numbers of liars")
	cmd.Flags().IntVar(&o.Runs, "runs", 5, "random graphs for each row")
	return cmd
}

func (l *labApp) costCmd() *cobra.Command {
	var sizes []int
	cmd := &cobra.Command{
		Use:   "cost",
		Short: "Frames, bytes and time of a broadcast over many hops, beside direct",
		Long: `One broadcast of 40 bytes with the machines of this program, in virtual time. A link
takes 20 ms. First all members are connected and do without the overlay (direct). Then
they use it, on a full mesh, a ring with chords, a ring and a line. frames and KiB
count what was handed to neighbours: until the last member delivered, and until all was
acknowledged. Sessions and routes exist before.

JSON: seed, and rows.`,
		Example: `  frostfed lab cost
  frostfed lab cost --members 4,7,10,16 --csv > cost.csv`,
		RunE: func(*cobra.Command, []string) error {
			for _, n := range sizes {
				if n < 4 || n > 20 {
					return usage(fmt.Errorf("%d members", n), "give 4 to 20")
				}
			}
			return l.print(lab.Cost(l.seed, sizes), "")
		},
	}
	cmd.Flags().IntSliceVar(&sizes, "members", []int{4, 7, 10}, "sizes of the federation")
	return cmd
}

func (l *labApp) ablateCmd() *cobra.Command {
	var runs int
	cmd := &cobra.Command{
		Use:   "ablate",
		Short: "Take the elements of the design away, one by one, and attack",
		Long: `Each row takes one element of sessions or of forwarding away and says what an attack
achieves with it and without. Outcomes are those of 'frostfed lab multihop', or shares.

JSON: seed, and rows.`,
		Example: `  frostfed lab ablate
  frostfed lab ablate --runs 2000 --json`,
		RunE: func(*cobra.Command, []string) error {
			if err := checkRuns(runs); err != nil {
				return err
			}
			return l.print(lab.Ablate(l.seed, runs), fmt.Sprintf(", %d graphs", runs))
		},
	}
	cmd.Flags().IntVar(&runs, "runs", 500, "random graphs")
	return cmd
}

// checkGraphs refuses what no graph can be drawn for.
func checkGraphs(o lab.GraphOptions) error {
	if o.Members < 4 || o.Members > 40 {
		return usage(fmt.Errorf("%d members", o.Members), "give 4 to 40")
	}
	for _, d := range o.Degrees {
		if !(d >= 1 && d <= float64(o.Members-1)) {
			return usage(fmt.Errorf("a mean degree of %v", d), "give 1 to %d for %d members", o.Members-1, o.Members)
		}
	}
	for _, b := range o.Faulty {
		if b < 1 || b > (o.Members-1)/3 {
			return usage(fmt.Errorf("%d Byzantine members", b), "give 1 to %d for %d members: that is the most that broadcast tolerates", (o.Members-1)/3, o.Members)
		}
	}
	return checkRuns(o.Runs)
}

func checkRuns(runs int) error {
	if runs < 1 || runs > 100_000 {
		return usage(fmt.Errorf("%d runs", runs), "give 1 to 100000")
	}
	return nil
}
