package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/protocols"
)

// maxCardFile bounds a file of cards: 128 of at most 1.8 kB, and comments.
const maxCardFile = 512 << 10

// charterResult is the JSON of a charter.
type charterResult struct {
	FederationID string       `json:"federationId"`
	Name         string       `json:"name"`
	Network      string       `json:"network"`
	T            int          `json:"t"`
	N            int          `json:"n"`
	Members      []cardResult `json:"members"`         // in order of index
	Terms        *termsResult `json:"terms,omitempty"` // of a federation with bonds
	Cut          uint16       `json:"poolCutBasisPoints,omitempty"`
	CutAddress   string       `json:"poolCutAddress,omitempty"`
	File         string       `json:"file,omitempty"`
	Charter      string       `json:"charter,omitempty"` // its text, of 'charter new' without a file
}

func describeCharter(c *membership.Charter) charterResult {
	r := charterResult{FederationID: c.ID().String(), Name: c.Name, Network: c.Network, T: c.Threshold, N: c.N(), Cut: c.Cut.Part, CutAddress: c.CutAddress()}
	for i, card := range c.Cards {
		m := describeCard(card)
		m.Index = &i
		r.Members = append(r.Members, m)
	}
	if c.Terms != nil {
		r.Terms = describeTerms(c.Terms)
	}
	return r
}

func printCharter(w io.Writer, r charterResult) {
	about := [][2]string{
		{"federation", r.Name + " on " + r.Network}, {"id", r.FederationID},
		{"threshold", fmt.Sprintf("%d of %d members sign", r.T, r.N)}, {"file", r.File},
	}
	if r.Terms != nil {
		about = append(about, termRows(r.Terms)...)
	}
	if r.Cut != 0 {
		about = append(about, [2]string{"pool", cutText(r.Cut, r.CutAddress)})
	}
	fields(w, about)
	tableBelow(w, "INDEX NAME PEER ADDRESSES", protocols.Map(r.Members, func(m cardResult) []string {
		return []string{count(*m.Index), m.Name, m.PeerID, strings.Join(m.Addresses, " ")}
	}))
}

// cutText says what the federation takes from the miners of a pool.
func cutText(part uint16, address string) string {
	return fmt.Sprintf("%g %% of what miners get through the federation goes to %s", float64(part)/100, address)
}

func (a *app) charterCmd() *cobra.Command {
	return group("charter", "Make, read and adopt the charter of a federation",
		a.charterNewCmd(), a.charterShowCmd(), a.charterAdoptCmd())
}

func (a *app) charterNewCmd() *cobra.Command {
	var name, network, output string
	var members, threshold int
	var cut uint16
	var cutAddress string
	var bonds termFlags
	cmd := &cobra.Command{
		Use:   "new [FILE|CARD]... --name NAME",
		Short: "Make a charter from the cards of all members",
		Long: `Make a charter from the cards of all members, given as arguments or in files with
one card per line (blank lines and lines beginning with # are skipped, - is
standard input). The order of the cards does not matter. Every member then adopts
the same file; comparing the federation ID compares all of it.

With --bond each member locks a bond on the chain, and the membership may change:
others join, members leave or are expelled. The other flags of bonds are rules for
that, with defaults for the network; no one can change them later. Members need
'frostfed init --bonds'.

A federation that pays the miners of a pool may take a part for its costs (--pool-cut).
That cannot be changed later either.

JSON: federationId, name, network, t, n, members, terms (with bonds), poolCutBasisPoints
and poolCutAddress (with a cut), and file or charter.`,
		Example: `  frostfed charter new --name pool --members 3 -o charter.toml alice.card bob.card carol.card
  cat *.card | frostfed charter new --name pool --network regtest --threshold 2 - > charter.toml
  frostfed charter new --name pool --bond 1000000 --exit-delay 4320 -o charter.toml *.card`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if name == "" || len(args) == 0 {
				return usage(errors.New("a charter needs --name and the cards of its members"),
					"frostfed charter new --name pool -o charter.toml alice.card bob.card")
			}
			if network == "" {
				var err error
				if network, err = a.configuredNetwork(); err != nil {
					return err
				}
			}
			cards, err := a.readCards(args)
			if err != nil {
				return err
			}
			if members != 0 && len(cards) != members {
				return usage(fmt.Errorf("there are %d cards, and --members says %d", len(cards), members), "give the card of each member, with your own")
			}
			charter, err := bonds.charter(cmd, name, network, threshold, cards)
			if err != nil {
				return err
			}
			if (cut != 0) != (cutAddress != "") {
				return usage(errors.New("a pool's cut needs an amount and an address"), "give --pool-cut and --pool-cut-address, or neither")
			}
			if cut != 0 {
				share, err := membership.NewCut(network, cut, cutAddress)
				if err != nil {
					return err
				}
				if charter, err = charter.WithCut(share); err != nil {
					return err
				}
			}
			return a.saveCharter(charter, output)
		},
	}
	f := cmd.Flags()
	f.StringVar(&name, "name", "", "name of the federation")
	networkFlag(cmd, &network, "", " (default that of the data folder)")
	f.IntVar(&members, "members", 0, "how many members there are; fails if the card of one is missing")
	f.IntVar(&threshold, "threshold", 0, "members needed to sign (default more than two thirds)")
	f.Uint16Var(&cut, "pool-cut", 0, "hundredths of a per cent that the federation takes from what miners of a pool get through it, at most 1000")
	f.StringVar(&cutAddress, "pool-cut-address", "", "address that gets the cut, on the same days as miners")
	f.StringVarP(&output, "output", "o", "", "file to write; it must not exist (default standard output)")
	bonds.add(cmd)
	return cmd
}

func (a *app) saveCharter(charter *membership.Charter, output string) error {
	text, err := charter.Text()
	if err != nil {
		return err
	}
	result := describeCharter(charter)
	if output == "" {
		result.Charter = string(text)
		fmt.Fprintf(a.err, "federation ID %s\n", result.FederationID)
		return a.show(result, func(w io.Writer) { _, _ = w.Write(text) })
	}
	if err := writeNew(output, text); err != nil {
		return err
	}
	result.File = output
	return a.show(result, func(w io.Writer) {
		printCharter(w, result)
		fmt.Fprintf(w, "\nnext: every member compares the ID and runs 'frostfed charter adopt %s'\n", clean(output))
	})
}

func (a *app) charterShowCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "show [FILE]",
		Short: "Show a charter, or the one this member adopted",
		Long: `Check every signature of a charter and show it, or the one that this member
adopted.

JSON: federationId, name, network, t, n, members.`,
		Example: `  frostfed charter show charter.toml
  frostfed charter show --json | jq -r .federationId`,
		RunE: func(_ *cobra.Command, args []string) error {
			charter, err := a.charter(args)
			if err != nil {
				return err
			}
			result := describeCharter(charter)
			return a.show(result, func(w io.Writer) { printCharter(w, result) })
		},
	}
}

// charter reads the charter that is named, or the adopted one.
func (a *app) charter(args []string) (*membership.Charter, error) {
	if len(args) == 0 {
		dir, err := a.dir()
		if err != nil {
			return nil, err
		}
		return dir.Charter()
	}
	text, err := a.readText(args[0], maxCardFile)
	if err != nil {
		return nil, err
	}
	charter, err := membership.ParseCharter(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", args[0], err)
	}
	return charter, nil
}

func (a *app) charterAdoptCmd() *cobra.Command {
	var phrase phraseFlags
	cmd := &cobra.Command{
		Use:   "adopt FILE",
		Short: "Make this member a member of the charter's federation, permanently",
		Long: `Make this member a member of the charter's federation, permanently: one data folder
serves one federation. Compare the federation ID with the other members before.
It must hold this member's card. The passphrase is needed only if name or addresses of the
configuration changed since the card was made.

JSON: federationId, name, network, t, n, members, file.`,
		Example: `  frostfed charter adopt charter.toml`,
		RunE: func(cmd *cobra.Command, args []string) error {
			charter, err := a.charter(args)
			if err != nil {
				return err
			}
			dir, cfg, err := a.loadConfig()
			if err != nil {
				return err
			}
			if err := cfg.CheckNetwork(charter.Network); err != nil {
				return err
			}
			self, err := a.identity(cmd.Context(), dir, cfg, phrase)
			if err != nil {
				return err
			}
			if charter.Index(self) < 0 {
				return hinted(fmt.Errorf("%w: %s", node.ErrStranger, args[0]), "give your card ('frostfed card') to whoever makes the charter")
			}
			if err := dir.CheckBonds(cfg, charter.Terms != nil); err != nil {
				return err
			}
			if err := dir.Adopt(charter); err != nil {
				return err
			}
			result := describeCharter(charter)
			result.File = dir.CharterPath()
			return a.show(result, func(w io.Writer) {
				printCharter(w, result)
				fmt.Fprintln(w, "\nnext: frostfed run")
			})
		},
	}
	phrase.add(cmd)
	return cmd
}

// identity returns who this member is: by its card, or by its seed, for which the passphrase is needed.
func (a *app) identity(ctx context.Context, dir node.Dir, cfg node.Config, phrase phraseFlags) (protocols.NodeID, error) {
	if card := dir.KeptCard(cfg); card != nil {
		return card.NodeID(), nil
	}
	keys, err := a.keys(ctx, dir, phrase)
	if err != nil {
		return "", err
	}
	return keys.ID(), nil
}

// configuredNetwork is the network of the data folder.
func (a *app) configuredNetwork() (string, error) {
	dir, cfg, err := a.loadConfig()
	if err != nil && dir != "" && missing(dir.ConfigPath()) {
		return "", usage(fmt.Errorf("no network: there is no member in %s to take it from", dir), "give --network, e.g. --network regtest")
	}
	return cfg.Network, err
}

// readCards reads cards, and files of cards.
func (a *app) readCards(args []string) ([]*membership.Card, error) {
	var cards []*membership.Card
	add := func(where, line string) error {
		card, err := membership.ParseCard(line)
		if err != nil {
			return hinted(fmt.Errorf("%s: %w", where, err), "ask the member to run 'frostfed card' again, and copy the whole line")
		}
		if len(cards) == protocols.MaxMembers {
			return hint.Add(fmt.Errorf("%s: more than %d cards", where, protocols.MaxMembers), "a federation has at most as many members")
		}
		cards = append(cards, card)
		return nil
	}
	for i, arg := range args {
		if strings.HasPrefix(arg, "frostcard") {
			if err := add(fmt.Sprintf("argument %d", i+1), arg); err != nil {
				return nil, err
			}
			continue
		}
		text, err := a.readText(arg, maxCardFile)
		if err != nil {
			return nil, err
		}
		before := len(cards)
		lines := bufio.NewScanner(bytes.NewReader(text))
		lines.Buffer(nil, maxCardFile+1)
		for n := 1; lines.Scan(); n++ {
			line := strings.TrimSpace(lines.Text())
			if line == "" || strings.HasPrefix(line, "#") {
				continue
			}
			if err := add(fmt.Sprintf("%s:%d", arg, n), line); err != nil {
				return nil, err
			}
		}
		if len(cards) == before { // 'frostfed card > FILE' makes it before it asks for the passphrase
			return nil, hint.New(arg+" holds no card", "wait until its member has entered the passphrase, or ask it to run 'frostfed card' again")
		}
	}
	return cards, nil
}
