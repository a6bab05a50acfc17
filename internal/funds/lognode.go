package funds

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// A loggedNode wraps a Bitcoin node and logs whenever it switches between usable, syncing and failing.
type loggedNode struct {
	chainstate.Node
	memberCtx context.Context // once this is done, failures aren't the node's fault
	log       *slog.Logger

	mu   sync.Mutex
	last string // most recently logged message
}

// Status implements [chainstate.Node].
func (n *loggedNode) Status() (chainstate.NodeStatus, error) {
	status, err := n.Node.Status()
	notReady, hasKind := errors.AsType[*chain.NotReadyError](err)
	switch {
	case n.memberCtx.Err() != nil:
		// We're shutting down, so the result says nothing about the node.
	case hasKind && notReady.Kind != chain.Unreachable:
		n.logIfChanged(slog.LevelWarn, "the Bitcoin node is running, but can't be used", "err", err)
	case err != nil:
		n.logIfChanged(slog.LevelWarn, "the Bitcoin node is unreachable or unusable", "err", err)
	case !status.Synced:
		n.logIfChanged(slog.LevelWarn, "the Bitcoin node is syncing or has no recent block",
			"height", status.Height, "progress", status.Progress)
	default:
		n.logIfChanged(slog.LevelInfo, "the Bitcoin node is ready", "height", status.Height)
	}
	return status, err
}

func (n *loggedNode) logIfChanged(level slog.Level, message string, args ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if message != n.last {
		n.last = message
		n.log.Log(n.memberCtx, level, message, args...)
	}
}
