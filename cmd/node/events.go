package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
)

func eventsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "events",
		Short: "Follow what happens, one line for each event",
		Long: `Print this member's events as they happen, until you interrupt the command. The first
event confirms that the stream is open. Events are not stored; for a permanent record of
payments, use 'frostfed wallet history'.

JSON: one Event of the API on each line.`,
		Example: "  frostfed admin events\n  frostfed admin events --json | jq -r .description",
		RunE: a.withClient(func(ctx context.Context, c memberClient, _ []string) error {
			events, err := c.StreamEvents(ctx, &pb.StreamEventsRequest{})
			if err != nil {
				return err
			}
			defer events.Close()
			for events.Receive() {
				e := events.Msg()
				err := a.show(e, func(w io.Writer) {
					fmt.Fprintf(w, "%s  %-22s %s\n", when(e.EventTime), enumText(e.Type, "TYPE_"), clean(e.Description))
				})
				if err != nil {
					return err
				}
			}
			switch {
			case ctx.Err() != nil: // an interrupt is the usual end
				return nil
			case events.Err() != nil:
				return events.Err()
			}
			return notReady(errors.New("the member has stopped"), "start it with 'frostfed run'")
		}),
	}
}
