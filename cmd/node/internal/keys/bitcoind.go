package keys

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/corewallet"
)

// externalSigner holds the state of one 'frostfed sign bitcoind' invocation by bitcoind.
type externalSigner struct {
	*cli.App
	key, fingerprint, chain string
	stateDir                string
	stdin                   bool
	timeout                 time.Duration
}

func signBitcoindCmd(a *cli.App) *cobra.Command {
	s := &externalSigner{App: a}

	var account int
	describe := s.query("getdescriptors", "Print the descriptors for the wallet to import",
		func(k *corewallet.Key) (any, error) {
			if account != 0 {
				return nil, cli.Usage(fmt.Errorf("there is no account %d", account), "use account 0")
			}
			return map[string][]string{
				"receive":  {k.BranchDescriptor(bitcoin.Receive)},
				"internal": {k.BranchDescriptor(bitcoin.Change)},
			}, nil
		})
	describe.Flags().IntVar(&account, "account", 0, "wallet account; only account 0 exists")

	var descriptor string
	display := s.query("displayaddress --desc DESCRIPTOR", "Confirm that a wallet address belongs to the key",
		func(k *corewallet.Key) (any, error) {
			address, err := k.Address(descriptor)
			return map[string]string{"address": address}, err
		})
	display.Flags().StringVar(&descriptor, "desc", "", "the address's descriptor, as written by the wallet")

	enumerate := s.query("enumerate", "Print the key's fingerprint",
		func(k *corewallet.Key) (any, error) {
			model := "frostfed " + k.Name
			return []map[string]string{{"type": "frostfed", "model": model, "fingerprint": k.HexFingerprint()}}, nil
		})

	sign := signerLeaf("signtx PSBT", "Ask the members to sign a transaction")
	sign.RunE = func(cmd *cobra.Command, args []string) error { return s.fail(s.sign(cmd.Context(), args[0])) }

	c := cli.Group("bitcoind", "Act as a Bitcoin Core wallet's external signer", enumerate, describe, display, sign)
	c.Long = `Let a Bitcoin Core wallet spend funds held by an application key. bitcoind runs this command
as its external signer, the same way it runs HWI for a hardware wallet. A token with propose
access is enough; see docs/operations/bitcoin-core-wallet.md. Use a separate bitcoind for the
wallet, because it stops following the chain while it waits for signatures.

The members sign whatever their validators approve, and the wallet broadcasts it. Application
keys don't have spending limits or a ledger.

The transaction may still be signed after an error (exit code 7). A retry must spend one of
the same inputs, or both transactions could confirm, so the command records such transactions
in --state-dir and refuses any other payment to their payees. That directory defaults to
.frostfed-signer in $STATE_DIRECTORY, which systemd sets, or else in $HOME.

JSON: same as HWI, even without --json. With --json, failures use the usual format instead.`
	c.Example = `  frostfed sign bitcoind --key shop enumerate    # tests the connection
  bitcoind -conf=/etc/bitcoin/shop.conf -signer="$(command -v frostfed) sign bitcoind --key shop"
  bitcoin-cli -conf=/etc/bitcoin/shop.conf -named createwallet wallet_name=shop \
    disable_private_keys=true external_signer=true`

	needsCommand := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if !s.stdin {
			return needsCommand(cmd, args)
		}
		return s.fail(s.signFromStdin(cmd.Context()))
	}

	f := c.PersistentFlags()
	f.StringVar(&s.fingerprint, "fingerprint", "", "fingerprint of the wallet's key (passed by Bitcoin Core)")
	f.StringVar(&s.chain, "chain", "", "the wallet's chain (passed by Bitcoin Core)")
	f.Var(cli.Keys.IDFlag(&s.key), "key", "`NAME` of the application key")
	f.DurationVar(&s.timeout, "timeout", time.Minute, "how long the members have to sign, 1s to 1h")
	f.StringVar(&s.stateDir, "state-dir", "", "`DIR` for transactions whose outcome is unknown")
	c.Flags().BoolVar(&s.stdin, "stdin", false, "read the signtx command and its PSBT from standard input")
	return c
}

// signerLeaf returns a command that only bitcoind is meant to run.
func signerLeaf(use, short string) *cobra.Command {
	return &cobra.Command{
		Use:     use,
		Short:   short,
		Hidden:  true,
		Long:    short + ".\nbitcoind runs this command; see 'frostfed sign bitcoind --help'.",
		Example: "  frostfed sign bitcoind --key shop " + use,
	}
}

// query returns a command that looks up the wallet's key and prints the result of calling answer on it.
func (s *externalSigner) query(use, short string, answer func(*corewallet.Key) (any, error)) *cobra.Command {
	run := func(ctx context.Context) error {
		key, err := s.findKey(ctx)
		if err != nil {
			return err
		}
		result, err := answer(key)
		if err != nil {
			return err
		}
		s.WarnIfStale()
		return s.print(result)
	}

	c := signerLeaf(use, short)
	c.RunE = func(cmd *cobra.Command, _ []string) error { return s.fail(run(cmd.Context())) }
	return c
}

func (s *externalSigner) findKey(ctx context.Context) (*corewallet.Key, error) {
	if s.key == "" {
		return nil, cli.Usage(errors.New("--key is required"), "see 'frostfed key list'")
	}

	// Bitcoin Core only shows the first line of stderr, so a note would hide the error.
	s.HideNotes = true
	member, err := s.Client()
	if err != nil {
		return nil, err
	}
	return corewallet.FindKey(ctx, member, s.key, s.chain, s.fingerprint)
}

func (s *externalSigner) print(result any) error {
	// Bitcoin Core always wants JSON, but doesn't pass --json. Setting s.JSON would also change how errors are printed.
	core := cli.App{Out: s.Out, JSON: true}
	return core.Show(result, nil)
}

// fail formats err so that Bitcoin Core can display it. Core only shows the first line of stderr, and only for a
// nonzero exit code, so the hint is folded into that line.
func (s *externalSigner) fail(err error) error {
	if err == nil {
		return nil
	}

	e := s.Explain(err)
	reason, next := e.Reason, e.Hint
	for _, known := range signerErrors {
		if errors.Is(err, known.err) {
			reason, next = known.reason, known.hint
			break
		}
	}

	if s.JSON { // a script is calling, not Bitcoin Core
		return cli.FailAs(reason, err, "%s", next)
	}

	text := strings.Join(strings.Fields(cli.PlainError(err)), " ")
	if next != "" {
		text += "; " + next
	}
	_ = s.print(map[string]string{"error": text}) // the same text also goes to stderr
	return cli.FailAs(reason, errors.New(text), "")
}

// signerErrors maps errors to reasons and hints. The first match wins.
var signerErrors = []struct {
	err    error
	reason cli.Reason
	hint   string
}{
	{corewallet.ErrMaybeSigned, cli.ReasonOutcomeUnknown, "see 'frostfed sign list'"},
	{corewallet.ErrMayPayTwice, cli.ReasonInvalidArgument,
		"if a confirmed transaction has spent one of them, check whether it paid the payee, and delete that file"},
	{corewallet.ErrRecords, cli.ReasonFileAccess, "pass a --state-dir that bitcoind's user can write to"},
	{corewallet.ErrNoKey, cli.ReasonNotFound, "see 'frostfed key list'"},
	{corewallet.ErrNotReady, cli.ReasonNotReady, "try again later"},
	{corewallet.ErrChain, cli.ReasonInvalidArgument, "use a Bitcoin node on the federation's network"},
	{corewallet.ErrOtherKey, cli.ReasonWrongKey, "pass the --key that the wallet was created with"},
	{cli.ErrTooLarge, cli.ReasonInvalidArgument, "spend fewer inputs"},
}

// signFromStdin reads "signtx PSBT" from stdin, which Bitcoin Core uses because PSBTs can be too long for an argument.
func (s *externalSigner) signFromStdin(ctx context.Context) error {
	text, err := s.ReadFile("-", 2*bitcoin.MaxPSBT)
	if err != nil {
		return err
	}
	words := strings.Fields(string(text))
	if len(words) != 2 || words[0] != "signtx" {
		return cli.Usage(errors.New("expected signtx and a PSBT on standard input"), "pass other commands as arguments")
	}
	return s.sign(ctx, strings.Trim(words[1], `"`)) // older versions of Core quote it
}

func (s *externalSigner) sign(ctx context.Context, psbt string) error {
	if s.timeout < time.Second || s.timeout > time.Hour {
		return cli.Usage(fmt.Errorf("--timeout %v is out of range", s.timeout), "use 1s to 1h")
	}
	packet, err := bitcoin.DecodePSBT([]byte(psbt))
	if err != nil {
		return err
	}
	if s.stateDir == "" {
		home := cmp.Or(s.Env("STATE_DIRECTORY"), s.Env("HOME"))
		if home == "" {
			return cli.Usage(errors.New("HOME is not set"), "pass a --state-dir that bitcoind's user can write to")
		}
		s.stateDir = filepath.Join(home, ".frostfed-signer")
	}
	key, err := s.findKey(ctx)
	if err != nil {
		return err
	}

	signed, err := key.Sign(ctx, packet, s.stateDir, s.timeout)
	if err != nil {
		return err
	}
	return s.print(map[string]string{"psbt": base64.StdEncoding.EncodeToString(signed)})
}
