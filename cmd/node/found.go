package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// foundEvent is the JSON of one line of found.
type foundEvent struct {
	Event   string         `json:"event"`             // code, compare or founded
	Code    string         `json:"code,omitempty"`    // with code: what the others enter
	Check   string         `json:"check,omitempty"`   // with compare
	Charter *charterResult `json:"charter,omitempty"` // with compare and founded
}

// foundFlags are those of found. Name and members mark the founder that starts.
type foundFlags struct {
	name      string
	members   int
	threshold int
	bonds     termFlags
	seeds     []string
	yes       bool
	timeout   time.Duration
	phrase    phraseFlags
}

func (a *app) foundCmd() *cobra.Command {
	var f foundFlags
	cmd := &cobra.Command{
		Use:   "found",
		Short: "Found a federation with others, who enter a code",
		Long: `Found a federation over the network. One member starts with --name and --members, and
reads out the code that it prints. All others run 'frostfed found' and enter the code.

When all are there, each sees the members and a check of eight digits. Compare the check
by voice, or in a chat that you trust, and answer yes. Only then each member writes the
charter, and 'frostfed run' starts it. If one answers no, or stops before, nothing is
written.

The code has 24 characters. It is secret, and typing errors in it are noticed. It comes
with an address, as in RM3G-RGCF-15X3-16Z9-9SSQ-MHKE@192.0.2.1. You can replace the
address by any name or address of that machine, and leave it out if you have a seed in
common. Up to 32 members can found a federation this way. With files there can be 128:
see 'frostfed card' and 'frostfed charter'.

With --bond it is a federation with bonds, whose members may change. Then all members need
'frostfed init --bonds'.

For scripts: the code is read from standard input, and --yes skips the comparison. Then
everybody who knows the code is trusted.

JSON, one object per event: event (code, compare, founded), code, check, charter.`,
		Example: `  frostfed found --name pool --members 5   # starts, and prints a code
  frostfed found                           # the others: asks for the code
  frostfed found --yes --json --passphrase-file bob.pass < code.txt`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			starts := f.name != "" || f.members != 0
			if starts && (f.name == "" || f.members == 0) {
				return usage(errors.New("--name and --members belong together"), "frostfed found --name pool --members 5")
			}
			if !starts && (f.threshold != 0 || cmd.Flags().Changed("bond")) {
				return usage(errors.New("the member that starts decides on threshold and bonds"), "leave the flags out, or start with --name and --members")
			}
			if err := checkTimeout(f.timeout); err != nil {
				return err
			}
			return a.found(cmd, &f, starts)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.name, "name", "", "start: name of the federation")
	flags.IntVar(&f.members, "members", 0, "start: how many members there will be, with this one")
	flags.IntVar(&f.threshold, "threshold", 0, "start: members needed to sign (default more than two thirds)")
	flags.StringArrayVar(&f.seeds, "seed", nil, "multiaddr, ending in /p2p/ID, of any node that all can reach (repeatable)")
	flags.BoolVar(&f.yes, "yes", false, "do not compare: trust everybody who knows the code")
	flags.DurationVar(&f.timeout, "timeout", time.Hour, "how long to wait for all members")
	f.bonds.add(cmd)
	f.phrase.add(cmd)
	return cmd
}

func (a *app) found(cmd *cobra.Command, f *foundFlags, starts bool) error {
	dir, err := a.dir()
	if err != nil {
		return err
	}
	cfg, err := dir.Config(func(cfg *node.Config) { a.override(cfg, runFlags{seeds: f.seeds}) })
	if err := hint.Join(err, dir.CheckWriters()); err != nil {
		return err
	}
	if old, err := dir.Charter(); !errors.Is(err, node.ErrNoCharter) {
		if err != nil {
			return err
		}
		return hinted(fmt.Errorf("%w: %s (%s)", node.ErrCharterUsed, old.Name, old.ID()), "start it with 'frostfed run', or make another member: frostfed init --dir NEW")
	}
	plan := membership.Plan{Name: f.name, Network: cfg.Network, Founders: f.members, Threshold: f.threshold}
	if starts {
		if plan.Terms, err = f.bonds.terms(cmd, cfg.Network, f.threshold); err != nil {
			return err
		}
	}
	keys, err := a.keys(cmd.Context(), dir, f.phrase)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), f.timeout)
	defer cancel()
	lines := bufio.NewScanner(a.in)
	rounds := 1
	o := node.Founder{Keys: keys, Config: cfg, Version: buildVersion().Version, Adopt: dir.Adopt,
		Changed: func(founder *membership.Founder) {
			if founder.Rounds() > rounds {
				rounds = founder.Rounds()
				fmt.Fprintln(a.err, "frostfed: a member stopped or started again, so there will be a new check")
			}
			a.foundProgress(founder)
		},
		Compare: func(ctx context.Context, charter *membership.Charter, check string) (bool, error) {
			return a.compare(ctx, lines, charter, check, f.yes)
		}}
	if starts {
		err = a.begin(ctx, o, plan, dir)
	} else {
		err = a.enter(ctx, o, lines)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return notReady(fmt.Errorf("not all members joined within %v", f.timeout), "start again with a new code; --timeout waits longer")
	}
	if err != nil {
		return err
	}
	charter, err := dir.Charter()
	if err != nil {
		return err
	}
	result := describeCharter(charter)
	result.File = dir.CharterPath()
	return a.show(foundEvent{Event: "founded", Charter: &result}, func(w io.Writer) {
		fmt.Fprintf(w, "The federation %s is founded. Next: frostfed run\n", clean(result.Name))
	})
}

// begin starts the meeting.
func (a *app) begin(ctx context.Context, o node.Founder, plan membership.Plan, dir node.Dir) error {
	missing, err := o.Begin(ctx, plan, func(to node.Invitation) error {
		if len(o.Config.Seeds) == 0 && (to.Address == "" || to.Local()) {
			defer fmt.Fprintf(a.err, "frostfed: note: only members in your own network can use this address. For others forward the port and set announce in %s, or give all members a --seed\n",
				dir.ConfigPath())
		}
		return a.show(foundEvent{Event: "code", Code: to.String()}, func(w io.Writer) {
			fmt.Fprintf(w, "Code: %s\nThe other members run 'frostfed found' and enter this code.\n", to)
		})
	})
	if len(missing) > 0 {
		fmt.Fprintf(a.err, "frostfed: note: %s did not confirm that it has the charter; if 'frostfed run' does not start there, copy %s to it and run 'frostfed charter adopt'\n",
			clean(strings.Join(missing, ", ")), dir.CharterPath())
	}
	return err
}

// enter asks for the code, and takes part.
func (a *app) enter(ctx context.Context, o node.Founder, lines *bufio.Scanner) error {
	text, err := a.ask(ctx, lines, "Code: ")
	if errors.Is(err, io.EOF) {
		return usage(errors.New("no code"), "enter the code that the first member reads out, or start with --name and --members")
	}
	if err != nil {
		return err
	}
	to, err := node.ParseInvitation(text)
	if err != nil {
		return err
	}
	return o.Enter(ctx, to)
}

func (a *app) foundProgress(f *membership.Founder) {
	did, missing := f.Waiting()
	switch names := clean(strings.Join(missing, ", ")); {
	case f.Stage() == membership.Looking && f.Step() == membership.Entered && did > 0:
		fmt.Fprintf(a.err, "frostfed: %d of %d members are here\n", did, f.About().Founders)
	case f.Step() == membership.Agreed && f.Stage() == membership.Opened && names != "":
		fmt.Fprintf(a.err, "frostfed: waiting until these members compared the check: %s\n", names)
	}
}

// compare shows what is founded, and asks whether everybody sees the same.
func (a *app) compare(ctx context.Context, lines *bufio.Scanner, charter *membership.Charter, check string, yes bool) (bool, error) {
	result := describeCharter(charter)
	if err := a.show(foundEvent{Event: "compare", Check: check, Charter: &result}, func(w io.Writer) {
		fmt.Fprintln(w)
		printCharter(w, result)
		fmt.Fprintf(w, "\nCheck: %s\n", check)
	}); err != nil || yes {
		return yes, err
	}
	fmt.Fprintln(a.err, "Compare the check with all other members, by voice or in a chat that you trust.")
	for {
		answer, err := a.ask(ctx, lines, "Does everybody see "+check+", and do you know these members? [yes/no] ")
		if errors.Is(err, io.EOF) {
			return false, usage(errors.New("nobody confirms the check: there is no input"), "answer yes or no on standard input, or give --yes to trust everybody who knows the code")
		}
		if err != nil {
			return false, err
		}
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "yes", "y":
			return true, nil
		case "no", "n":
			return false, nil
		}
	}
}

// ask reads a line.
func (a *app) ask(ctx context.Context, lines *bufio.Scanner, prompt string) (string, error) {
	fmt.Fprint(a.err, prompt)
	return await(ctx, func() (string, error) {
		if !lines.Scan() {
			return "", cmp.Or(lines.Err(), io.EOF)
		}
		return lines.Text(), nil
	})
}
