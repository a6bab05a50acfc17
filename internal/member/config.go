package member

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Config describes a member: its settings, and what the program around it provides. frostfed.Config documents the
// latter.
type Config struct {
	Network peering.Network

	Dir          datadir.Dir
	Passphrase   []byte
	Log          *slog.Logger          // nil: no log
	Metrics      prometheus.Registerer // for the metrics of package p2p; nil: none
	Validator    Validator
	Modules      []module.Instance
	RecoveryCopy string

	// Extend is nil in a program that only signs. It returns nil if the charter lists none of the modules that
	// ExtensionModules names. lifetime ends when the member is closed.
	Extend           func(lifetime context.Context, charter *membership.Charter) (Extension, error)
	ExtensionModules []string

	// WatchLoop is true if the extension runs code of the application on the loop.
	WatchLoop bool
}
