package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols"
)

func (a *app) tokenCmd() *cobra.Command {
	return group("token", "Give programs a part of this member's rights", a.tokenNewCmd(), a.tokenListCmd(), a.tokenRevokeCmd())
}

func (a *app) tokenNewCmd() *cobra.Command {
	rights, expires := &v1.Rights{}, ""
	cmd := &cobra.Command{
		Use:   "new NAME",
		Short: "Make a token for a program that calls this member over TCP",
		Long: `Make a token for a program that calls this member over TCP (listen under [api] in
config.toml). It is shown this once; the member keeps only its hash. The program sends it as
the header 'Authorization: Bearer TOKEN'; this one takes it with --api and --token-file.

Rights can be combined, and each includes --read. No token can stop the member, leave the
federation, vote, make keys or tokens, sign transactions, or override this member's policy:
that takes the socket in the data folder.

JSON: NewTokenResponse of the API.`,
		Example: `  (umask 077; frostfed token new dashboard --read > dashboard.token)
  frostfed token new payouts --pay --expires 90d
  frostfed token new releases --sign releases`,
		RunE: func(cmd *cobra.Command, args []string) error {
			valid, err := parseExpires(expires)
			if err != nil {
				return err
			}
			if !rights.Read && !rights.Pay && len(rights.Sign) == 0 {
				return usage(fmt.Errorf("a token needs a right"), "give --read, --pay or --sign KEY")
			}
			res, err := call(cmd.Context(), a, client.NewToken, &v1.NewTokenRequest{Name: args[0], Rights: rights, ValidSeconds: int64(valid / time.Second)})
			if err != nil {
				return err
			}
			fmt.Fprintf(a.err, "valid until %s; it is not shown again\n", day(res.Expires))
			return a.show(res, func(w io.Writer) { fmt.Fprintln(w, res.Token) })
		},
	}
	f := cmd.Flags()
	f.BoolVar(&rights.Read, "read", false, "read everything: balances, payouts, members, events")
	f.BoolVar(&rights.Pay, "pay", false, "add and remove payout lists within this member's policy, and make addresses")
	f.StringArrayVar(&rights.Sign, "sign", nil, "sign messages with this `KEY` (repeatable)")
	f.StringVar(&expires, "expires", "365d", "how long it is valid, in days or hours, e.g. 30d or 12h")
	return cmd
}

// parseExpires reads a time in days, or as Go writes it.
func parseExpires(text string) (time.Duration, error) {
	valid, err := time.ParseDuration(text)
	if days, isDays := strings.CutSuffix(text, "d"); isDays {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 12) // no overflow
		valid = time.Duration(n) * 24 * time.Hour
	}
	if err != nil || valid < time.Second {
		return 0, usage(fmt.Errorf("--expires %q is not a time from now", text), "use e.g. --expires 30d")
	}
	return valid, nil
}

func day(unix int64) string { return time.Unix(unix, 0).Format(time.RFC3339) }

func (a *app) tokenListCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List tokens and sessions of the page",
		Long: `List tokens with their rights and when they expire. The tokens themselves are not kept.
Sessions of 'frostfed open' are listed too; their names begin with "session:". Expired and
revoked entries stay in the list for a while.

JSON: ListTokensResponse of the API.`,
		Example: "  frostfed token list",
		RunE: asking(a, client.ListTokens, &v1.ListTokensRequest{}, func(w io.Writer, res *v1.ListTokensResponse) {
			table(w, "NAME STATE RIGHTS CREATED EXPIRES", protocols.Map(res.Tokens, func(t *v1.Token) []string {
				return []string{t.Name, t.State, rightsText(t.Rights), day(t.Created), day(t.Expires)}
			}))
		}),
	}
}

func rightsText(r *v1.Rights) string {
	words := []string{"read"}
	if r.Pay {
		words = append(words, "pay")
	}
	if r.Admin {
		words = append(words, "admin")
	}
	for _, key := range r.Sign {
		words = append(words, "sign:"+short(key))
	}
	return strings.Join(words, ",")
}

func (a *app) tokenRevokeCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "revoke NAME",
		Short: "End a token or session at once",
		Long: `End a token or session at once, and the calls that it is used for. Its earlier calls
stay in force; the member's log lists them under its name.

JSON: an empty object.`,
		Example: "  frostfed token revoke dashboard\n  frostfed token revoke session:k3v7qd2m",
		RunE: func(cmd *cobra.Command, args []string) error {
			return ask(cmd, a, client.RevokeToken, &v1.RevokeTokenRequest{Name: args[0]}, func(w io.Writer, res *v1.RevokeTokenResponse) { fmt.Fprintf(w, "%s is revoked\n", clean(args[0])) })
		},
	}
}
