package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/redact"
)

// Bounds of --work-factor: below, a stolen seed file is soon guessed; above, no
// member starts within a minute.
const minWork, maxWork = keystore.WorkFast, 22

// initResult is the JSON of init.
type initResult struct {
	Dir     string `json:"dir"`
	Config  string `json:"config"` // path of the configuration file
	Name    string `json:"name"`
	Network string `json:"network"`
}

func (a *app) initCmd() *cobra.Command {
	var phrase phraseFlags
	var name, network, metrics string
	var listen, announce, seeds []string
	var chain chainFlags
	var work int
	var bonds bool
	var refund, admit string
	cmd := &cobra.Command{
		Use:   "init --name NAME --network NETWORK",
		Short: "Make the data folder of a new member",
		Long: `Make the data folder of a new member: a fresh seed, encrypted with a passphrase,
and a configuration file. Nothing that is already there is changed.

Back up keys/seed.age and the passphrase now, and state/state.db after each key
generation: restoring a share takes all three.

With --bonds, for federations in which members lock bonds and come and go, host
keys do not follow from the seed, so that those of past epochs can be destroyed: they
are in keys/hosts-N.

JSON: dir, config, name, network.`,
		Example: `  frostfed init --name alice --network signet
  frostfed init --name alice --network signet --chain-backend neutrino
  frostfed init --name alice --network regtest --dir ./alice --passphrase-file alice.pass \
      --listen /ip4/127.0.0.1/tcp/9470 --chain-url http://127.0.0.1:18443 --chain-cookie-file ~/.bitcoin/regtest/.cookie`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := a.dir()
			if err != nil {
				return err
			}
			if name == "" || network == "" {
				return usage(errors.New("--name and --network are needed"), "frostfed init --name alice --network regtest")
			}
			if !bonds && (refund != "" || admit != "") {
				return usage(errors.New("--refund and --admit are about bonds"), "give --bonds too")
			}
			if work < minWork || work > maxWork {
				return usage(fmt.Errorf("--work-factor %d is not within %d and %d", work, minWork, maxWork), "leave it out")
			}
			cfg := node.DefaultConfig(name, network)
			cfg.Announce, cfg.Seeds, cfg.Metrics = append(cfg.Announce, announce...), append(cfg.Seeds, seeds...), metrics
			if len(listen) > 0 {
				cfg.Listen = listen
			}
			chain.begin(&cfg.Chain, network)
			cfg.Bond.Refund = refund
			if admit != "" {
				cfg.Bond.Admit = admit
			}
			if err := checkMember(cfg); err != nil {
				return err
			}
			secret, err := a.passphrase(cmd.Context(), phrase, true)
			if err != nil {
				return err
			}
			defer clear(secret)
			if err := node.Init(dir, cfg, secret, work, bonds); err != nil {
				return err
			}
			return a.show(initResult{string(dir), dir.ConfigPath(), name, network}, func(w io.Writer) {
				fields(w, [][2]string{{"member", name + " on " + network}, {"folder", string(dir)}, {"configuration", dir.ConfigPath()},
					{"Bitcoin node", bitcoinNode(cfg.Chain)}})
				if len(cfg.Announce) == 0 {
					fmt.Fprintln(w, "next: say in the configuration where others reach this member (announce), unless this machine has that address; then")
				} else {
					fmt.Fprintln(w, "next:")
				}
				fmt.Fprintln(w, "  frostfed found   to found a federation in a call with the other members")
				fmt.Fprintln(w, "  frostfed card    to found it with files")
				if bonds {
					fmt.Fprintln(w, "  frostfed join    to join a federation that is there")
				}
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&name, "name", "", "name of the member, shown to the others")
	networkFlag(cmd, &network, "", ": mainnet, testnet4, signet or regtest")
	f.StringArrayVar(&listen, "listen", nil, "multiaddr to listen on (repeatable; default all of this machine, port 9470)")
	f.StringArrayVar(&announce, "announce", nil, "another multiaddr to publish, e.g. of a forwarded port (repeatable)")
	f.StringArrayVar(&seeds, "seed", nil, "multiaddr, ending in /p2p/ID, of any member (repeatable)")
	f.StringVar(&metrics, "metrics", "", "IP address and port for metrics and health, e.g. 127.0.0.1:9471")
	chain.add(cmd)
	f.IntVar(&work, "work-factor", keystore.WorkDefault, "scrypt cost of the seed file, as a power of two; less is for tests only")
	f.StringVar(&refund, "refund", "", "with --bonds: address of a wallet of yours that gets the bond back when you leave")
	f.StringVar(&admit, "admit", "", "with --bonds: who judges applicants, people (default) or all")
	f.BoolVar(&bonds, "bonds", false, "for a federation with bonds: host keys that can be destroyed")
	phrase.add(cmd)
	return cmd
}

// bitcoinNode says which node a member asks, and how it logs in.
func bitcoinNode(c node.ChainConfig) string {
	switch {
	case c.Light():
		return "none, a light client"
	case c.CookieFile != "":
		return redact.URL(c.URL) + ", with " + c.CookieFile
	case c.User != "":
		return redact.URL(c.URL) + ", as " + c.User
	}
	return redact.URL(c.URL) + "; say in the configuration how to log in"
}

// checkMember refuses, before anybody thinks of a passphrase, what init or the
// card would refuse after it. Only making a card reports whether one can be made, so
// it makes one for keys that are thrown away.
func checkMember(cfg node.Config) error {
	if err := cfg.Validate(); err != nil {
		return node.InvalidConfig(err)
	}
	seed := make([]byte, memberkey.SeedSize)
	rand.Read(seed) // never fails: the runtime ends the process instead
	keys, err := memberkey.Derive(seed, 0)
	if err != nil {
		return err
	}
	_, err = node.Card(&node.Keys{Keys: keys}, cfg, time.Now())
	return err
}

// networkFlag adds --network.
func networkFlag(cmd *cobra.Command, network *string, value, usage string) {
	cmd.Flags().StringVar(network, "network", value, "Bitcoin network"+usage)
	// The flag exists and has no completion yet, so this cannot fail.
	_ = cmd.RegisterFlagCompletionFunc("network", cobra.FixedCompletions(membership.Networks, cobra.ShellCompDirectiveNoFileComp))
}
