package operate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

func tokenCmd(a *cli.App) *cobra.Command {
	return cli.Group("token", "Manage API tokens", tokenCreateCmd(a), tokenListCmd(a), tokenRevokeCmd(a))
}

func tokenCreateCmd(a *cli.App) *cobra.Command {
	var access string
	var expires time.Duration
	var keys []string
	cmd := &cobra.Command{
		Use:   "create NAME --access LEVEL",
		Short: "Create an API token",
		Long: `Create a token for an application that calls this node's API on api.listen. The token is only
shown once, and the node stores only its hash. Applications send it in the HTTP header
"Authorization: Bearer TOKEN". To use a token with frostfed commands, pass --api,
--token-file, and --api-cert with the node's api.crt.

Each access level includes the ones before it:

  read     read balances, payouts, members and events
  propose  create proposals, addresses and signing requests, and withdraw its own;
           never casts this member's vote
  approve  approve cancellations, and spends allowed by this member's limits and validator;
           reject proposals, answer signing requests, and pause the member
  admin    cast all other votes and do everything else, except create tokens and sessions

JSON: the API's CreateTokenResponse.`,
		Example: `  (umask 077; frostfed admin token create dashboard --access read > dashboard.token)
  frostfed admin token create shop --access propose --expires 90d
  frostfed admin token create shop --access propose --key bridge`,
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, args []string) error {
			level, err := parseAccessLevel(access)
			if err != nil {
				return err
			}
			if expires < time.Second {
				return cli.Usage(fmt.Errorf("--expires %v is too short", expires), "use a duration such as 30d")
			}

			req := &pb.CreateTokenRequest{
				Name:        args[0],
				Ttl:         durationpb.New(expires),
				AccessLevel: level,
				SigningKeys: xslices.Map(keys, cli.Keys.Name),
			}
			res, err := c.CreateToken(ctx, req)
			if err != nil {
				return err
			}

			fmt.Fprintf(a.Err, "This token won't be shown again. It expires at %s.\n", cli.When(res.Token.ExpireTime))
			return a.Show(res, func(w io.Writer) { fmt.Fprintln(w, res.Secret) })
		}),
	}

	flags := cmd.Flags()
	flags.StringVar(&access, "access", "", "access `LEVEL`: read, propose, approve or admin")
	flags.StringArrayVar(&keys, "key", nil, "only allow changes to signing requests for `KEY` (repeatable)")
	flags.DurationVar(&expires, "expires", 365*24*time.Hour, "how long the token is valid, such as 30d or 12h")
	flags.Lookup("expires").DefValue = "365d"
	return cmd
}

func parseAccessLevel(text string) (pb.AccessLevel, error) {
	const advice = "use --access read, propose, approve or admin"
	if text == "" {
		return pb.AccessLevel_ACCESS_LEVEL_UNSPECIFIED, cli.Usage(errors.New("--access is required"), advice)
	}

	access := pb.AccessLevel(pb.AccessLevel_value[cli.EnumName("ACCESS_LEVEL_", text)])
	if access == pb.AccessLevel_ACCESS_LEVEL_UNSPECIFIED {
		err := fmt.Errorf("--access %q is not an access level", text)
		return pb.AccessLevel_ACCESS_LEVEL_UNSPECIFIED, cli.Usage(err, advice)
	}
	return access, nil
}

func tokenListCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List API tokens and dashboard sessions",
		Long: `List API tokens and their access levels, along with the browser sessions created by
'frostfed dashboard'. Session names start with "session:". Expired and revoked entries stay
in the list until the space is needed. Restarting the daemon removes all sessions.

JSON: the API's ListTokensResponse.`,
		Example: "  frostfed admin token list",
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, _ []string) error {
			res, err := c.ListTokens(ctx, new(pb.ListTokensRequest))
			if err != nil {
				return err
			}

			row := func(t *pb.Token) []string {
				keys := xslices.Map(t.SigningKeys, cli.IDOf)
				return []string{
					t.Name, cli.EnumText(t.State, "STATE_"), cli.EnumText(t.AccessLevel, "ACCESS_LEVEL_"),
					strings.Join(keys, ","), cli.When(t.CreateTime), cli.When(t.ExpireTime),
				}
			}
			return a.Show(res, func(w io.Writer) {
				cli.Table(w, "NAME STATE ACCESS ONLY-KEYS CREATED EXPIRES", xslices.Map(res.Tokens, row))
			})
		}),
	}
}

func tokenRevokeCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "revoke NAME",
		Short:       "Revoke a token or session immediately",
		Annotations: cli.Revokes(),
		Long: `Revoke a token or session immediately, aborting its in-flight calls and streams. Its signing
request approvals become void, and this member rejects any open proposals the token approved,
except cancellations. Anything the federation has already decided still stands. The token's
calls are listed in audit/NAME.log in the data directory.

The proposals and signing requests that the token opened stay open. They can use up the quota
that other tokens need, but only admin access can use the part that's reserved for you. The
output lists them, each with the command to run next, except for cancellations that it opened
by approving them. Revoke the token again for a new list.

JSON: the API's RevokeTokenResponse.`,
		Example: "  frostfed admin token revoke dashboard\n  frostfed admin token revoke session:k3v7qd2m",
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, args []string) error {
			res, err := c.RevokeToken(ctx, &pb.RevokeTokenRequest{Name: args[0]})
			if err != nil {
				return notRevokedError(a, err)
			}
			return a.Show(res, func(w io.Writer) {
				fmt.Fprintf(w, "Revoked %s.\nIn force: it can't make any more calls, and its approvals are revoked.\n"+
					"A signature may already exist for any request that it approved.\n"+
					"See 'frostfed proposal list', 'frostfed sign list' and 'frostfed payout list' "+
					"for what was already decided.\n"+
					"With double-sign protection, a payload that's already bound to its reference "+
					"will still be signed unless you reject the request or pause.\n"+
					"Its other actions, such as rejections and reward corrections, still stand; "+
					"see audit/ in the data directory.\n"+
					"To override a rejection, run 'frostfed proposal approve --override ID'.\n",
					cli.Clean(res.GetToken().GetName()))
				printLeftOpen(w, a, res.GetLeftOpen())
			})
		}),
	}
}

// notRevokedError warns that a restart may bring the token back. Pausing isn't enough: an admin token can resume.
func notRevokedError(a *cli.App, err error) error {
	switch e := a.Explain(err); {
	case e.Reason == cli.ReasonOutcomeUnknown:
		return mayNotLast(err)
	case errno.IsNobodyListening(err) && !a.IsRemote():
		return cli.FailAs(e.Reason, errors.New("NOT revoked: "+e.Message), "before starting the node, run '%s', and "+
			"if the token has leaked, delete tokens.json from the data directory, which disables every token; %s",
			a.Next("admin pause"), e.Hint)
	}
	return err
}

// printLeftOpen lists what a revoked token left open, as one command per item.
func printLeftOpen(w io.Writer, a *cli.App, left *pb.LeftOpen) {
	var toEnd, toReject, toReview []string
	for _, p := range left.GetProposals() {
		switch id := cli.IDOf(p.Name); {
		case p.OperatorApproved, p.Cancellation: // An operator may be relying on it, so don't suggest ending it.
			toReview = append(toReview, "proposal show "+id)
		case p.OthersApproved:
			toReject = append(toReject, "proposal reject "+id)
		default:
			toEnd = append(toEnd, "proposal withdraw "+id)
		}
	}
	for _, r := range left.GetSigningRequests() {
		if r.OperatorApproved {
			toReview = append(toReview, "sign show "+cli.IDOf(r.Name))
		} else {
			toEnd = append(toEnd, "sign cancel "+cli.IDOf(r.Name))
		}
	}

	printCommands := func(heading string, commands []string) {
		if len(commands) > 0 {
			fmt.Fprintf(w, "\n%s\n", heading)
		}
		for _, command := range commands {
			fmt.Fprintln(w, " ", cli.Clean(a.NextCall(command)))
		}
	}
	printCommands("It opened these, or was the last to approve them. To end them and free this member's quota, run:",
		toEnd)
	printCommands("It left these open, and you can't withdraw them because another member approved them.\n"+
		"Reject them, and ask the other operators to do the same:", toReject)
	printCommands("It left these open, and they cancel a payment or still have this member's approval. Review them:",
		toReview)

	switch {
	case left.GetIncomplete():
		fmt.Fprintln(w, "\nCan't tell yet whether it left anything else open. "+
			"Run this command again once the member is caught up and the log is moving.")
	case len(toEnd)+len(toReject)+len(toReview) == 0:
		fmt.Fprintln(w, "\nFound no proposals or signing requests that it left open.")
	}
	fmt.Fprintf(w, "Cancellations that it approved aren't listed, and still stand; check '%s'.\n",
		cli.Clean(a.NextCall("proposal list")))
}
