package operate

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/protocols"
)

func auditCmd(a *cli.App) *cobra.Command {
	var caller string
	var limit int32
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show the audit log of API calls",
		Long: `List the API calls that could change something and needed more than read access, newest
first, including refused calls. If a call has no result, it is still running, or the
daemon died during the call, or the result could not be written to the audit log.

The member keeps 100,000 entries. When the audit log is full, the member drops the oldest
entry of the caller that has the most entries.

JSON: ListAuditEntriesResponse of the API.`,
		Example: "  frostfed admin audit\n  frostfed admin audit --caller shop --limit 1000",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 1 {
				return cli.Usage(fmt.Errorf("--limit %d lists nothing", limit), "give a number of at least 1")
			}
			all := new(pb.ListAuditEntriesResponse)
			for more := true; more; more = all.NextPageToken != "" && len(all.Entries) < int(limit) {
				req := &pb.ListAuditEntriesRequest{
					Caller: caller, PageSize: limit - int32(len(all.Entries)), PageToken: all.NextPageToken,
				}
				page, err := cli.CallAdmin(cmd.Context(), a, cli.AdminClient.ListAuditEntries, req)
				if err != nil {
					return err
				}
				all.Entries, all.NextPageToken = append(all.Entries, page.Entries...), page.NextPageToken
			}
			if all.NextPageToken != "" {
				defer fmt.Fprintln(a.Err, "There are older entries; raise --limit to see them.")
			}
			return a.Show(all, func(w io.Writer) {
				cli.Table(w, "TIME CALLER FROM CALL RESULT ABOUT", protocols.Map(all.Entries, auditRow))
			})
		},
	}
	cmd.Flags().StringVar(&caller, "caller", "", "list only the calls of the token or session with this `NAME`")
	cmd.Flags().Int32Var(&limit, "limit", 50, "the largest number of entries to list")
	return cmd
}

func auditRow(e *pb.AuditEntry) []string {
	from := e.PeerAddress
	if e.ForwardedFor != "" {
		from += " for " + e.ForwardedFor
	}
	about := strings.Join(e.Subjects, " ")
	return []string{cli.When(e.CallTime), e.Caller, cmp.Or(from, "socket"), e.Method, e.Result, about}
}
