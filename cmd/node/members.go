package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// epochCmd shows the current epoch.
func (a *app) epochCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "epoch",
		Short: "Show the epoch: members, bonds, and how far the next one is",
		Long: `Show the current epoch, as this member sees it: who the members are, what each has locked,
and how far the next transition is. During the founding it shows what each founder has done,
and the deposit that this one has to pay. An applicant sees the answers of the members.

JSON: GetMembershipResponse of the API.`,
		Example: "  frostfed epoch\n  frostfed epoch --json | jq -r .founding.depositAddress",
		RunE:    asking(a, client.GetMembership, &v1.GetMembershipRequest{}, printMembership),
	}
}

func printMembership(w io.Writer, m *v1.GetMembershipResponse) {
	rows := [][2]string{{"role", m.Role}}
	switch {
	case m.Role == "applicant": // it sees of the epoch what the proofs say
		rows = append(rows, [2]string{"epoch", fmt.Sprintf("%d; %d of %d sign", m.Epoch, m.T, m.N)}, [2]string{"transition", m.Txid})
	case m.N > 0:
		acts, spare := "acts", ""
		if !m.Acting {
			acts = "does not act"
		}
		if m.T == m.N {
			spare = ", so nobody may be missing"
		}
		transition, next := m.Txid, m.Stage
		if next == membership.Mined.String() {
			transition, next = fmt.Sprintf("%s, %d confirmations", m.Txid, m.Confirmations), membership.Waiting.String()
		}
		rows = append(rows, [2]string{"epoch", fmt.Sprintf("%d, %s, since block %d; %d of %d sign%s", m.Epoch, acts, m.Since, m.T, m.N, spare)},
			[2]string{"transition", transition}, [2]string{"key", m.KeyLabel}, [2]string{"pot", amount(m.Pot)},
			[2]string{"next epoch", next})
		if m.ExitHeight > 0 && m.Role == "member" {
			rows = append(rows, [2]string{"exits", fmt.Sprintf("alone from block %d, unless a new epoch begins", m.ExitHeight)})
		}
	}
	if d := m.Departure; d != nil {
		rows = append(rows, [2]string{"departure", departure(d)})
	}
	rows = append(rows, [2]string{"waits for", m.Waits})
	fields(w, rows)
	tableBelow(w, "MEMBER LOCKED BOND SELF", protocols.Map(m.Members, func(o *v1.EpochMember) []string {
		self := ""
		if o.Self {
			self = "self"
		}
		locked := amount(o.Bond)
		if o.Taken != 0 {
			locked = fmt.Sprintf("withdrawn in block %d", o.Taken)
		}
		return []string{memberName(o.Member), locked, o.Outpoint, self}
	}))
	if f := m.Founding; f != nil {
		printFounding(w, f)
	}
	tableBelow(w, "MEMBER APPLICATION APPROVALS REASON", protocols.Map(m.Answers, func(o *v1.JoinAnswer) []string {
		return []string{memberName(o.Member), o.Standing, fmt.Sprintf("%d of %d", o.Approvals, o.Needed), o.Text}
	}))
}

func departure(d *v1.Departure) string {
	how := "left"
	switch d.Reason {
	case "left":
	case "exited":
		return fmt.Sprintf("withdrew its bond without the others before epoch %d began", d.Epoch)
	default:
		how = "expelled for " + d.Reason
	}
	return fmt.Sprintf("%s when epoch %d began; block %d pays back %s, and 'frostfed exit --send' moves it to %s", how, d.Epoch, d.Height, amount(d.Refund), d.Address)
}

func printFounding(w io.Writer, f *v1.Founding) {
	if f.DepositAddress != "" {
		fmt.Fprintf(w, "\npay exactly %s to %s\n", amount(f.DepositAmount), f.DepositAddress)
		if f.WrongAmount != 0 {
			fmt.Fprintf(w, "you paid %s there, which does not count: pay the exact amount in one more payment;\n"+
				"'frostfed exit --deposit' takes the wrong one back when its delay is over\n", amount(f.WrongAmount))
		}
	}
	tableBelow(w, "FOUNDER ANNOUNCED SIGNED DEPOSIT", protocols.Map(f.Founders, func(o *v1.Founder) []string {
		deposit := ""
		switch {
		case o.Ripe:
			deposit = "counts"
		case o.Deposit != "":
			deposit = fmt.Sprintf("%d deep", o.Confirmations)
		}
		return []string{memberName(o.Member), yesNo(o.Announced), yesNo(o.Signed), deposit}
	}))
}

func (a *app) proposalsCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "proposals",
		Short: "List proposals to admit or remove members, and who approved",
		Long: `List the proposals of this epoch: to admit an applicant, to let a member leave, or to expel
one. A proposal that enough members approve becomes part of the next transition. NEXT is how
many members sign after it, of how many, if nothing else changes them.

JSON: GetMembershipResponse of the API.`,
		Example: "  frostfed proposals\n  frostfed proposals --json | jq -r '.proposals[] | select(.open) | .id'",
		RunE: asking(a, client.GetMembership, &v1.GetMembershipRequest{}, func(w io.Writer, res *v1.GetMembershipResponse) {
			if len(res.Proposals) == 0 {
				fmt.Fprintln(w, "nothing is proposed")
				return
			}
			printProposals(w, res.Proposals)
		}),
	}
}

func printProposals(w io.Writer, proposals []*v1.Proposal) {
	table(w, "ID KIND ABOUT REASON STATE APPROVALS REJECTED EXPIRES NEXT", protocols.Map(proposals, func(p *v1.Proposal) []string {
		state := "open"
		switch {
		case p.Enough:
			state = "approved"
		case !p.Open:
			state = "over"
		}
		about := memberName(p.About)
		if p.About == nil {
			about = ""
		}
		return []string{short(p.Id), p.Kind, about, p.Reason, state, fmt.Sprintf("%d of %d", len(p.Approved), p.Needed),
			memberNames(p.Rejected), count(p.Expires), fmt.Sprintf("%d of %d", p.NextT, p.NextN)}
	}))
	for _, p := range proposals {
		if p.Waits != "" {
			fmt.Fprintf(w, "\n%s goes with a later transition: %s\n", clean(memberName(p.About)), p.Waits)
		}
	}
}

func (a *app) voteCmd(use string, approve bool) *cobra.Command {
	verb := strings.ToUpper(use[:1]) + use[1:]
	return &cobra.Command{
		Use:   use + " PROPOSAL",
		Short: verb + " a proposal about the members",
		Long: verb + ` a proposal, named by the first digits of its ID. You have one vote per proposal and
cannot change it.

JSON: an empty object.`,
		Example: "  frostfed " + use + " 4f1c2ab8",
		RunE: func(cmd *cobra.Command, args []string) error {
			return do(cmd, a, client.Vote, &v1.VoteRequest{Proposal: args[0], Approve: approve}, "Vote sent. See 'frostfed proposals' for the result")
		},
	}
}

func (a *app) leaveCmd() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "leave --yes",
		Short: "Leave the federation and get the bond back",
		Long: `Ask to leave. The next transition pays back the whole bond; until then this member goes on
signing, and must keep running. Nobody needs to agree. If many leave at once, some wait for a
later transition: 'frostfed epoch' says so. When it says outsider, 'frostfed exit --send' moves
the money to the refund address fixed when this member joined.

With six members or fewer, keep the daemon running until its log says that it deleted the
shares of the past epoch. On mainnet that is two to six weeks later. Coins that come to old
addresses may need this share.

Smaller federations tolerate fewer failures: with three members all must sign, and a last
remaining member controls every coin. Admit others first, or pay the coins out.

JSON: an empty object.`,
		Example: "  frostfed leave --yes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes {
				return usage(errors.New("this cannot be taken back"), "frostfed leave --yes")
			}
			return do(cmd, a, client.Leave, &v1.LeaveRequest{}, "Request sent. See 'frostfed epoch' for the result")
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm")
	return cmd
}

func (a *app) renewCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "renew",
		Short: "Propose a new epoch with the same members before its time",
		Long: `Propose a new epoch with the same members and a new key before its time. Members vote
on it. This does not heal the theft of a member's seed and keys/hosts-N: they also open the
shares of later epochs.

JSON: an empty object.`,
		Example: "  frostfed renew",
		RunE:    doing(a, client.Renew, &v1.RenewRequest{}, "Vote sent. See 'frostfed proposals' for the result"),
	}
}

func (a *app) expelCmd() *cobra.Command {
	var id, file string
	cmd := &cobra.Command{
		Use:   "expel --evidence ID | --file FILE",
		Short: "Propose to expel a member, with proof of misconduct",
		Long: `Propose to expel a member, with proof of misconduct: one that this member holds, named by the
first digits of its ID ('frostfed evidence' lists them), or a file made with 'frostfed
evidence export'. The file is verified first. The daemons of the other members check the
proof and approve by themselves; the charter sets the penalty.

JSON: an empty object.`,
		Example: "  frostfed expel --evidence 4f1c2ab8\n  frostfed expel --file bob.evidence",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if (id == "") == (file == "") {
				return usage(errors.New("no proof given"), "'frostfed evidence' lists them; give --evidence ID, or --file FILE with one from elsewhere")
			}
			req := &v1.ExpelRequest{Evidence: id}
			if file != "" {
				var err error
				if req.File, err = a.ownEvidence(file); err != nil {
					return err
				}
			}
			return do(cmd, a, client.Expel, req, "Vote sent. See 'frostfed proposals' for the result")
		},
	}
	cmd.Flags().StringVar(&id, "evidence", "", "ID of evidence that this member holds")
	cmd.Flags().StringVar(&file, "file", "", "file with evidence, - for standard input")
	return cmd
}

// ownEvidence reads a file with proof against a member of this federation. The
// daemon knows whether the keys in it are those of members.
func (a *app) ownEvidence(name string) ([]byte, error) {
	charter, err := a.charter(nil)
	if err != nil {
		return nil, err
	}
	e, file, err := a.readEvidence(name, charter.ID())
	if err != nil {
		return nil, err
	}
	if _, err := e.Scope.Judge(e.Source, e.Proof); err != nil {
		return nil, badEvidence(name, err)
	}
	return file, nil
}
