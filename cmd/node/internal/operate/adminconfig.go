package operate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/doctor"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/redact"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
)

func adminConfigCmd(a *cli.App) *cobra.Command {
	var network string
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Print the configuration",
		Long: `Print config.toml with defaults filled in and environment variables applied. URL paths and
queries are redacted, because they may contain an API key. If the daemon is running, a warning
lists any changes that aren't in effect yet, and says whether they need a reload or a restart.
To validate the configuration, run 'frostfed doctor --preflight'.

JSON: the keys of config.toml in lowerCamelCase, with their values as written in that file.`,
		Example: `  frostfed admin config
  frostfed admin config --json | jq .policy
  frostfed admin config --default signet`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("default") {
				if err := cli.RefuseFlags(cmd, "with --default", "dir"); err != nil {
					return err
				}
				file := config.Default(network)
				if err := file.Validate(); err != nil {
					return cli.Usage(err, "")
				}
				return showConfig(a, file)
			}

			_, file, err := a.LoadConfig()
			if err != nil {
				return err
			}
			if err := showConfig(a, file); err != nil {
				return err
			}
			warnIfNotApplied(cmd.Context(), a)
			return nil
		},
	}
	cmd.Flags().StringVar(&network, "default", "", "print the default config.toml for `NETWORK` instead")
	return cmd
}

// previewTimeout is how long 'admin config' waits for the daemon, which only has to read config.toml.
const previewTimeout = 3 * time.Second

// warnIfNotApplied warns about settings that the running daemon isn't using.
func warnIfNotApplied(ctx context.Context, a *cli.App) {
	a.HideNotes = true // the call doesn't wait for other members
	c, err := a.Client()
	if err != nil {
		a.Warn("can't tell whether the daemon is using these settings: " + err.Error())
		return
	}

	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	for _, check := range doctor.CheckApplied(ctx, c) {
		a.Warn(check.Seen + "; " + check.Action)
	}
}

func showConfig(a *cli.App, file config.File) error {
	file.Chain.URL = redact.URL(file.Chain.URL)
	file.Pool.URL = redact.URL(file.Pool.URL)

	var keys map[string]any
	if err := toml.Unmarshal(file.Text(), &keys); err != nil {
		return err
	}
	return a.Show(withCamelCase(keys), func(w io.Writer) { fmt.Fprintf(w, "%s", file.Text()) })
}

// withCamelCase converts the keys of a TOML table, at any depth, from snake_case to lowerCamelCase.
func withCamelCase(table map[string]any) map[string]any {
	converted := make(map[string]any, len(table))
	for key, value := range table {
		if section, ok := value.(map[string]any); ok {
			value = withCamelCase(section)
		}
		words := strings.Split(key, "_")
		for i := 1; i < len(words); i++ {
			words[i] = strings.ToUpper(words[i][:1]) + words[i][1:]
		}
		converted[strings.Join(words, "")] = value
	}
	return converted
}

func adminPassphraseCmd(a *cli.App) *cobra.Command {
	var old cli.PassphraseFlags
	fresh := cli.PassphraseFlags{FileFlag: "--new-passphrase-file"}
	var workFactor int
	cmd := &cobra.Command{
		Use:   "passphrase",
		Short: "Change the master seed's passphrase",
		Long: `Re-encrypt this member's master seed with a new passphrase. The keys don't change. You can
leave the daemon running; it will need the new passphrase the next time it starts.

Replace your existing backups, since they can still be decrypted with the old passphrase.

JSON: an empty object.`,
		Example: `  frostfed admin passphrase
  frostfed admin passphrase --passphrase-file old --new-passphrase-file new`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := a.Dir()
			if err := hint.Join(err, cli.CheckWorkFactor(workFactor)); err != nil {
				return err
			}
			if err := datadir.Dir(dir).CheckRoot(); err != nil {
				return err
			}

			before, err := a.Passphrase(cmd.Context(), old, cli.ExistingPassphrase)
			if err != nil {
				return err
			}
			defer clear(before)

			var after []byte
			if fresh.File == "" {
				// Passphrase would fall back to the environment, which points to the old passphrase.
				after, err = a.AskPassphrase(cmd.Context(), cli.NewPassphrase)
			} else {
				after, err = a.Passphrase(cmd.Context(), fresh, cli.NewPassphrase)
			}
			if err != nil {
				return err
			}
			defer clear(after)

			if keystore.SamePassphrase(before, after) {
				return cli.Hinted(errors.New("the new passphrase is the same as the old one"),
					"choose a different passphrase")
			}
			if err := datadir.Dir(dir).ChangePassphrase(before, after, workFactor); err != nil {
				return err
			}
			a.MarkChanged()
			return a.Show(struct{}{}, func(w io.Writer) {
				fmt.Fprintln(w, "Passphrase changed. If the daemon reads it from a file, update that file.")
				fmt.Fprintln(w, "Replace your backups: they can still be decrypted with the old passphrase.")
			})
		},
	}

	old.Add(cmd)
	cmd.Flags().StringVar(&fresh.File, "new-passphrase-file", "", "file with the new passphrase on a single line")
	cli.AddWorkFactorFlag(cmd, &workFactor)
	return cmd
}
