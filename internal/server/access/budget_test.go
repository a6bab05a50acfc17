//go:build unix

//nolint:forbidigo // time.Sleep only moves the clock of synctest
package access

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/server/httpd"
	"github.com/frostfed/frostfed/internal/server/httpd/httpdtest"
	"github.com/frostfed/frostfed/internal/testutil/bounds"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// font is a large web asset that is never compressed.
const font = "/third_party/@fontsource-variable/inter/files/inter-latin-wght-normal.woff2"

// These tests measure the whole process, so the figures include the attacker's side. Tests in a synctest bubble use its
// clock, so they do the same amount of work on every machine, and time.Sleep takes no real time.

const redeemPath = frostfedv1connect.AdminServiceRedeemSessionProcedure

// raceEnabled is true under the race detector, which multiplies CPU time.
var raceEnabled = func() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}()

func heldMemory() int {
	runtime.GC()
	runtime.GC() // empties sync.Pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// A target is an API listener under attack.
type target struct {
	*httpdtest.Listener
	t      *testing.T
	token  string
	secure bool
}

func startTarget(t *testing.T, isDashboard, secure bool) *target {
	f, handlers := newFixture(t, Config{Dir: t.TempDir()})
	wantOK(t, "opening the files", f.open(handlers))
	_, token, err := f.tokens.create("reader", read, nil, time.Hour)
	wantOK(t, "creating a token", err)

	server := f.limitedServer("api")
	if isDashboard {
		server = f.dashboardServer()
	}
	if secure {
		server.TLS, err = f.newCertificate("api").load()
		wantOK(t, "creating a certificate", err)
	}

	l := httpdtest.Start(t, server.Serve)
	return &target{Listener: l, t: t, token: token, secure: secure}
}

// connect returns a connection that is ready for the given protocol, "h2" or "http/1.1".
func (x *target) connect(from, protocol string) net.Conn {
	if !x.secure {
		return x.Dial(from)
	}
	return tls.Client(x.Dial(from), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocol}})
}

// call sends an authenticated request without a content type, and fails the test unless it's answered immediately.
func (x *target) call(from string) {
	x.t.Helper()
	begin := time.Now()
	c := x.connect(from, "http/1.1")
	_, _ = fmt.Fprintf(c, "POST %s HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n",
		frostfedv1connect.MemberServiceGetStatusProcedure, x.token)
	got, err := io.ReadAll(c)
	if took := time.Since(begin); !bytes.Contains(got, []byte("415")) || took > 100*time.Millisecond {
		x.t.Errorf("a token holder read %q, %v after %v; want an immediate response", got, err, took)
	}
}

// http2Frames returns the preface of a connection whose client doesn't accept response bodies, followed by whatever
// write adds.
func http2Frames(write func(*http2.Framer)) []byte {
	out := bytes.NewBufferString(http2.ClientPreface)
	framer := http2.NewFramer(out, nil)
	_ = framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize}) // writing to a buffer can't fail
	write(framer)
	return out.Bytes()
}

// http2Calls opens streams whose headers decode to 7 kB each, and never sends their bodies.
func http2Calls(count int, path string, reset bool) []byte {
	return http2Frames(func(framer *http2.Framer) {
		var block bytes.Buffer
		encoder := hpack.NewEncoder(&block)
		for i := range count {
			block.Reset()
			fields := []string{":method", "POST", ":scheme", "https", ":authority", "localhost", ":path", path}
			for range 7 {
				fields = append(fields, "cookie", strings.Repeat("a", 950))
			}
			for j := 0; j < len(fields); j += 2 {
				_ = encoder.WriteField(hpack.HeaderField{Name: fields[j], Value: fields[j+1]})
			}
			id := uint32(2*i + 1)
			headers := http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(), EndHeaders: true}
			_ = framer.WriteHeaders(headers)
			if reset {
				_ = framer.WriteRSTStream(id, http2.ErrCodeCancel)
			}
		}
	})
}

func TestMemoryOfAnonymousClients(t *testing.T) {
	var manyHeaders strings.Builder
	for i := 0; manyHeaders.Len() < 12<<10-64; i++ { // net/http reads 4 KiB more than the limit
		fmt.Fprintf(&manyHeaders, "%x:\n", i)
	}

	attacks := []struct {
		name, protocol string
		isDashboard    bool
		sends          []byte
	}{
		{"unfinished headers", "http/1.1", false, []byte("POST / HTTP/1.1\r\n" + manyHeaders.String())},
		{"unread files", "http/1.1", true,
			bytes.Repeat([]byte("GET "+font+" HTTP/1.1\r\nHost: localhost\r\n\r\n"), 20)},
		{"4 unfinished calls", "h2", false, http2Calls(4, redeemPath, false)},
		{"100 unread refusals", "h2", false, http2Calls(httpd.MaxStreams, "/", false)},
	}
	for _, attack := range attacks {
		t.Run(attack.name, func(t *testing.T) {
			// A sample of the connections gets enough turns to send everything within its lifetime.
			const sample = 32
			synctest.Test(t, func(t *testing.T) {
				x := startTarget(t, attack.isDashboard, true)
				before := heldMemory()
				most := 0
				for i := range sample {
					c := x.connect(httpdtest.Address(i), attack.protocol)
					go func() { _, _ = c.Write(attack.sends) }()
				}

				for _, pause := range []time.Duration{time.Millisecond, 4 * time.Second} {
					time.Sleep(pause)
					synctest.Wait()
					most = max(most, heldMemory()-before)
				}

				total := most / sample * 2 * httpd.MaxAnonymous // from unknown and from known addresses
				t.Logf("%d KiB for each connection, %d MiB for all", most/sample>>10, total>>20)
				if total > bounds.HTTPMemory {
					t.Errorf("anonymous connections used %d MiB, want at most %d", total>>20, bounds.HTTPMemory>>20)
				}
			})
		})
	}
}

func TestWorkOfAnonymousClients(t *testing.T) {
	level.Need(t, level.CI)
	pings := http2Frames(func(framer *http2.Framer) {
		for range 6000 {
			_ = framer.WritePing(false, [8]byte{})
		}
	})

	attacks := []struct {
		name      string
		addresses int
		sends     []byte // nil: only the handshake
	}{
		{"handshakes from one address", 1, nil},
		{"handshakes from many addresses", 32, nil},
		{"HTTP/2 pings", 32, pings},
		{"HTTP/2 rapid reset", 32, http2Calls(1000, redeemPath, true)},
	}
	for _, attack := range attacks {
		t.Run(attack.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const (
					duration    = 2 * time.Second
					clients     = 32
					tokenHolder = "192.0.2.1"
				)
				x := startTarget(t, false, true)
				x.call(tokenHolder)

				before := cputime.Used()
				var handshakes, received atomic.Int64
				for i := range clients {
					go func() {
						for range 40 { // several times what the budget allows
							c := x.connect(httpdtest.Address(i%attack.addresses), "h2").(*tls.Conn)
							if c.Handshake() != nil {
								return
							}
							handshakes.Add(1)
							if attack.sends != nil {
								go func() { _, _ = c.Write(attack.sends) }()
								buf := make([]byte, 4096)
								for {
									n, _ := c.Read(buf) // after an error n is 0
									if n == 0 {
										break
									}
									received.Add(int64(n))
								}
							}
							_ = c.NetConn().Close()
						}
					}()
				}

				time.Sleep(duration)
				x.call(tokenHolder)

				used := cputime.Used() - before
				budget := (duration + httpd.Window) / httpd.AllDivisor
				if attack.addresses == 1 {
					budget = (duration + httpd.Window) / httpd.ClientDivisor
				}
				t.Logf("%v of CPU time and %d handshakes; the budget is %v", used, handshakes.Load(), budget)
				// A turn pays for one handshake or 2 KiB of frames. A ping's reply is the same size as the ping.
				turns := int64(budget/httpd.FlatCost) + 2
				if handshakes.Load() > turns || received.Load() > turns*2<<10 {
					t.Errorf("the attackers got %d handshakes and %d bytes, want at most %d and %d",
						handshakes.Load(), received.Load(), turns, turns*2<<10)
				}
				// Half of the time is the attacker's, so the budget of one address would leave little margin.
				if most := (duration + httpd.Window) / httpd.AllDivisor; used > most && !raceEnabled {
					t.Errorf("the attack took %v of CPU time, want at most %v", used, most)
				}
			})
		})
	}
}

func TestTokenHoldersAreNotPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTarget(t, false, true)
		begin := time.Now()
		for range httpd.Window/httpd.ClientDivisor/httpd.FlatCost + 10 {
			x.call("192.0.2.1")
		}
		if took := time.Since(begin); took > 0 {
			t.Errorf("calls with a new TLS connection each waited for %v, want no wait", took)
		}
	})
}

// TestWorkOfOneConnection uses real TCP to measure the work that isn't paced by a queue.
func TestWorkOfOneConnection(t *testing.T) {
	level.Need(t, level.CI)
	_, port := splitDashboardURL(t, start(t).session(read).DashboardUrl)
	for name, request := range map[string]string{
		"refused call": "POST " + frostfedv1connect.MemberServiceLeaveProcedure +
			" HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"wrong secret": "POST " + redeemPath + " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n" +
			"Content-Length: 2\r\n\r\n{}",
		"largest file in ranges": "GET " + font + " HTTP/1.1\r\nHost: localhost\r\nRange: bytes=0-0" +
			strings.Repeat(",0-0", 450) + "\r\n\r\n",
	} {
		const count = 200
		before := cputime.Used()
		for range count {
			c, err := net.Dial("tcp", "127.0.0.1:"+port)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(c, request) // any error shows up below
			if n, err := io.Copy(io.Discard, c); n == 0 || n > 64<<10 || err != nil {
				t.Fatalf("%s: read %d bytes, %v; want a response of at most 64 KiB", name, n, err)
			}
			_ = c.Close()
		}
		each := (cputime.Used() - before) / count
		t.Logf("%s: %v of CPU time", name, each)
		if each > bounds.HTTPConnectionWork && !raceEnabled {
			t.Errorf("%s: %v of CPU time, want at most %v", name, each, bounds.HTTPConnectionWork)
		}
	}
}
