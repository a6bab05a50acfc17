package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/p2p"
)

func (a *app) localnetCmd() *cobra.Command {
	var network, metrics string
	var chain chainFlags
	cmd := &cobra.Command{
		Use:   "localnet FOLDER NAME...",
		Short: "Make the folders of all members of a test federation",
		Long: `Make the data folders of all members of a test federation, FOLDER/NAME for each, with
the charter adopted. Each member is to run in a container or machine of its own, with
its name as host name, in one private network.

Anyone who reads FOLDER has the keys of all members: the passphrase of each is in its folder,
in the file passphrase. So it is not for mainnet. If the federation is there already,
nothing is changed.

JSON: federationId, name, network, t, n, members, file (the folder).`,
		Example: `  frostfed localnet ./members alice bob carol dave erin --chain-url http://bitcoin:18443 \
      --chain-cookie-file /bitcoin/regtest/.cookie --metrics 0.0.0.0:9471`,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) < 3 {
				return usage(errors.New("a folder and the names of at least two members are needed"), "frostfed localnet ./members alice bob carol dave erin")
			}
			if network == "mainnet" {
				return usage(errors.New("one folder with the keys of all members is not for mainnet"), "each operator runs 'frostfed init' on their own machine")
			}
			folder, names := args[0], args[1:]
			configs := make([]node.Config, len(names))
			for i, name := range names {
				if !hostName.MatchString(name) {
					return usage(fmt.Errorf("%q is not a host name", name), "use lower-case letters, digits and hyphens")
				}
				cfg := node.DefaultConfig(name, network)
				cfg.Announce, cfg.LAN, cfg.Reachability = []string{"/dns4/" + name + "/tcp/9470"}, true, string(p2p.ReachPublic)
				cfg.Metrics = metrics
				chain.apply(&cfg.Chain)
				if err := checkMember(cfg); err != nil {
					return err
				}
				configs[i] = cfg
			}
			charter, err := node.Dir(filepath.Join(folder, names[0])).Charter()
			if errors.Is(err, node.ErrNoCharter) {
				charter, err = foundLocalnet(folder, configs)
			}
			if err != nil {
				return err
			}
			for _, card := range charter.Cards {
				if !slices.Contains(names, card.Name) || charter.N() != len(names) {
					return hint.Add(fmt.Errorf("%s holds a federation of other members", folder), "choose another folder")
				}
			}
			result := describeCharter(charter)
			result.File = folder
			return a.show(result, func(w io.Writer) {
				printCharter(w, result)
				fmt.Fprintf(w, "\nnext, for each member: frostfed run --dir %s --passphrase-file %[1]s/passphrase\n", clean(filepath.Join(folder, names[0])))
			})
		},
	}
	networkFlag(cmd, &network, "regtest", ": testnet4, signet or regtest")
	cmd.Flags().StringVar(&metrics, "metrics", "", "IP address and port for metrics and health of each member, e.g. 0.0.0.0:9471")
	chain.add(cmd)
	return cmd
}

var hostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?$`)

// foundLocalnet makes the folder with all members, or none.
func foundLocalnet(folder string, configs []node.Config) (*membership.Charter, error) {
	parent := filepath.Dir(filepath.Clean(folder))
	draft, err := os.MkdirTemp(parent, durable.Unfinished)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(draft) // already gone if all went well
	var cards []*membership.Card
	for _, cfg := range configs {
		_, card, err := node.NewTestMember(node.Dir(filepath.Join(draft, cfg.Name)), cfg, false)
		if err != nil {
			return nil, err
		}
		cards = append(cards, card)
	}
	charter, err := membership.NewCharter("localnet", configs[0].Network, 0, cards)
	if err != nil {
		return nil, err
	}
	for _, cfg := range configs {
		if err := node.Dir(filepath.Join(draft, cfg.Name)).Adopt(charter); err != nil {
			return nil, err
		}
	}
	if err := os.Rename(draft, folder); err != nil {
		return nil, hint.Add(err, "choose a folder that does not exist yet")
	}
	return charter, durable.SyncDir(parent)
}
