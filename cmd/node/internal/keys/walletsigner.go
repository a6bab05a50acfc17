package keys

import (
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

// externalSigner is one call of "wallet signer" by bitcoind.
type externalSigner struct {
	*cli.App
	fingerprint, chain, journal string
	stdin                       bool
	timeout                     time.Duration
}

func WalletSignerCmd(a *cli.App) *cobra.Command {
	s := &externalSigner{App: a}
	var account int
	var descriptor string
	describe := s.query("getdescriptors", "Print the descriptors that the wallet imports",
		func(k *corewallet.Key) (any, error) {
			if account != 0 {
				return nil, cli.Usage(fmt.Errorf("there is no account %d", account), "use account 0")
			}
			return map[string][]string{
				"receive":  {k.BranchDescriptor(bitcoin.Receive)},
				"internal": {k.BranchDescriptor(bitcoin.Change)},
			}, nil
		})
	describe.Flags().IntVar(&account, "account", 0, "account of the wallet; there is only account 0")
	display := s.query("displayaddress --desc DESCRIPTOR", "Confirm that the members watch an address of the wallet",
		func(k *corewallet.Key) (any, error) {
			address, err := k.Address(descriptor)
			return map[string]string{"address": address}, err
		})
	display.Flags().StringVar(&descriptor, "desc", "", "descriptor of the address, as the wallet writes it")
	enumerate := s.query("enumerate", "Print the fingerprint of the current treasury key",
		func(k *corewallet.Key) (any, error) {
			model := "frostfed " + k.Federation
			return []map[string]string{{"type": "frostfed", "model": model, "fingerprint": k.HexFingerprint()}}, nil
		})
	sign := signerLeaf("signtx PSBT", "Have the members sign and broadcast a transaction")
	sign.RunE = func(cmd *cobra.Command, args []string) error { return s.fail(s.sign(cmd.Context(), args[0])) }

	c := cli.Group("signer", "Let a Bitcoin Core wallet pay through the federation", enumerate, describe, display, sign)
	c.Long = `Let a Bitcoin Core wallet spend the treasury. bitcoind runs this command as its
external signer, as it runs HWI for a hardware wallet. A token with the right to
propose is enough; see docs/run/bitcoin-core-wallet.md.

Each transaction becomes a proposal that expires after --timeout. Each member votes
according to its own policy, and the members broadcast the transaction if they
approve it. An error about a payment begins with:

  NOT PAID          the transaction is not paid, and will not be
  DO NOT PAY AGAIN  it is paid or may still be paid (exit code 7)

After a DO NOT PAY AGAIN error, the signer refuses further payments to the same
address until it has seen the first payment fail. It records such payments in the
folder given with --journal.

JSON: what HWI prints, or an object with the field error.`
	c.Example = `  frostfed wallet signer enumerate    # tests the connection
  bitcoind -signer="$(command -v frostfed) --api http://127.0.0.1:9472 --token-file /etc/core.token wallet signer"
  bitcoin-cli -named createwallet wallet_name=treasury disable_private_keys=true external_signer=true`
	needsCommand := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if !s.stdin {
			return needsCommand(cmd, args)
		}
		return s.fail(s.signFromStdin(cmd.Context()))
	}
	f := c.PersistentFlags()
	f.StringVar(&s.fingerprint, "fingerprint", "", "fingerprint of the wallet's key; Bitcoin Core adds it")
	f.StringVar(&s.chain, "chain", "", "chain of the wallet; Bitcoin Core adds it")
	f.StringVar(&s.journal, "journal", "", "folder for payments with unknown outcomes (default ~/.frostfed-signer)")
	f.DurationVar(&s.timeout, "timeout", time.Minute, "how long the members have to approve, 1s to 1h")
	c.Flags().BoolVar(&s.stdin, "stdin", false, "read the command signtx and its PSBT from standard input")
	return c
}

// signerLeaf returns a command that only bitcoind is meant to run.
func signerLeaf(use, short string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Hidden: true,
		Long:    short + ".\nbitcoind runs this command; see 'frostfed wallet signer --help'.",
		Example: "  frostfed wallet signer " + use,
	}
}

// query returns a command that answers from the wallet's key.
func (s *externalSigner) query(use, short string, answer func(*corewallet.Key) (any, error)) *cobra.Command {
	run := func(ctx context.Context) error {
		member, err := s.Client()
		if err != nil {
			return err
		}
		key, err := corewallet.FindKey(ctx, member, s.chain, s.fingerprint)
		if err != nil {
			return err
		}
		result, err := answer(key)
		if err != nil {
			return err
		}
		return s.print(result)
	}
	c := signerLeaf(use, short)
	c.RunE = func(cmd *cobra.Command, _ []string) error { return s.fail(run(cmd.Context())) }
	return c
}

func (s *externalSigner) print(result any) error {
	s.JSON = true
	return s.Show(result, nil)
}

// fail reports an error as Bitcoin Core can show it. Core shows only the first line of standard error, and only if the
// signExits code is not 0. So the hint becomes part of that line.
func (s *externalSigner) fail(err error) error {
	if err == nil {
		return nil
	}
	code, _, next := s.Explain(err)
	for _, known := range signerErrors {
		if errors.Is(err, known.err) {
			code, next = known.code, known.hint
			break
		}
	}
	if code == cli.ExitUnknown && errors.Is(err, corewallet.ErrNotPaid) { // the cause is a call that only reads
		code = cli.ExitNotReady
	}
	text := strings.Join(strings.Fields(err.Error()), " ")
	if next != "" && !strings.HasSuffix(text, next) {
		text += "; " + next
	}
	_ = s.print(map[string]string{"error": text}) // standard error has the same text
	return &cli.Failure{Code: code, Err: errors.New(text)}
}

// signerErrors gives exit codes and hints. The first match counts.
var signerErrors = []struct {
	err  error
	code int
	hint string
}{
	{corewallet.ErrUnknown, cli.ExitUnknown, "'frostfed payout list' and 'frostfed proposal list' show it by its txid"},
	{corewallet.ErrRefused, cli.ExitRefused, "ask the operators of those members for the reason"},
	{corewallet.ErrExpired, cli.ExitNotReady, "if operators must approve by hand, give the signer a longer --timeout"},
	{corewallet.ErrJournal, cli.ExitError, "give the signer a --journal that bitcoind's user can write"},
	{corewallet.ErrNoKey, cli.ExitNotReady, "'frostfed status' shows what the founding waits for"},
	{corewallet.ErrChain, cli.ExitError, "use a Bitcoin node of the federation's network"},
	{corewallet.ErrOtherKey, cli.ExitError, "make a new wallet after each change of members"},
	{corewallet.ErrUnwatched, cli.ExitError, "get an address with 'frostfed wallet address'"},
}

// signFromStdin reads "signtx PSBT". Bitcoin Core passes PSBTs in this way, because arguments must be short.
func (s *externalSigner) signFromStdin(ctx context.Context) error {
	text, err := s.ReadFile("-", 2*bitcoin.MaxPSBT)
	if err != nil {
		return err
	}
	words := strings.Fields(string(text))
	if len(words) != 2 || words[0] != "signtx" {
		return cli.Usage(errors.New("standard input is not signtx and a PSBT"), "give other commands as arguments")
	}
	return s.sign(ctx, strings.Trim(words[1], `"`)) // older versions of Core quote it
}

func (s *externalSigner) sign(ctx context.Context, psbt string) error {
	if s.timeout < time.Second || s.timeout > time.Hour {
		return cli.Usage(fmt.Errorf("--timeout %v is out of range", s.timeout), "give 1s to 1h")
	}
	if packet, err := bitcoin.DecodePSBT([]byte(psbt)); err == nil {
		if _, err := packet.Extract(); err == nil { // Core asks once for each descriptor, unless it may finalize
			return s.print(map[string]string{"psbt": psbt})
		}
	}
	if s.journal == "" {
		if s.Env("HOME") == "" {
			return cli.Usage(errors.New("no journal: HOME is not set"), "give the signer a --journal")
		}
		s.journal = filepath.Join(s.Env("HOME"), ".frostfed-signer")
	}
	member, err := s.Client()
	if err != nil {
		return err
	}
	signer := corewallet.Signer{Member: member, Journal: s.journal, Timeout: s.timeout}
	return signer.Sign(ctx, []byte(psbt), func(signed []byte) error {
		return s.print(map[string]string{"psbt": base64.StdEncoding.EncodeToString(signed)})
	})
}
