package members

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/evidence"
)

func memberEvidenceCmd(a *cli.App) *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use:   "evidence [ID]",
		Short: "List or export evidence of misbehavior",
		Long: `List the evidence of misbehavior stored on this node. Pass an ID or ID prefix to export that
evidence as a file. The file isn't secret, and anyone can check it with
'frostfed verify evidence'.

JSON: an object with an evidence list. Each item is the API's Evidence with a caveat field
added. If you pass an ID, the output is just that item.`,
		Example: `  frostfed member evidence
  frostfed member evidence 4f1c2ab8 --out bob.pem`,
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, args []string) error {
			if len(args) == 0 && out != "" {
				return cli.Usage(errors.New("--out requires an evidence ID"),
					"run 'frostfed member evidence' to list the IDs")
			}

			all, err := cli.AllPages(ctx, c.ListEvidence, &pb.ListEvidenceRequest{})
			if err != nil {
				return err
			}
			if len(args) == 0 {
				result := cli.JSONParts{"evidence": xslices.Map(all.Evidence, evidenceJSON)}
				return a.Show(result, func(w io.Writer) { printEvidence(w, all.Evidence) })
			}
			return exportEvidence(ctx, a, c, all.Evidence, cli.Evidence.ID(args[0]), out)
		}),
	}
	cli.AddOutFlag(cmd, &out)
	return cmd
}

func evidenceJSON(e *pb.Evidence) any {
	return cli.JSONWith(e, cli.JSONParts{"caveat": evidence.Caveat(e.Offense)})
}

func printEvidence(w io.Writer, all []*pb.Evidence) {
	if len(all) == 0 {
		fmt.Fprintln(w, "this node has no evidence of misbehavior")
		return
	}

	var rows [][]string
	for _, e := range all {
		summary := e.Summary
		if e.VerificationError != "" {
			summary = "invalid evidence: " + e.VerificationError
		}
		if caveat := evidence.Caveat(e.Offense); caveat != "" {
			summary += "; " + caveat
		}
		id := cli.Short(cli.IDOf(e.Name))
		rows = append(rows, []string{id, e.Culprit.GetDisplayName(), e.Offense, cli.When(e.CreateTime), summary})
	}
	cli.Table(w, "ID MEMBER OFFENSE SAVED SUMMARY", rows)
}

// exportEvidence writes the evidence with the given ID prefix to the file out, or prints it if out is empty. The prefix
// must match exactly one ID.
func exportEvidence(ctx context.Context, a *cli.App, c cli.MemberClient, all []*pb.Evidence, id, out string) error {
	var names []string
	for _, e := range all {
		if strings.HasPrefix(cli.IDOf(e.Name), id) {
			names = append(names, e.Name)
		}
	}
	if len(names) != 1 {
		reason := cli.ReasonNotFound
		if len(names) > 1 {
			reason = cli.ReasonInvalidArgument
		}
		return cli.FailAs(reason, fmt.Errorf("%d evidence IDs start with %q", len(names), id),
			"run 'frostfed member evidence' to list the IDs")
	}

	e, err := c.GetEvidence(ctx, &pb.GetEvidenceRequest{Name: names[0]})
	if err != nil {
		return err
	}
	if e.VerificationError != "" {
		return cli.FailAs(cli.ReasonCheckFailed, fmt.Errorf("invalid evidence: %s", e.VerificationError),
			"ask another member for a copy")
	}

	if out == "" {
		return a.Show(evidenceJSON(e), func(w io.Writer) { fmt.Fprintf(w, "%s", e.Pem) })
	}
	if err := cli.WriteNew(out, e.Pem); err != nil {
		return err
	}
	return a.Show(evidenceJSON(e), func(w io.Writer) {
		fmt.Fprintf(w, "wrote the evidence against %s to %s\n", cli.Clean(e.Culprit.GetDisplayName()), cli.Clean(out))
		fmt.Fprintf(w, "next: anyone can run 'frostfed verify evidence %s --charter charter.toml --peer %s'\n",
			cli.Clean(cli.QuotePath(out)), cli.Clean(cli.IDOf(e.Culprit.GetName())))
	})
}
