package doctor

import (
	"context"
	"strings"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/errno"
)

// CheckApplied asks the daemon which settings in config.toml aren't in effect, and returns warnings about them. It
// returns nothing if the daemon isn't running, or is an application that doesn't read that file.
func CheckApplied(ctx context.Context, member *client.Client) []Check {
	const name = "settings"
	preview, err := member.Reload(ctx, &pb.ReloadRequest{PreviewOnly: true})
	switch {
	case errno.IsNobodyListening(err), cli.HasReason(err, pb.ErrorInfo_REASON_UNSUPPORTED):
		return nil
	case cli.HasReason(err, pb.ErrorInfo_REASON_INVALID_CONFIG):
		return []Check{warning(name, "the daemon can't load config.toml, so changes aren't in effect: "+oneLine(err),
			client.ErrorInfo(err).GetHint())}
	case err != nil:
		return []Check{warning(name, "can't tell whether the daemon is using these settings: "+oneLine(err),
			"run 'frostfed status' to check the daemon")}
	}

	var checks []Check
	if keys := strings.Join(preview.Applied, ", "); keys != "" {
		checks = append(checks, warning(name, "not in effect until a reload: "+keys, "run 'frostfed admin reload'"))
	}
	if keys := strings.Join(preview.NeedsRestart, ", "); keys != "" {
		checks = append(checks, warning(name, "not in effect until a restart: "+keys,
			"run 'frostfed doctor --preflight', then restart the daemon"))
	}
	return checks
}

func (dc *doctorContext) checkApplied(ctx context.Context) []Check {
	if dc.status == nil || dc.config == nil { // readBasics has reported why
		return nil
	}
	return CheckApplied(ctx, dc.Member)
}
