package members

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/verify"
)

// bondsView holds everything 'frostfed bond status' displays.
type bondsView struct {
	self        string   // this node's resource name
	depositHold *pb.Wait // why this node shouldn't pay its deposit, or nil
	status      *pb.BondStatus
	bonds       *pb.ListBondsResponse
	bondTxs     *pb.ListBondTransactionsResponse
}

func bondStatusCmd(a *cli.App) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show bonds, your deposit address and pending refunds",
		Long: `Show the bond terms, the fee reserve, each node's bond, and the latest bond transactions
(the transactions that lock, renew or refund bonds).

A node funds its bond by paying a deposit. If this node owes one, its deposit address is shown
first. The address is available once the founders have generated their first key, or once this
node has been admitted. Refunds, along with underpaid, duplicate or late deposits, are returned
to the refund address on the owner's member card (see 'frostfed admin card'). They're listed
here until they confirm.

--export writes the charter (the federation's initial configuration) and a proof of each bond
transaction to a directory, for use with 'frostfed verify federation'. It also writes
exit.claims, which lets 'frostfed bond exit' find the bond of a member that was offline. None
of these files are secret. Rerun the command to update the directory.

JSON: an object with status, bonds and bondTransactions (the API's BondStatus, Bond and
BondTransaction), and depositHold (the Wait that explains why this node shouldn't pay its bond
deposit, or null). With --export, the fields are dir, federationId and proofs.`,
		Example: `  frostfed bond status
  frostfed bond status --export ./bonds`,
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, _ []string) error {
			v, err := viewBonds(ctx, c)
			if err != nil {
				return err
			}
			if dir != "" {
				return exportBonds(ctx, a, c, v, dir)
			}
			a.Warn(v.status.AddressWarning)
			result := cli.JSONParts{
				"status":           v.status,
				"bonds":            v.bonds.Bonds,
				"bondTransactions": v.bondTxs.BondTransactions,
				"depositHold":      v.depositHold,
			}
			return a.Show(result, v.print)
		}),
	}
	cmd.Flags().StringVar(&dir, "export", "", "write the public files to `DIR`")
	return cmd
}

func viewBonds(ctx context.Context, c cli.MemberClient) (bondsView, error) {
	var v bondsView
	member, err := c.GetStatus(ctx, &pb.GetStatusRequest{})
	if err != nil {
		return v, err
	}
	v.self = member.Self.GetName()
	v.depositHold = xslices.Find(member.Waits, func(w *pb.Wait) bool {
		return w.Reason == pb.Wait_REASON_REFUND_ADDRESS || w.Reason == pb.Wait_REASON_SPARE_RESTORED ||
			w.Reason == pb.Wait_REASON_UNRECOGNIZED_SPEND
	})

	v.status, err = c.GetBondStatus(ctx, &pb.GetBondStatusRequest{})
	if member.Role == pb.Role_ROLE_OUTSIDER && !cli.HasReason(err, pb.ErrorInfo_REASON_NOT_IN_CHARTER) {
		return v, cli.NotReady(errors.New("this node hasn't seen its admission yet, so it has no deposit address"),
			"don't pay yet; the members must first run 'frostfed member admit CARD'")
	}
	if err != nil {
		return v, err
	}

	if v.bonds, err = cli.AllPages(ctx, c.ListBonds, &pb.ListBondsRequest{}); err != nil {
		return v, err
	}
	v.bondTxs, err = cli.AllPages(ctx, c.ListBondTransactions, &pb.ListBondTransactionsRequest{})
	return v, err
}

// shownBondTxs is the maximum number of bond transactions printed without --json.
const shownBondTxs = 10

// printDeposit prints payment instructions and reports whether this node owes a deposit.
func (v bondsView) printDeposit(w io.Writer) bool {
	own := xslices.Find(v.bonds.Bonds, func(b *pb.Bond) bool {
		return b.Member.GetName() == v.self && b.Stage == pb.Bond_STAGE_MISSING
	})
	switch {
	case own == nil:
		return false
	case v.depositHold.GetReason() == pb.Wait_REASON_SPARE_RESTORED:
		fmt.Fprint(w, "Don't pay a deposit: a restored spare will never be promoted. See 'frostfed status'.\n\n")
		return true
	case v.depositHold != nil:
		fmt.Fprintf(w, "Don't pay until %s.\n\n", cli.Clean(v.depositHold.EndingEvent))
		return true
	case v.status.AddressWarning != "":
		fmt.Fprintf(w, "Don't pay a deposit: %s.\n\n", cli.Clean(v.status.AddressWarning))
		return true
	case own.DepositAddress == "":
		fmt.Fprint(w, "Your deposit address will appear here once setup is complete and this node is up to date.\n\n")
		return true
	}

	cli.Fields(w, [][2]string{
		{"pay to", own.DepositAddress},
		{"amount", cli.Amount(v.status.BondSat+v.status.EntryFeeSat) + " in a single output; any excess is locked too"},
		{"URI", own.DepositUri},
		{"refund to", own.RefundAddress},
	})
	fmt.Fprint(w, "\nnext: pay the full amount once. It will appear below after its first confirmation.\n\n")
	return true
}

func (v bondsView) print(w io.Writer) {
	s := v.status
	donations := s.ReserveAddress
	owesDeposit := v.printDeposit(w)
	if owesDeposit {
		// Hide the donation address, because a deposit sent there by mistake wouldn't be refunded.
		donations = ""
	}
	reserve := cli.Amount(s.ReserveSat + s.DonationsSat)
	if s.ReserveLow {
		reserve += ", which is LOW: a renewal costs " + cli.Amount(s.RenewalFeeSat)
	}

	cli.Fields(w, [][2]string{
		{"federation", ClosingText(s)},
		{"bond", fmt.Sprintf("%s, plus an entry fee of %s", cli.Amount(s.BondSat), cli.Amount(s.EntryFeeSat))},
		{"exit delay", fmt.Sprintf("%d blocks for a bond, %d for a deposit", s.ExitDelayBlocks, s.DepositDelayBlocks)},
		{"penalties", fmt.Sprintf("%s for downtime, %s for a fault, %s for equivocation",
			cli.Amount(s.DowntimePenaltySat), cli.Amount(s.FaultPenaltySat), cli.Amount(s.EquivocationPenaltySat))},
		{"next renewal", cli.UnlessZero(s.RenewalHeight, func(h int32) string { return "at block " + cli.Count(h) })},
		{"fee reserve", reserve},
		{"donate to", donations},
	})

	var rows [][]string
	for _, b := range v.bonds.Bonds {
		rows = append(rows, []string{
			b.Member.GetDisplayName(), cli.EnumText(b.Stage, "STAGE_"), cli.UnlessZero(b.ValueSat, cli.BTC),
			cli.UnlessZero(b.PenaltySat, cli.BTC), cli.UnlessZero(b.ExitHeight, cli.Count[int32]), b.Outpoint,
		})
	}
	cli.TableBelow(w, "MEMBER STAGE BTC PENALTY EXIT-FROM OUTPOINT", rows)

	for _, r := range s.Returns {
		fmt.Fprintln(w)
		cli.Fields(w, [][2]string{
			{"returning", fmt.Sprintf("%s (%s: %s)", cli.Amount(r.ValueSat), r.Owner, r.Reason)},
			{"from", r.Outpoint},
			{"to", r.Address},
			{"waits until", r.Until},
		})
	}

	rows = nil
	all := v.bondTxs.BondTransactions
	for _, t := range all[max(0, len(all)-shownBondTxs):] {
		rows = append(rows, []string{
			cli.IDOf(t.Name), cli.Count(t.Height), cli.Count(t.Committee), cli.Count(len(t.Bonds)), t.Txid,
		})
	}
	cli.TableBelow(w, "BOND-TX BLOCK COMMITTEE BONDS TXID", rows)
}

// claimsFile is the name of the exported file that 'frostfed bond exit --claims' reads.
const claimsFile = "exit.claims"

// exportBonds writes the charter, a proof of each bond transaction, and every bond's exit claims to dir.
func exportBonds(ctx context.Context, a *cli.App, c cli.MemberClient, v bondsView, dir string) error {
	// The API only exposes the charter as part of an invitation.
	text, err := c.GetInvitation(ctx, &pb.GetInvitationRequest{})
	if err != nil {
		return err
	}
	invitation, err := membership.ParseInvitation(text.Text)
	if err != nil {
		return err
	}

	files := &verify.Files{Charter: invitation.Charter}
	for _, listed := range v.bondTxs.BondTransactions {
		t, err := c.GetBondTransaction(ctx, &pb.GetBondTransactionRequest{Name: listed.Name})
		if err != nil {
			return err
		}
		proof, err := bond.DecodeProof(t.Proof)
		if err != nil {
			return err
		}
		files.Proofs = append(files.Proofs, proof)
	}

	var claims []bond.UTXO
	for _, b := range v.bonds.Bonds {
		exit, err := c.GetExitData(ctx, &pb.GetExitDataRequest{BondKey: b.BondKey})
		if err != nil {
			return err
		}
		owned, err := bond.DecodeUTXOs(exit.Data)
		if err != nil {
			return err
		}
		claims = append(claims, owned...)
	}

	if err := files.Write(dir); err != nil {
		return cli.Hinted(err, "choose a different directory")
	}
	if err := durable.Replace(filepath.Join(dir, claimsFile), bond.EncodeUTXOs(claims), 0o644); err != nil {
		return err
	}

	id := files.Charter.ID().String()
	result := cli.JSONParts{"dir": dir, "federationId": id, "proofs": len(files.Proofs)}
	return a.Show(result, func(w io.Writer) {
		fmt.Fprintf(w, "exported the charter and all bond transaction proofs to %s\n", cli.Clean(dir))
		fmt.Fprintf(w, "next: anyone can run 'frostfed verify federation %s --federation %s'\n",
			cli.Clean(cli.QuotePath(dir)), id)
	})
}
