package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
)

const (
	stopTimeout      = time.Minute
	stopPollInterval = 50 * time.Millisecond
)

func stopCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "stop",
		Short: "Stop the daemon",
		Long: `Stop the daemon, and wait until it no longer responds. The member stays in the federation,
and catches up at its next start. The federation keeps working as long as at least t
members (the signing threshold) are running.

JSON: an empty object.`,
		Example: "  frostfed admin stop",
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := callAdmin(cmd.Context(), a, adminClient.Stop, new(pb.StopRequest))
			if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) {
				return notReady(errors.New("no daemon runs on this data folder"),
					"it has stopped already or is still starting; if you meant another member, check --dir")
			} else if err != nil {
				return err
			}
			if err := awaitStop(cmd.Context(), a); err != nil {
				return err
			}
			return a.show(res, func(w io.Writer) { fmt.Fprintln(w, "stopped") })
		},
	}
}

// awaitStop returns when nothing listens at the member's address.
func awaitStop(ctx context.Context, a *app) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	for repeat.Pause(ctx, stopPollInterval) {
		_, err := callAdmin(ctx, a, adminClient.ListTokens, new(pb.ListTokensRequest))
		if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		}
	}
	return &failure{exitUnknown, errors.New("the daemon was asked to stop, and still answers"), "read the daemon's log"}
}

func reloadCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "reload",
		Short: "Make the daemon reload config.toml",
		Long: `Make the daemon reload config.toml. The command lists the changed settings that are now in
effect, and the changed settings that need a restart. If the file contains an error, the
daemon keeps all its old settings.

JSON: ReloadResponse of the API.`,
		Example: "  frostfed admin reload",
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := callAdmin(cmd.Context(), a, adminClient.Reload, new(pb.ReloadRequest))
			if err != nil {
				return err
			}
			return a.show(res, func(w io.Writer) {
				if len(res.Applied)+len(res.NeedsRestart) == 0 {
					fmt.Fprintln(w, "no setting has changed")
				}
				fields(w, [][2]string{
					{"applied", strings.Join(res.Applied, ", ")},
					{"needs a restart", strings.Join(res.NeedsRestart, ", ")},
				})
			})
		},
	}
}
