package process

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
)

// Systemd reports to the service manager that started this process, as sd_notify(3) describes. Its methods do
// nothing if the environment names no service manager.
type Systemd struct {
	Env func(string) string // usually os.Getenv
	Log *slog.Logger
}

// Notify sends a state, such as "READY=1". A failure is logged.
func (s Systemd) Notify(state string) {
	socket := s.Env("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	if err := sendDatagram(socket, state); err != nil {
		s.Log.Warn("could not notify systemd", "state", state, "err", err)
	}
}

func sendDatagram(socket, text string) error {
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}

	err = conn.SetDeadline(time.Now().Add(time.Second))
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	_, err = conn.Write([]byte(text))
	return errors.Join(err, conn.Close())
}

// Watchdog feeds the watchdog of the service (WatchdogSec) until ctx ends. It calls probe before each message and
// sends none while probe blocks or fails, so that systemd restarts a daemon that hangs.
func (s Systemd) Watchdog(ctx context.Context, probe func(context.Context) error) {
	micros, err := strconv.ParseInt(s.Env("WATCHDOG_USEC"), 10, 64)
	if err != nil || micros <= 0 {
		return // the service has no watchdog
	}
	if pid := s.Env("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return // the watchdog is meant for another process
	}

	timeout := time.Duration(micros) * time.Microsecond
	for repeat.Pause(ctx, timeout/4) {
		if probe(ctx) == nil {
			s.Notify("WATCHDOG=1")
		}
	}
}
