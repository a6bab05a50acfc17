package p2p

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

func prober(t *testing.T) *Prober {
	t.Helper()
	p, err := newProber(Config{Agent: "frostfed-test/prober", Transport: internetOf(t).Transport()})
	must.Do(t, err)
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

func TestProbe(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		p := prober(t)

		// Nothing listens at the first address.
		got, err := p.Dial(deadline(t), alice.ID(), []string{"/ip4/127.0.0.1/tcp/1", alice.Addrs()[0]})
		must.Do(t, err)

		if got.Took <= 0 {
			t.Errorf("Took = %v, want a positive time", got.Took)
		}
		if !strings.HasPrefix(alice.Addrs()[0], got.Addr) {
			t.Errorf("Addr = %s, want a prefix of %s", got.Addr, alice.Addrs()[0])
		}
		if err := got.CheckDHT(false); err != nil {
			t.Errorf("CheckDHT of a public member: %v, want no error", err)
		}
	})
}

func TestProbeCannotTellWhatAPeerServesWithoutIdentify(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		alice.host.SetStreamHandler(identify.ID, func(s network.Stream) { s.Reset() })

		got, err := prober(t).Dial(deadline(t), alice.ID(), alice.Addrs())
		must.Do(t, err)

		if err := got.CheckDHT(false); err == nil || !strings.Contains(err.Error(), "didn't say") {
			t.Errorf("CheckDHT: %v, want an error that says that the peer didn't answer", err)
		}
	})
}

func TestProbeFindsAnotherPeer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		aliceAddr := strings.Split(alice.Addrs()[0], "/p2p/")[0]
		bob := protocols.NodeID(ids[1])

		_, err := prober(t).Dial(deadline(t), bob, []string{aliceAddr})

		var wrong *WrongPeerError
		if !errors.As(err, &wrong) {
			t.Fatalf("Dial: %v, want a WrongPeerError", err)
		}
		if wrong.Got != alice.ID() || wrong.Want != bob {
			t.Errorf("Dial: %v, want it to report alice instead of bob", err)
		}
		if wrong.Addr == "" {
			t.Error("the error does not include an address")
		}
	})
}

func TestProbeFails(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		// The listener is not a libp2p node, and closes the connection.
		l, err := internetOf(t).Listen(netip.MustParseAddrPort("127.0.0.1:7000"))
		must.Do(t, err)
		defer l.Close()
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				c.Close()
			}
		}()

		_, id := key(t, "alice")
		p := prober(t)
		tests := map[string]struct{ addr, want string }{
			"nobody listens": {"/ip4/127.0.0.1/tcp/1", "connection refused"},
			"another server": {"/ip4/127.0.0.1/tcp/7000", "dial /ip4/127.0.0.1/tcp/7000"},
			"not an address": {"localhost", "unusable address"},
			"no transport":   {"/ip4/127.0.0.1/udp/1/quic-v1", ""},
		}

		for name, c := range tests {
			_, err := p.Dial(deadline(t), protocols.NodeID(id), []string{c.addr})
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("%s: got %v, want %q in one line", name, err, c.want)
			}
		}

		if _, err := p.Dial(deadline(t), protocols.NodeID(id), nil); !errors.Is(err, ErrAddress) {
			t.Errorf("without addresses: %v", err)
		}
	})
}
