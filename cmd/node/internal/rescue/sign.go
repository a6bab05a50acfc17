package rescue

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/rescue"
)

func rescueSignCmd(a *cli.App) *cobra.Command {
	r := &rescuer{App: a}
	var message messageFlags
	var to string
	var highFee bool
	cmd := &cobra.Command{
		Use:   "sign DIR",
		Short: "Review rescue plans and sign them with your backup",
		Long: `Show what the plans (unsigned transactions) in DIR would pay, and ask you to confirm. The
amounts and addresses are derived from the transaction you'll sign, so you don't have to
trust whoever made the plans. A message plan is only signed if it matches your own --key and
--message.

The command then writes your public nonce files to DIR, and KEEPS RUNNING until all of the
other signers' nonce files are there too. While it waits, copy the nonce files between the
signers' directories. Finally, it writes your partial signature files and exits.

Secret nonces are never written to disk. If the command is interrupted, no funds are lost,
but all signers have to start over with a new plan. Never snapshot a virtual machine while
it's running this command, because reusing a nonce reveals your key share.

JSON: an object with one field, signed, which lists the names of the signed plans.`,
		Example: `  frostfed rescue sign rescue-1 --recovery recovery.json --backup alice.backup --to bc1q...`,
	}

	r.withBackup(cmd)
	f := cmd.Flags()
	f.StringVar(&to, "to", "", "only sign plans that pay this `ADDRESS` or refund a bond to its owner")
	f.StringVar(&r.ownFile, "own", "",
		"your node's recovery `FILE`, to confirm refund addresses (default: your backup's)")
	f.BoolVar(&highFee, "allow-high-fee", false, "allow more than 500 sat/vB, or a fee over a tenth of the funds")
	message.add(cmd)
	a.AddYesFlag(cmd)

	return r.command(cmd, func(ctx context.Context, args []string) error {
		federation, operator, err := r.openOperator(ctx)
		if err != nil {
			return err
		}
		defer operator.Wipe()
		r.warnAboutUnreadableShares(operator)

		dir := rescue.Dir(args[0])
		all, err := dir.Jobs(federation)
		if err != nil {
			return err
		}
		jobs, err := dir.Unsigned(all, operator)
		if err != nil {
			return err
		}
		if len(jobs) == 0 {
			return r.showSigned(nil, "You've already signed these plans.")
		}

		jobs, blocked := r.signable(jobs, operator)
		if len(jobs) == 0 {
			return blocked
		}

		printRecoveryFile(r.Err, federation.File)
		printPlans(r.Err, describePlans(jobs))
		warnAboutMiners(r.Err, jobs)

		// The planner isn't trusted, so each signer checks the message, destination and fees (spec rescue-3, rescue-7).
		if err := message.check(federation, jobs); err != nil {
			return err
		}
		if err := checkDestination(federation, jobs, to); err != nil {
			return err
		}
		if err := checkRescueFees(jobs, highFee); err != nil {
			return err
		}

		question := fmt.Sprintf("Sign as %s? This can't be undone.", operator.Name)
		if err := r.AskToConfirm(question); err != nil {
			return err
		}

		fmt.Fprintln(r.Err, "\nKeep this command running while you exchange files with the other signers.")
		err = dir.Sign(ctx, jobs, operator, r.printWaiting)
		if errors.Is(err, context.Canceled) {
			return cli.Hinted(errors.New("interrupted; the secret nonces were erased"), "nothing is lost; %s",
				planAgain)
		}
		if err != nil {
			return err
		}
		r.MarkChanged()
		if blocked != nil {
			fmt.Fprintln(r.Err, "Signed the plans shown above, but not the rest. Pass the directory on as usual.")
			return blocked
		}
		return r.showSigned(jobs, "Signed. Pass the directory to whoever will run 'frostfed rescue finish'.")
	})
}

func (r *rescuer) warnAboutUnreadableShares(operator *rescue.Operator) {
	if operator.Unreadable != nil {
		r.Warn(operator.Unreadable.Error() + "; you can still sign with the other keys")
	}
}

// signable returns the jobs that the operator can sign, and an error that explains the others. One bad refund address
// doesn't hold up the other refunds.
func (r *rescuer) signable(all []*rescue.Job, operator *rescue.Operator) (jobs []*rescue.Job, blocked error) {
	var problems []error
	for _, j := range all {
		if err := cmp.Or(operator.CheckShares(j), j.CheckRefundAddress(r.own)); err != nil {
			problems = append(problems, err)
			continue
		}
		jobs = append(jobs, j)
	}
	return jobs, hint.Join(problems...)
}

// checkDestination rejects jobs that pay anything other than address. Refunds are exempt because signable has checked
// their addresses. If address is empty, nothing is checked.
func checkDestination(federation *rescue.Federation, jobs []*rescue.Job, address string) error {
	if address == "" {
		return nil
	}
	script, err := bitcoin.ParseAddress(federation.File.Network, address)
	if err != nil {
		return err
	}

	for _, j := range jobs {
		for i, out := range j.Plan.Outputs {
			if j.Owner == "" && !bytes.Equal(out.Script, script) {
				return cli.Hinted(fmt.Errorf("%s pays %s, which is not the --to address", j.Name, j.Addresses[i]),
					"do not sign; someone may have replaced the plan, so call the planner")
			}
		}
	}
	return nil
}

func (r *rescuer) showSigned(jobs []*rescue.Job, text string) error {
	names := xslices.Map(jobs, func(j *rescue.Job) string { return j.Name })
	return r.Show(map[string][]string{"signed": names}, func(w io.Writer) { fmt.Fprintln(w, text) })
}

func rescueFinishCmd(a *cli.App) *cobra.Command {
	r := &rescuer{App: a}
	cmd := &cobra.Command{
		Use:   "finish DIR",
		Short: "Combine the signers' files into transactions",
		Long: `Verify the signers' files in DIR and write each plan's signed transaction to a file such as
plan-1.tx. Message signatures go in a file such as plan-1.sig. This doesn't need any secrets
or broadcast anything.

If a signer's file is missing or invalid, the command reports that signer and still finishes
the other plans. Exit code 3 means the only problem is missing or incomplete files.

JSON: an object with transactions (each with plan, txid and file) and signatures (a list of file
paths).`,
		Example: `  frostfed rescue finish rescue-1 --recovery recovery.json
  bitcoin-cli -stdin sendrawtransaction < rescue-1/plan-1.tx`,
	}
	return r.command(cmd, func(_ context.Context, args []string) error {
		federation, err := r.readFederation()
		if err != nil {
			return err
		}
		dir := rescue.Dir(args[0])
		jobs, err := dir.Jobs(federation)
		if err != nil {
			return err
		}

		type transaction struct {
			Plan string `json:"plan"`
			TxID string `json:"txid"`
			File string `json:"file"`
		}
		var done []transaction
		var signatures []string
		var problems []error
		for _, j := range jobs {
			tx, path, err := dir.Finish(j)
			switch {
			case err != nil:
				problems = append(problems, hint.Split(err)...)
			case j.Plan.IsMessage():
				signatures = append(signatures, path)
			default:
				done = append(done, transaction{Plan: j.Name, TxID: tx.TxID(), File: path})
			}
		}

		result := cli.JSONParts{"transactions": done, "signatures": signatures}
		err = r.ShowReport(result, func(w io.Writer) {
			for _, path := range signatures {
				fmt.Fprintf(w, "Wrote the message signature to %s.\n", cli.Clean(path))
			}
			for _, tx := range done {
				fmt.Fprintf(w, "%s is signed and has txid %s. Broadcast it with:\n", tx.Plan, tx.TxID)
				fmt.Fprintf(w, "  bitcoin-cli -stdin sendrawtransaction < %s\n", cli.Clean(cli.QuotePath(tx.File)))
			}
		})
		return hint.Join(append(problems, err)...)
	})
}
