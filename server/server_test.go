package server_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds/service"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

func TestMemberHasOneServerWhichStopsWithIt(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2)
	_, err := c.Server("member1").Client().Stop(t.Context(), new(pb.StopRequest))
	if connect.CodeOf(err) != connect.CodeUnimplemented {
		t.Errorf("Stop inside the process = %v, want UNIMPLEMENTED", err)
	}

	c.Stop("member1")
	cfg := c.Config("member1")
	cfg.NetworkMetrics = true
	m, err := frostfed.Open(t.Context(), cfg)
	must.Do(t, err)
	defer m.Close()

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must.Do(t, err)
	defer taken.Close()

	socket, err := client.New(client.Target{Dir: cfg.Dir})
	must.Do(t, err)
	wantSocket := func(when string, want bool) {
		t.Helper()
		if _, err := socket.GetStatus(t.Context(), new(pb.GetStatusRequest)); (err == nil) != want {
			t.Errorf("%s, a call over the socket returned %v, want success = %t", when, err, want)
		}
	}

	if _, err := server.Start(m, server.Config{Socket: true, Metrics: taken.Addr().String()}); err == nil {
		t.Fatal("Start succeeded on a busy port")
	}
	wantSocket("after a failed start", false)

	if _, err := server.Start(m, server.Config{Socket: true, Metrics: "127.0.0.1:0"}); err != nil {
		t.Fatalf("Start after a failed start: %v", err)
	}
	if _, err := server.Start(m, server.Config{}); err == nil ||
		!strings.Contains(err.Error(), "already has a server") {
		t.Errorf("a second Start = %v, want a refusal", err)
	}
	wantSocket("after a second start", true)

	must.Do(t, m.Close())
	if _, err := os.Lstat(filepath.Join(cfg.Dir, client.SocketName)); err == nil {
		t.Error("the socket still exists after the member stopped")
	}
	if _, err := server.Start(m, server.Config{}); !errors.Is(err, frostfed.ErrClosed) {
		t.Errorf("Start after Close = %v, want ErrClosed", err)
	}
}

func TestMemberWithFundsNeedsTheFundsService(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	c.Stop("member1")
	cfg := c.Config("member1")
	m, err := frostfed.Open(t.Context(), cfg)
	must.Do(t, err)
	defer m.Close()

	_, err = server.Start(m, server.Config{Socket: true})
	if !errors.Is(err, frostfed.ErrFundsConfig) {
		t.Fatalf("Start without Config.Funds = %v, want ErrFundsConfig", err)
	}
	for _, want := range []string{"server.Config.Funds", "service.New()", "frostfed/funds/service"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("Start = %q, want it to mention %s", err, want)
		}
	}
	if _, err := os.Lstat(filepath.Join(cfg.Dir, client.SocketName)); err == nil {
		t.Error("the failed start left a socket behind")
	}

	s, err := server.Start(m, server.Config{Funds: service.New()})
	must.Succeed(t, "Start with the funds service", err)
	kit.Eventually(t, "the server reports the balance", func(ctx context.Context) error {
		_, err := s.Client().GetBalance(ctx, new(pb.GetBalanceRequest))
		return err
	})
}
