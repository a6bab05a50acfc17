package neutrino

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/btcsuite/btclog"
	"github.com/lightninglabs/neutrino"
)

// current is the logger of the client that was opened last. neutrino has one global logger, which its goroutines read
// without locking. That logger is therefore set only once, and forwards to current.
var current atomic.Pointer[slog.Logger]

func init() { neutrino.UseLogger(logger{}) }

// useLogger directs neutrino's messages to log. Each message is lowered by one level, because the light client's
// activity is a minor detail in a member's log.
func useLogger(log *slog.Logger) { current.Store(log.With("from", "neutrino")) }

// logger is a btclog.Logger.
type logger struct{}

func (logger) enabled(level slog.Level) bool {
	log := current.Load()
	return log != nil && log.Enabled(context.Background(), level)
}

func (l logger) put(level slog.Level, text func() string) {
	if l.enabled(level) {
		current.Load().Log(context.Background(), level, text())
	}
}

func (l logger) printf(level slog.Level, format string, args []any) {
	l.put(level, func() string { return fmt.Sprintf(format, args...) })
}

func (l logger) print(level slog.Level, args []any) {
	l.put(level, func() string { return fmt.Sprint(args...) })
}

// levelTrace is lower than every log level that an operator can configure.
const levelTrace = slog.LevelDebug - 4

func (l logger) Tracef(format string, args ...any)    { l.printf(levelTrace, format, args) }
func (l logger) Debugf(format string, args ...any)    { l.printf(levelTrace, format, args) }
func (l logger) Infof(format string, args ...any)     { l.printf(slog.LevelDebug, format, args) }
func (l logger) Warnf(format string, args ...any)     { l.printf(slog.LevelInfo, format, args) }
func (l logger) Errorf(format string, args ...any)    { l.printf(slog.LevelWarn, format, args) }
func (l logger) Criticalf(format string, args ...any) { l.printf(slog.LevelWarn, format, args) }
func (l logger) Trace(args ...any)                    { l.print(levelTrace, args) }
func (l logger) Debug(args ...any)                    { l.print(levelTrace, args) }
func (l logger) Info(args ...any)                     { l.print(slog.LevelDebug, args) }
func (l logger) Warn(args ...any)                     { l.print(slog.LevelInfo, args) }
func (l logger) Error(args ...any)                    { l.print(slog.LevelWarn, args) }
func (l logger) Critical(args ...any)                 { l.print(slog.LevelWarn, args) }

// Level returns the current log level, so that neutrino can skip formatting messages that would be discarded.
func (l logger) Level() btclog.Level {
	if l.enabled(levelTrace) {
		return btclog.LevelTrace
	}
	return btclog.LevelInfo
}

// SetLevel does nothing, because the slog.Logger controls the level.
func (l logger) SetLevel(btclog.Level) {}
