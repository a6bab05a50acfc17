package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/protocols"
)

func (a *app) statusCmd() *cobra.Command {
	var check bool
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the running member, and whether it can sign now",
		Long: `Show the running member, and whether it can sign now. With --check the exit code is
3 if it cannot; the reasons are shown either way.

JSON: GetStatusResponse of the API.`,
		Example: `  frostfed status
  frostfed status --wait 30s                 # after starting the daemon
  frostfed status --check --wait 5m && frostfed pay payouts.csv`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := a.status(cmd.Context(), wait, check)
			if err != nil {
				return err
			}
			if err := a.show(status, func(w io.Writer) { printStatus(w, status) }); err != nil {
				return err
			}
			if check && !status.Ready {
				first := status.Unready[0]
				return notReady(fmt.Errorf("the member cannot sign now: %s", first.Reason), "%s", first.Action)
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with code 3 unless the member can sign now")
	cmd.Flags().DurationVar(&wait, "wait", 0, "how long to wait for the daemon to answer, and with --check to be able to sign")
	return cmd
}

// statusPeriod is how often a waiting status asks again.
const statusPeriod = 100 * time.Millisecond

// status asks until the daemon answers, and with ready until it can sign, or
// until the time is over.
func (a *app) status(ctx context.Context, wait time.Duration, ready bool) (*v1.GetStatusResponse, error) {
	over := time.Now().Add(wait)
	for {
		status, err := call(ctx, a, client.GetStatus, &v1.GetStatusRequest{})
		var answer *connect.Error
		if errors.As(err, &answer) && api.ExitCode(err) != api.ExitNotReady || err == nil && (status.Ready || !ready) || !time.Now().Before(over) {
			return status, err
		}
		if !repeat.Pause(ctx, statusPeriod) {
			return nil, ctx.Err()
		}
	}
}

func printStatus(w io.Writer, s *v1.GetStatusResponse) {
	tip, chain := "none yet", "ready"
	if s.Tip != nil {
		tip = fmt.Sprintf("%d %s", s.Tip.Height, s.Tip.Hash)
		if s.Tip.Time != nil {
			tip += ", made " + when(s.Tip.Time)
		}
	}
	if !s.ChainReady {
		chain = "not ready: " + cmp.Or(s.ChainReason, "not asked yet")
	}
	self := memberName(s.Self)
	if s.Self.Index != nil { // it is in the charter
		self += fmt.Sprintf(" (%d)", s.Self.GetIndex())
	}
	fields(w, [][2]string{
		{"member", self + " on " + s.Network},
		{"peer", s.Self.GetPeerId()},
		{"federation", s.FederationName + " " + s.FederationId},
		{"members", fmt.Sprintf("%d of %d connected, %d sign", s.Connected, s.N, s.T)},
		{"chain", chain},
		{"tip", tip},
		{"log", logText(s.Log)},
		{"keys", count(s.ActiveKeys)},
		{"open requests", count(s.OpenRequests)},
		{"reachable", reachText(s)},
		{"listen", strings.Join(s.ListenAddrs, " ")},
		{"version", s.Version},
		{"running for", (time.Duration(s.UptimeSeconds) * time.Second).String()},
		{"can sign", yesNo(s.Ready)},
	})
	for _, u := range s.Unready {
		fmt.Fprintf(w, "  %s: %s\n    %s\n", clean(u.Check), clean(u.Reason), clean(u.Action))
	}
}

// logText is the position in the members' log of payments. Members with the same position have
// the same state.
func logText(l *v1.Log) string {
	if l == nil {
		return ""
	}
	text := fmt.Sprintf("%d entries, state %s", l.Position, short(l.State))
	if l.Silent != "" {
		text += "; does not vote: " + l.Silent
	}
	return text
}

func (a *app) vouchCmd() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "vouch --yes",
		Short: "Let this member vote again after a restore, or after a copy of it was found",
		Long: `Confirm that no other process runs with this member's identity, and that votes which its
database lost do not matter. The member then votes on the log of payments again. 'frostfed
doctor' says when this is needed: when other members received votes that this process did
not cast, or cannot decide without a restored member. Find and stop any other process first:
two that vote without knowing of each other count as a lie, and with bonds they can cost
the bond.

JSON: an empty object.`,
		Example: "  frostfed vouch --yes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes {
				return usage(errors.New("confirm that no other process runs with this member's identity"), "frostfed vouch --yes")
			}
			return do(cmd, a, client.Vouch, &v1.VouchRequest{}, "this member votes again")
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm")
	return cmd
}

// reachText says how others reach this member.
func reachText(s *v1.GetStatusResponse) string {
	switch {
	case s.Public && s.Reachability == "public":
		return "directly, by the configuration"
	case s.Public:
		return "directly, at " + strings.Join(s.ReachableAddrs, " ")
	case len(s.Relays) > 0:
		return "through relays: " + strings.Join(protocols.Map(s.Relays, relayName), ", ")
	}
	const unknown = "no confirmed public address and no relay reservation"
	if s.N > 1 && s.Connected == s.N {
		return "all members are connected; for others there is " + unknown
	}
	if s.Connected > 1 {
		return fmt.Sprintf("%d of %d members are connected; for others there is %s", s.Connected, s.N, unknown)
	}
	return "not reachable: " + unknown
}

func (a *app) stopCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "stop",
		Short:   "Stop the daemon gracefully",
		Long:    "Stop the daemon gracefully, as a SIGTERM does.\n\nJSON: an empty object.",
		Example: "  frostfed stop",
		RunE:    doing(a, client.Stop, &v1.StopRequest{}, "the daemon is stopping"),
	}
}
