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
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/verify"
)

// showDeposit prints the deposit of the node whose card is in a file, or of this node if cardFile is empty.
func showDeposit(ctx context.Context, a *cli.App, c cli.MemberClient, cardFile string) error {
	request := new(pb.GetDepositAddressRequest)
	if cardFile != "" {
		card, err := cli.ReadCardFile(a, cardFile)
		if err != nil {
			return err
		}
		request.Card = card.String()
	}
	d, err := c.GetDepositAddress(ctx, request)
	if err != nil {
		return err
	}
	return a.Show(d, func(w io.Writer) {
		cli.Fields(w, [][2]string{
			{"address", d.Address},
			{"amount", cli.Amount(d.AmountSat) + " or more, in a single output"},
			{"descriptor", d.OutputDescriptor},
		})
		fmt.Fprintln(w, "\nnext: pay it. A newcomer then sends its card and the outpoint (TXID:INDEX) "+
			"to the members. Keep the outpoint.")
	})
}

// bondsView is all that "member bonds" shows.
type bondsView struct {
	status      *pb.BondStatus
	bonds       *pb.ListBondsResponse
	transitions *pb.ListTransitionsResponse
}

func memberBondsCmd(a *cli.App) *cobra.Command {
	var folder, card string
	var deposit bool
	cmd := &cobra.Command{
		Use:   "bonds",
		Short: "Show the bonds and their history, or where to pay the deposit for a bond",
		Long: `Show the terms of the bonds, the fee reserve, each node's bond, and the newest
transitions. A transition is a transaction that locks, renews or refunds bonds.

--deposit shows the address and the amount that this node must pay, in a single output. The
federation turns the deposit into a bond, which is the member's collateral. If the deposit
never becomes a bond, you can reclaim it with 'frostfed member exit'. A founder's deposit
address exists only after the founders have generated their first key.

--export writes the charter and the proof of each transition into a folder, as input for
'frostfed verify federation'. It also writes the file exit.claims, which lets
'frostfed member exit' find the bond of a member that was offline. None of the files
contains a secret. Repeat the command to bring the folder up to date.

JSON: status, bonds and history, which are BondStatus, ListBondsResponse and
ListTransitionsResponse of the API. With --export: folder, federationId, proofs.
With --deposit: DepositAddress of the API.`,
		Example: `  frostfed member bonds
  frostfed member bonds --deposit
  frostfed member bonds --export ./bonds`,
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, _ []string) error {
			if deposit {
				return showDeposit(ctx, a, c, card)
			} else if card != "" {
				return cli.Usage(errors.New("--card needs --deposit"), "")
			}
			v, err := viewBonds(ctx, c)
			if err != nil {
				return err
			}
			if folder != "" {
				return exportBonds(ctx, a, c, v, folder)
			}
			return a.Show(cli.JSONParts{"status": v.status, "bonds": v.bonds, "history": v.transitions}, v.print)
		}),
	}
	cmd.Flags().StringVar(&folder, "export", "", "folder to which the public files are written")
	cmd.Flags().BoolVar(&deposit, "deposit", false, "show where to pay the deposit for a bond")
	cmd.Flags().StringVar(&card, "card", "", "with --deposit, the card `FILE` of another node that will pay")
	cmd.MarkFlagsMutuallyExclusive("deposit", "export")
	return cmd
}

func viewBonds(ctx context.Context, c cli.MemberClient) (v bondsView, err error) {
	if v.status, err = c.GetBondStatus(ctx, &pb.GetBondStatusRequest{}); err != nil {
		return v, err
	}
	if v.bonds, err = cli.AllPages(ctx, c.ListBonds, &pb.ListBondsRequest{}); err != nil {
		return v, err
	}
	v.transitions, err = cli.AllPages(ctx, c.ListTransitions, &pb.ListTransitionsRequest{})
	return v, err
}

// shownTransitions is the number of transitions that are printed without --json.
const shownTransitions = 10

func (v bondsView) print(w io.Writer) {
	s := v.status
	reserve := cli.Amount(s.ReserveSat + s.DonationsSat)
	if s.ReserveLow {
		reserve += ", which is LOW: a renewal costs " + cli.Amount(s.RenewalFeeSat)
	}
	cli.Fields(w, [][2]string{
		{"bond", fmt.Sprintf("%s, and an entry fee of %s", cli.Amount(s.BondSat), cli.Amount(s.EntryFeeSat))},
		{"exit delay", fmt.Sprintf("%d blocks for a bond, %d for a deposit", s.ExitDelayBlocks, s.DepositDelayBlocks)},
		{"fines", fmt.Sprintf("%s for silence, %s for a fault, %s for equivocation",
			cli.Amount(s.SilenceFineSat), cli.Amount(s.FaultFineSat), cli.Amount(s.EquivocationFineSat))},
		{"next renewal", cli.UnlessZero(s.RenewalHeight, func(h int32) string { return "at block " + cli.Count(h) })},
		{"fee reserve", reserve},
		{"donate to", s.ReserveAddress},
	})
	var rows [][]string
	for _, b := range v.bonds.Bonds {
		rows = append(rows, []string{
			b.Member.GetDisplayName(), cli.EnumText(b.Stage, "STAGE_"), cli.UnlessZero(b.ValueSat, cli.BTC),
			cli.UnlessZero(b.FineSat, cli.BTC), cli.UnlessZero(b.ExitHeight, cli.Count[int32]), b.Outpoint,
		})
	}
	cli.TableBelow(w, "MEMBER STAGE BTC FINE EXIT-FROM OUTPOINT", rows)
	rows = nil
	all := v.transitions.Transitions
	for _, t := range all[max(0, len(all)-shownTransitions):] {
		rows = append(rows, []string{
			cli.IDOf(t.Name), cli.Count(t.Height), cli.Count(t.Committee), cli.Count(len(t.Bonds)), t.Txid,
		})
	}
	cli.TableBelow(w, "TRANSITION BLOCK COMMITTEE BONDS TXID", rows)
}

// claimsFile is the name of the exported file for "member exit --claims".
const claimsFile = "exit.claims"

func exportBonds(ctx context.Context, a *cli.App, c cli.MemberClient, v bondsView, folder string) error {
	// The API exposes the charter only as a part of an invitation.
	text, err := c.GetInvitation(ctx, &pb.GetInvitationRequest{})
	if err != nil {
		return err
	}
	invitation, err := membership.ParseInvitation(text.Text)
	if err != nil {
		return err
	}
	files := &verify.Files{Charter: invitation.Charter}
	for _, listed := range v.transitions.Transitions {
		t, err := c.GetTransition(ctx, &pb.GetTransitionRequest{Name: listed.Name})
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

	if err := files.Write(folder); err != nil {
		return cli.Hinted(err, "choose another folder")
	}
	if err := durable.Replace(filepath.Join(folder, claimsFile), bond.EncodeUTXOs(claims), 0o644); err != nil {
		return err
	}
	id := files.Charter.ID().String()
	result := map[string]any{"folder": folder, "federationId": id, "proofs": len(files.Proofs)}
	return a.Show(result, func(w io.Writer) {
		fmt.Fprintf(w, "%s holds the charter and the proofs of all transitions\n", cli.Clean(folder))
		fmt.Fprintf(w, "next: anybody can run 'frostfed verify federation %s --federation %s'\n", cli.Clean(folder), id)
	})
}
