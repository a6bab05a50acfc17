package operate

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func eventsCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "events",
		Short: "Stream this node's events",
		Long: `Print this node's events as they happen, until interrupted. The first event confirms that the
stream is open. Events aren't stored; for a permanent record of payments, use
'frostfed wallet history'.

JSON: the API's Event, one per line.`,
		Example: "  frostfed admin events\n  frostfed admin events --json | jq -r .description",
		RunE: a.WithClient(func(ctx context.Context, c cli.MemberClient, _ []string) error {
			if err := a.CheckStale(ctx, c); err != nil {
				return err
			}

			events, err := c.StreamEvents(ctx, &pb.StreamEventsRequest{})
			if err != nil {
				return err
			}
			defer events.Close()

			for events.Receive() {
				e := events.Msg()
				err := a.Show(e, func(w io.Writer) {
					fmt.Fprintf(w, "%s  %-22s %s\n", cli.When(e.EventTime), cli.EnumText(e.Type, "TYPE_"),
						cli.Clean(e.Description))
				})
				if err != nil {
					return err
				}
			}

			if ctx.Err() != nil {
				return nil // interrupting is the normal way to exit this command
			}
			if err := events.Err(); err != nil {
				return err
			}
			return cli.NotReady(errors.New("the node stopped"), "start it with '%s'", a.StartCommand())
		}),
	}
}
