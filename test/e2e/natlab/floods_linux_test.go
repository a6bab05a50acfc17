package natlab

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
	"github.com/frostfed/frostfed/p2p"
)

// strangers attack one member until the test ends.
type strangers struct {
	ctx               context.Context
	running           sync.WaitGroup
	victim            peer.AddrInfo
	streams, requests atomic.Int64
}

// openStreams keeps more connections open from a node than one address is allowed. On each, it periodically opens a
// stream, writes body and leaves the stream open.
func (s *strangers) openStreams(from *natlab.Node, every time.Duration, id protocol.ID, body []byte) {
	const connections = 17
	for i := range time.Duration(connections) {
		s.running.Go(func() {
			for wait := every * i / connections; repeat.Pause(s.ctx, wait); wait = time.Second {
				c, err := rawpeer.Dial(s.ctx, s.victim, rawpeer.Options{Dialer: from})
				if err != nil {
					continue
				}
				for repeat.Pause(s.ctx, every) {
					stream, err := c.Open(s.ctx, id)
					if err != nil {
						break
					}
					s.streams.Add(1)
					s.running.Go(func() { stream.Write(body) })
				}
				c.Close()
			}
		})
	}
}

// holdRequests keeps 400 HTTP connections open, with requests that inflate to 6 MiB, are complete, or never end.
func (s *strangers) holdRequests(from *natlab.Node, address string, useTLS bool) {
	const size = 6<<20 - 16
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	z.Write(append(binary.AppendUvarint([]byte{0x0a}, size), make([]byte, size)...))
	z.Close()
	requests := []string{
		fmt.Sprintf("POST /frostfed.v1.AdminService/RedeemSession HTTP/1.1\r\nHost: localhost\r\n"+
			"Content-Type: application/grpc-web+proto\r\nGrpc-Encoding: gzip\r\nContent-Length: 7000\r\n\r\n%s%s",
			binary.BigEndian.AppendUint32([]byte{1}, uint32(packed.Len())), &packed),
		"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"GET /",
	}
	for i := range 400 {
		s.running.Go(func() {
			for wait := time.Duration(i) * 20 * time.Millisecond; repeat.Pause(s.ctx, wait); wait = time.Millisecond {
				c, err := from.DialContext(s.ctx, "tcp", address)
				if err != nil {
					return
				}
				s.requests.Add(1)
				c.SetDeadline(time.Now().Add(8 * time.Second))
				if useTLS {
					c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
				}
				io.WriteString(c, requests[i%len(requests)])
				repeat.Pause(s.ctx, 8*time.Second)
				c.Close()
			}
		})
	}
}

// Non-members flood every port of a daemon that every quorum needs. Meanwhile, another member restarts and must be able
// to reconnect.
func TestDaemonPaysUnderFloodsOfStrangers(t *testing.T) {
	level.Need(t, level.Long)
	f := newFederation(t, "floods", false, onServers("alice", "bob", "carol", "dave"), "s1", "s2", "s3", "s4")
	f.initDefault()
	alice, bob := f.member("alice"), f.member("bob")
	ports := map[string]string{
		"metrics": "127.0.0.1:9471", "api.listen": "127.0.0.1:9472", "api.dashboard": "0.0.0.0:9473",
	}
	for key, address := range ports {
		alice.Configure(key, "'"+address+"'")
	}
	alice.Configure("reachability", "'public'")
	f.run(3)
	alice.Run("dashboard", "--json")
	f.member("dave").Kill()
	f.Pay("before")
	memory := peakMB(alice)
	before := cpu(alice)

	at, _ := f.addresses("alice")
	victim, err := peer.AddrInfoFromString(at + "/p2p/" + alice.PeerID().String())
	must.Do(f.T, err)
	s := &strangers{ctx: t.Context(), victim: *victim}
	t.Cleanup(s.running.Wait)
	hugeRequest := append(binary.AppendUvarint(nil, 4<<20-1), make([]byte, 100<<10)...)
	s.openStreams(f.lab.Host("s1"), 200*time.Millisecond, "/x", nil)
	s.openStreams(f.lab.Host("s2"), 200*time.Millisecond, proto.ProtoIDv2Hop, nil)
	s.openStreams(f.lab.Host("s3"), 2*time.Second, p2p.DHTProtocol, hugeRequest)
	s.openStreams(f.lab.Host("s4"), 260*time.Millisecond, "/frostfed/history/1", []byte{0, 0, 0, 1, 0})
	for key, address := range ports {
		s.holdRequests(f.lab.Host("alice"), address, key != "metrics")
	}
	kit.Eventually(t, "the floods have filled the limits", func(context.Context) error {
		if streams, requests := s.streams.Load(), s.requests.Load(); min(streams, requests) < 2_500 {
			return fmt.Errorf("%d streams and %d HTTP connections", streams, requests)
		}
		return nil
	})

	bob.Kill()
	bob.Start()
	f.step("bob restarts", f.AwaitHealth)
	f.step("payout", func() { f.Pay("during") })
	transport := &http.Transport{DialContext: f.lab.Host("alice").DialContext, DisableKeepAlives: true}
	transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	// TLS handshakes are rate-limited by client address, so this client doesn't use the flood's address.
	dashboard := "https://" + strings.Split(at, "/")[2] + ":9473"
	for _, url := range []string{"http://" + ports["metrics"] + "/readyz", dashboard} {
		answer, err := (&http.Client{Transport: transport, Timeout: kit.WaitTimeout}).Get(url)
		must.Do(f.T, err)
		answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			t.Errorf("%s returned %s, want OK", url, answer.Status)
		}
	}
	t.Logf("%d streams and %d HTTP connections cost %v of CPU time; memory went from %d to %d MB",
		s.streams.Load(), s.requests.Load(), cpu(alice)-before, memory, peakMB(alice))
	if grown := peakMB(alice) - memory; grown > 256 {
		t.Errorf("the daemon grew by %d MB, want at most 256", grown)
	}
}
