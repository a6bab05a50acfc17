package process

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestRunGivesUpOnADaemonThatHangsAndKeepsTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("disk failed")
		begin := time.Now()

		err := Run(t.Context(), func(_ context.Context, stop context.CancelCauseFunc) error {
			stop(cause)
			<-t.Context().Done()
			return nil
		})

		if !errors.Is(err, ErrStopTimeout) || !errors.Is(err, cause) {
			t.Errorf("Run = %v, want ErrStopTimeout and the cause", err)
		}
		if took := time.Since(begin); took != StopTimeout {
			t.Errorf("Run took %v, want %v", took, StopTimeout)
		}
	})
}

func TestWatchdogIsFedOnlyWhileTheProbeSucceeds(t *testing.T) {
	env := map[string]string{"NOTIFY_SOCKET": filepath.Join(t.TempDir(), "s"), "WATCHDOG_USEC": "4"}
	manager, err := net.ListenPacket("unixgram", env["NOTIFY_SOCKET"])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = manager.Close() }()
	s := Systemd{Env: func(key string) string { return env[key] }, Log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	probes := 0
	s.Watchdog(ctx, func(context.Context) error {
		probes++
		if probes == 1 {
			return nil
		}
		if probes == 4 {
			cancel()
		}
		return errors.New("the loop hangs")
	})
	s.Notify("STOPPING=1")

	for _, want := range []string{"WATCHDOG=1", "STOPPING=1"} {
		message := make([]byte, 64)
		if n, _, err := manager.ReadFrom(message); err != nil || string(message[:n]) != want {
			t.Fatalf("after one good probe and three failed ones systemd got %q, %v; want %q", message[:n], err, want)
		}
	}
}
