package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/redact"
)

func (a *app) configCmd() *cobra.Command {
	return group("config", "Show and check the configuration", a.configShowCmd(), a.configCheckCmd(), a.configDefaultCmd())
}

func (a *app) loadConfig() (node.Dir, node.Config, error) {
	dir, err := a.dir()
	if err != nil {
		return "", node.Config{}, err
	}
	cfg, err := node.LoadConfig(string(dir))
	return dir, cfg, err
}

// showConfig prints the file form, or the same keys as JSON.
func (a *app) showConfig(cfg node.Config) error {
	cfg.Chain.URL, cfg.Pool.URL = redact.URL(cfg.Chain.URL), redact.URL(cfg.Pool.URL)
	text, err := cfg.Text()
	if err != nil {
		return err
	}
	var keys map[string]any
	if err := toml.Unmarshal(text, &keys); err != nil {
		return fmt.Errorf("read this member's configuration: %w", err)
	}
	return a.show(keys, func(w io.Writer) { _, _ = w.Write(text) })
}

func (a *app) configShowCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Print the configuration in force, defaults included",
		Long: "Print the configuration in force, with the defaults of what the file leaves out.\n" +
			"The path and query of a URL are hidden, because they may hold a key.\n\nJSON: the keys of the file.",
		Example: "  frostfed config show\n  frostfed config show --json | jq .policy",
		RunE: func(*cobra.Command, []string) error {
			_, cfg, err := a.loadConfig()
			if err != nil {
				return err
			}
			return a.showConfig(cfg)
		},
	}
}

func (a *app) configCheckCmd() *cobra.Command {
	var flags runFlags
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check that 'frostfed run' would start",
		Long: `Make the checks of 'frostfed run', with the same flags and environment variables, and
list all problems: configuration, charter, seed, database, file modes, certificates,
ports and limits. Run it as the user of the daemon. It changes nothing.

The passphrase is checked if a file or a descriptor has it; that takes 256 MiB of memory.
While the daemon runs, its database and ports that are in use are not checked. The
Bitcoin node and other members are not contacted; 'frostfed doctor' does that.

JSON: file, ok, unchecked.`,
		Example: "  frostfed config check && systemctl restart frostfed",
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := a.dir()
			if err != nil {
				return err
			}
			p, err := a.preflight(cmd.Context(), dir, flags, false)
			a.printProblems("warning", hint.Join(p.Warnings...))
			unchecked := []string{}
			if p.Keys == nil {
				unchecked = append(unchecked, "passphrase")
			}
			if p.Running {
				unchecked = append(unchecked, "database", "ports in use")
			} else {
				err = hint.Join(err, dir.CheckState(p))
			}
			if err != nil {
				return err
			}
			result := struct {
				File      string   `json:"file"`
				OK        bool     `json:"ok"`
				Unchecked []string `json:"unchecked"`
			}{dir.ConfigPath(), true, unchecked}
			return a.show(result, func(w io.Writer) {
				fmt.Fprintf(w, "%s is in order\n", dir.ConfigPath())
				if len(unchecked) > 0 {
					fmt.Fprintln(w, "not checked:", strings.Join(unchecked, ", "))
				}
			})
		},
	}
	flags.add(cmd)
	return cmd
}

func (a *app) configDefaultCmd() *cobra.Command {
	var name, network string
	cmd := &cobra.Command{
		Use:     "default",
		Short:   "Print the configuration that init writes",
		Long:    "Print the configuration that init writes, with a comment for every key.\n\nJSON: the keys of the file.",
		Example: "  frostfed config default --network signet",
		RunE: func(*cobra.Command, []string) error {
			cfg := node.DefaultConfig(name, network)
			if err := cfg.Validate(); err != nil {
				return usage(err, "give --network, e.g. --network regtest")
			}
			return a.showConfig(cfg)
		},
	}
	cmd.Flags().StringVar(&name, "name", "alice", "name of the member")
	networkFlag(cmd, &network, "mainnet", ": mainnet, testnet4, signet or regtest")
	return cmd
}
