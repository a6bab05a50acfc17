package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// BenchmarkLongChain reports how long 'frostfed create' takes, and how long a restarted daemon takes until it can
// spend, if its Bitcoin node has 350,000 headers and answers at 10 Mbit/s. The node is simulated.
func BenchmarkLongChain(b *testing.B) {
	const tip = 350_000
	long := chaintest.NewLongChain(tip)
	fastURL := chaintest.Serve(b, long)
	slow := httptest.NewUnstartedServer(chaintest.Handler(long))
	slow.Listener = slowListener{slow.Listener}
	slow.Start()
	b.Cleanup(slow.Close)

	awaitReady := func(m *daemons.Member) {
		kit.Within(b, 20*time.Minute, m.Name+" can spend", func(ctx context.Context) error {
			wallet, err := m.API.GetWalletStatus(ctx, new(pb.GetWalletStatusRequest))
			if wallet.GetHold() != pb.WalletStatus_HOLD_NONE || wallet.GetHeight() != tip {
				return errors.Join(err, fmt.Errorf("wallet status is %v", wallet))
			}
			return nil
		})
	}

	var creating, restarting time.Duration
	for b.Loop() {
		f := &federation{&daemons.Federation{T: b}, must.Get(os.MkdirTemp(scratch, ""))}
		alice, bob := f.process("alice"), f.process("bob")
		for _, m := range []*daemons.Member{alice, bob} {
			m.Run("init", "--name", m.Name, "--network", "regtest", "--work-factor", "10", "--chain-url", fastURL,
				"--listen", freeMultiaddr(b))
			m.Configure("chain.poll_seconds", "5") // the default on other networks
		}

		create := alice.Command("create", "--name", "treasury", "--cards", bob.Dir+"/card.txt")
		create.Env = append(create.Env, "FROSTFED_CHAIN_URL="+slow.URL)
		create.Stderr = os.Stderr
		start := time.Now()
		must.Succeed(b, "create", create.Run())
		creating += time.Since(start)

		bob.Run("create", "--yes", "--charter", alice.Dir+"/charter.toml")
		alice.Start()
		bob.Start()
		awaitReady(alice)

		alice.Kill()
		alice.Configure("chain.url", "'"+slow.URL+"'")
		start = time.Now()
		alice.Start()
		awaitReady(alice)
		restarting += time.Since(start)
		alice.Kill()
		bob.Kill()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(creating.Seconds()/float64(b.N), "s-create")
	b.ReportMetric(restarting.Seconds()/float64(b.N), "s-restart")
}

// A slowListener's connections carry 10 Mbit/s in each direction.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return slowConn{conn}, err
}

type slowConn struct{ net.Conn }

const timePerByte = 8 * time.Second / 10_000_000

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	<-time.After(time.Duration(n) * timePerByte)
	return n, err
}

func (c slowConn) Write(p []byte) (int, error) {
	<-time.After(time.Duration(len(p)) * timePerByte)
	return c.Conn.Write(p)
}
