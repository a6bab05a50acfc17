package operate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/redact"
	"github.com/frostfed/frostfed/internal/member/datadir"
)

func adminConfigCmd(a *cli.App) *cobra.Command {
	return cli.Group("config", "Check and show config.toml", configCheckCmd(a), configShowCmd(a), configDefaultCmd(a))
}

func configCheckCmd(a *cli.App) *cobra.Command {
	var flags cli.RunFlags
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check that 'frostfed run' would start",
		Long: `Run the startup checks of 'frostfed run', with the same flags and environment variables,
and list all problems with the settings, charter, secret seed, database, file modes,
certificates and ports. Run the command as the daemon's user. It changes nothing.

The passphrase is checked only if it is supplied in a file or through a file descriptor.
While the daemon is running, the command skips the database and the ports that are in use.
It does not contact the Bitcoin node or the other members; 'frostfed doctor' does that.

JSON: file, ok, unchecked.`,
		Example: "  frostfed admin config check && systemctl restart frostfed",
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := a.Dir()
			if err != nil {
				return err
			}
			report, err := preflight(a, dir, flags)
			a.PrintProblems("warning", hint.Join(report.Warnings...))
			unchecked := []string{}
			isChecked, phraseErr := checkPassphrase(cmd.Context(), a, dir, flags.Phrase)
			if !isChecked {
				unchecked = append(unchecked, "passphrase")
			}
			if report.Running {
				unchecked = append(unchecked, "database", "ports in use")
			} else {
				err = hint.Join(err, datadir.Dir(dir).CheckState())
			}
			if err := hint.Join(err, phraseErr); err != nil {
				return cannotStart(err)
			}
			result := map[string]any{"file": config.Path(dir), "ok": true, "unchecked": unchecked}
			return a.Show(result, func(w io.Writer) {
				fmt.Fprintln(w, "no problems found")
				if len(unchecked) > 0 {
					fmt.Fprintln(w, "not checked:", strings.Join(unchecked, ", "))
				}
			})
		},
	}
	flags.Add(cmd)
	return cmd
}

func configShowCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Print the settings, with defaults and environment applied",
		Long: `Print the effective settings: config.toml, with defaults for missing settings and with the
environment variables applied. The path and query of a URL are hidden, because they may
contain an API key.

JSON: the keys of the file.`,
		Example: "  frostfed admin config show\n  frostfed admin config show --json | jq .policy",
		RunE: func(*cobra.Command, []string) error {
			_, file, err := a.LoadConfig(cli.RunFlags{})
			if err != nil {
				return err
			}
			return showConfig(a, file)
		},
	}
}

func configDefaultCmd(a *cli.App) *cobra.Command {
	var network string
	cmd := &cobra.Command{
		Use:     "default",
		Short:   "Print the default settings",
		Long:    "Print the default config.toml, with a comment for every key.\n\nJSON: the keys of the file.",
		Example: "  frostfed admin config default --network signet",
		RunE: func(*cobra.Command, []string) error {
			file := config.Default(network)
			if err := file.Validate(); err != nil {
				return cli.Usage(err, "")
			}
			return showConfig(a, file)
		},
	}
	cli.AddNetworkFlag(cmd, &network, "mainnet")
	return cmd
}

func showConfig(a *cli.App, file config.File) error {
	file.Chain.URL, file.Pool.URL = redact.URL(file.Chain.URL), redact.URL(file.Pool.URL)
	var keys map[string]any
	if err := toml.Unmarshal(file.Text(), &keys); err != nil {
		return err
	}
	return a.Show(keys, func(w io.Writer) { fmt.Fprintf(w, "%s", file.Text()) })
}

func adminPassphraseCmd(a *cli.App) *cobra.Command {
	var old, fresh cli.PhraseFlags
	var workFactor int
	cmd := &cobra.Command{
		Use:   "passphrase",
		Short: "Change the passphrase that encrypts the secret seed",
		Long: `Encrypt this member's secret seed with a new passphrase. The member's keys stay the same.
The daemon may keep running, and needs the new passphrase at its next start.

Existing backups can still be decrypted with the old passphrase, so replace them.

JSON: an empty object.`,
		Example: `  frostfed admin passphrase
  frostfed admin passphrase --passphrase-file old --new-passphrase-file new`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := a.Dir()
			if err := hint.Join(err, cli.CheckWorkFactor(workFactor)); err != nil {
				return err
			}
			before, err := a.Passphrase(cmd.Context(), old, false)
			if err != nil {
				return err
			}
			defer clear(before)
			var after []byte
			if fresh.FD < 0 && fresh.File == "" { // the environment names the old passphrase
				after, err = a.AskPassphrase(cmd.Context(), true)
			} else {
				after, err = a.Passphrase(cmd.Context(), fresh, true)
			}
			if err != nil {
				return err
			}
			defer clear(after)
			if bytes.Equal(before, after) {
				return cli.Hinted(errors.New("the new passphrase is the same as the old passphrase"),
					"choose another passphrase")
			}
			if err := datadir.Dir(dir).ChangePassphrase(before, after, workFactor); err != nil {
				return err
			}
			return a.Show(struct{}{}, func(w io.Writer) {
				fmt.Fprintln(w, "The passphrase is changed. If the daemon reads it from a file, update that file.")
				fmt.Fprintln(w, "Old backups still open with the old passphrase, so replace them.")
			})
		},
	}
	old.Add(cmd)
	cmd.Flags().StringVar(&fresh.File, "new-passphrase-file", "", "file whose first line is the new passphrase")
	cmd.Flags().IntVar(&fresh.FD, "new-passphrase-fd", -1, "inherited file descriptor with the new passphrase")
	cmd.MarkFlagsMutuallyExclusive("new-passphrase-file", "new-passphrase-fd")
	cli.AddWorkFactorFlag(cmd, &workFactor)
	return cmd
}
