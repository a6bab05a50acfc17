package p2p

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
	"github.com/frostfed/frostfed/protocols"
)

// where returns the address of a node, without its ID.
func where(t *testing.T, n *node) []ma.Multiaddr {
	t.Helper()
	a := must.Get(ma.NewMultiaddr(strings.Split(n.Addrs()[0], "/p2p/")[0]))
	return []ma.Multiaddr{a}
}

// outsider starts a node that doesn't belong to a federation.
func outsider(t *testing.T, name string, seeds ...string) *node {
	t.Helper()
	return start(t, config(t, name, nil, seeds...))
}

func TestNonMembersAsk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		frank := outsider(t, "frank")
		if _, err := frank.Ask(t.Context(), alice.ID(), where(t, alice), HistoryProtocol, []byte("?")); err == nil {
			t.Error("the query was answered before a handler was set")
		}

		alice.HandleQueries(HistoryProtocol, func(_ context.Context, from protocols.NodeID, query []byte) []byte {
			switch {
			case from != frank.ID():
				t.Errorf("asked by %q", from)
			case string(query) == "nothing":
				return nil
			case string(query) == "much":
				return make([]byte, MaxAnswer)
			case string(query) == "too much":
				return make([]byte, MaxAnswer+1)
			}
			return append([]byte("re: "), query...)
		})

		tests := map[string]int{
			"hello":                       len("re: hello"),
			"much":                        MaxAnswer,
			strings.Repeat("x", MaxQuery): MaxQuery + 4,
		}

		for query, want := range tests {
			got, err := frank.Ask(t.Context(), alice.ID(), nil, HistoryProtocol, []byte(query))
			if err != nil || len(got) != want {
				t.Errorf("%.10q: %d bytes, %v; want %d", query, len(got), err, want)
			}
		}

		for _, query := range []string{"nothing", "too much", strings.Repeat("x", MaxQuery+1)} {
			if got, err := frank.Ask(t.Context(), alice.ID(), nil, HistoryProtocol, []byte(query)); err == nil {
				t.Errorf("%.10q: %d bytes, want an error", query, len(got))
			}
		}
		if alice.frames() != 0 || len(alice.Peers()) != 1 {
			t.Error("the non-member reached the members")
		}

		alice.HandleQueries(HistoryProtocol, nil)
		if _, err := frank.Ask(t.Context(), alice.ID(), nil, HistoryProtocol, []byte("?")); err == nil {
			t.Error("answered although the handler was removed")
		}
	})
}

// TestNonMembersAreLimited floods a member with queries. The rate limit holds, and members aren't affected.
func TestNonMembersAreLimited(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)
		frank := outsider(t, "frank")

		alice.HandleQueries(HistoryProtocol, func(context.Context, protocols.NodeID, []byte) []byte {
			return make([]byte, MaxAnswer)
		})
		var busy, answered int
		for range addressQueryRate.Burst * 3 / 2 {
			_, err := frank.Ask(t.Context(), alice.ID(), where(t, alice), HistoryProtocol, []byte("?"))
			switch {
			case err == nil:
				answered++
			case errors.Is(err, ErrBusy):
				busy++
			}
		}
		if busy == 0 || answered == 0 {
			t.Errorf("%d answered, %d refused; want some of each", answered, busy)
		}

		for range addressQueryRate.Burst / 2 { // at the network layer, pending members count as members
			if _, err := bob.Ask(t.Context(), alice.ID(), nil, HistoryProtocol, []byte("?")); err != nil {
				t.Fatalf("query from a member at the same address: %v", err)
			}
		}

		if !bob.Send(alice.ID(), protocols.Echo, []byte("still here")) {
			t.Fatal("bob cannot send")
		}
		alice.awaitEvent(Frame{From: bob.ID(), Protocol: protocols.Echo, Body: []byte("still here")})
		if alice.downs(bob) > 0 {
			t.Error("a member was lost")
		}
	})
}

// In TestQuietNonMembers, a dozen peers at one address open as many query streams as they can, and send nothing.
// Peers at other addresses still get answers.
func TestQuietNonMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		alice := start(t, config(t, "alice", nil))
		alice.HandleQueries(HistoryProtocol, func(context.Context, protocols.NodeID, []byte) []byte {
			return []byte("here")
		})
		frank := outsider(t, "frank")
		if _, err := frank.Ask(t.Context(), alice.ID(), where(t, alice), HistoryProtocol, []byte("?")); err != nil {
			t.Fatal(err)
		}

		var conns []*rawpeer.Conn
		for range 10 {
			c, err := rawpeer.Dial(deadline(t), info(t, alice),
				rawpeer.Options{Dialer: from(t, netip.AddrFrom4([4]byte{127, 9, 0, 1}))})
			must.Do(t, err)
			defer c.Close()
			conns = append(conns, c)
		}
		for _, c := range conns {
			for range 4 {
				if _, err := c.Open(t.Context(), wireID(HistoryProtocol)); err != nil {
					t.Fatal(err)
				}
			}
		}
		eventually(t, "they have used up the address's quota", func() bool {
			alice.queryLimits.mu.Lock()
			defer alice.queryLimits.mu.Unlock()
			return alice.queryLimits.open[netip.MustParsePrefix("127.9.0.1/32")] == queriesPerIP
		})

		if _, err := frank.Ask(t.Context(), alice.ID(), nil, HistoryProtocol, []byte("?")); err != nil {
			t.Errorf("silent non-members at another address: %v", err)
		}
	})
}

// In TestNobodyUsesUpAMembersQueries, peers at many addresses keep as many queries open as they can.
func TestNobodyUsesUpAMembersQueries(t *testing.T) {
	attackers := strings.Split("abcdefghijklmnop", "")[:maxQueries/queriesPerIP]
	for kind, members := range map[string][]string{"non-members": nil, "members": attackers} {
		inVirtualTime(t, func(t *testing.T) {
			_, honest := roster(t, 2)
			cfg := config(t, "alice", honest)
			for _, name := range members {
				_, id := key(t, name)
				cfg.Members = append(cfg.Members, id)
			}
			alice := start(t, cfg)
			bob := start(t, config(t, "bob", honest, alice.Addrs()[0]))
			bob.awaitUp(honest...)

			var open atomic.Int32
			alice.HandleQueries(HistoryProtocol, func(_ context.Context, from protocols.NodeID, _ []byte) []byte {
				if from != bob.ID() {
					open.Add(1)
					<-t.Context().Done()
				}
				return []byte("here")
			})

			for i, name := range attackers {
				opts := rawpeer.Options{Dialer: from(t, netip.AddrFrom4([4]byte{127, 9, byte(i), 1}))}
				opts.Identity, _ = key(t, name)
				c, err := rawpeer.Dial(deadline(t), info(t, alice), opts)
				must.Do(t, err)
				defer c.Close()
				for range queriesPerIP {
					s, err := c.Open(t.Context(), wireID(HistoryProtocol))
					must.Do(t, err)
					must.Do(t, writeBody(s, []byte("?")))
				}
			}
			eventually(t, "their queries are open", func() bool { return open.Load() == maxQueries })

			if _, err := bob.Ask(t.Context(), alice.ID(), nil, HistoryProtocol, []byte("?")); err != nil {
				t.Errorf("attacked by %s: Ask = %v, want an answer", kind, err)
			}
		})
	}
}

// TestNonMembersAnswerBadly checks how Ask handles malformed answers.
func TestNonMembersAnswerBadly(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		mallory := nonMember(t, "mallory")
		frank := outsider(t, "frank")
		mallory.SetStreamHandler(wireID(HistoryProtocol), func(s network.Stream) {
			query, err := readBody(s, MaxQuery)
			if err != nil {
				return
			}
			switch string(query) {
			case "long":
				s.Write(binary.BigEndian.AppendUint32(nil, 1<<31))
			case "empty":
				s.Write(make([]byte, headerSize))
			case "cut":
				s.Write(append(binary.BigEndian.AppendUint32(nil, 10), "short"...))
				s.Close()
			}
		})
		must.Do(t, mallory.Connect(t.Context(), info(t, frank)))

		for _, query := range []string{"long", "empty", "cut", "silence"} {
			got, err := frank.Ask(t.Context(), protocols.NodeID(mallory.ID()), nil, HistoryProtocol, []byte(query))
			if err == nil {
				t.Errorf("answer to %s = %q, want an error", query, got)
			}
			badSize := query == "long" || query == "empty"
			if errors.Is(err, ErrAnswer) != badSize {
				t.Errorf("asking %s: error %v, want ErrAnswer = %v", query, err, badSize)
			}
		}
	})
}

// A node that stops does not wait for an answer that never comes.
func TestAskEndsWithItsContext(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		mallory := nonMember(t, "mallory")
		frank := outsider(t, "frank")
		ctx, giveUp := context.WithCancel(t.Context())
		mallory.SetStreamHandler(wireID(HistoryProtocol), func(s network.Stream) {
			if _, err := readBody(s, MaxQuery); err != nil {
				t.Error(err)
			}
			giveUp()
		})
		must.Do(t, mallory.Connect(t.Context(), info(t, frank)))

		begin := time.Now()
		if got, err := frank.Ask(ctx, protocols.NodeID(mallory.ID()), nil, HistoryProtocol, []byte("?")); err == nil {
			t.Errorf("answer after giving up = %q, want an error", got)
		}
		if took := time.Since(begin); took >= frank.timing.respond {
			t.Errorf("Ask returned after %v, want it to end with its context", took)
		}
	})
}

func FuzzReadBody(f *testing.F) {
	f.Add([]byte{0, 0, 0, 1, 7})
	f.Add([]byte{0, 0, 0, 0})
	f.Add([]byte{255, 255, 255, 255, 1})
	f.Fuzz(func(t *testing.T, data []byte) {
		body, err := readBody(bytes.NewReader(data), MaxQuery)
		if err != nil {
			return
		}
		if len(body) == 0 || len(body) > MaxQuery {
			t.Fatalf("read %d bytes, want 1 to %d", len(body), MaxQuery)
		}

		var again bytes.Buffer
		must.Do(t, writeBody(&again, body))
		if !bytes.HasPrefix(data, again.Bytes()) {
			t.Fatalf("the body encodes as %x, want a prefix of %x", again.Bytes(), data)
		}
	})
}
