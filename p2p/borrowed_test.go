package p2p

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/protocols"
)

// on returns the configuration of a member that runs on the application's host.
func on(tb testing.TB, app host.Host, name string, members []peer.ID, seeds ...string) Config {
	cfg := room(tb, name, members, seeds...)
	cfg.Host = app
	cfg.Listen = nil
	return cfg
}

func TestMemberRunsOnTheApplicationsHostAndLeavesItOpen(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		app := nonMember(t, "bob")

		for run := 1; run <= 2; run++ {
			bob := start(t, on(t, app, "bob", ids, alice.Addrs()[0]))
			alice.awaitCount(PeerUp{ID: bob.ID()}, run)
			bob.awaitUp(ids...)
			if !app.ConnManager().IsProtected(alice.self, memberTag) {
				t.Errorf("run %d: the connection to a member is not protected", run)
			}

			body := []byte{byte(run)}
			alice.Send(bob.ID(), protocols.Echo, body)
			bob.awaitEvent(Frame{From: alice.ID(), Protocol: protocols.Echo, Body: body})
			bob.Send(alice.ID(), protocols.Echo, body)
			alice.awaitEvent(Frame{From: bob.ID(), Protocol: protocols.Echo, Body: body})

			bob.stop()
			alice.awaitCount(PeerDown{ID: bob.ID()}, run)
			if got := app.Network().Connectedness(alice.self); got != network.Connected {
				t.Errorf("run %d: the application's connection after Close is %v, want Connected", run, got)
			}
			if handlers := app.Mux().Protocols(); slices.ContainsFunc(handlers, isOurs) {
				t.Errorf("run %d: handlers after Close = %v, want none under %s", run, handlers, Prefix)
			}
			if app.ConnManager().IsProtected(alice.self, memberTag) {
				t.Errorf("run %d: a member is still protected after Close", run)
			}
		}
	})
}

func TestRemovedMemberIsDownOnSharedConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		app := nonMember(t, "bob")
		bob := start(t, on(t, app, "bob", ids, alice.Addrs()[0]))
		alice.awaitUp(ids...)

		bob.setMembers()
		alice.awaitEvent(PeerDown{ID: bob.ID()})
		if got := app.Network().Connectedness(alice.self); got != network.Connected {
			t.Errorf("the application's connection to a removed member is %v, want Connected", got)
		}
	})
}

func TestUnusableHostIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		busy := nonMember(t, "bob")
		start(t, on(t, busy, "bob", ids))
		listening := config(t, "alice", ids)
		listening.Host = nonMember(t, "alice")

		tests := map[string]Config{
			"another identity":      on(t, nonMember(t, "mallory"), "alice", ids),
			"a second member":       on(t, busy, "bob", ids),
			"with a listen address": listening,
		}

		for name, cfg := range tests {
			if _, err := New(t.Context(), cfg); !errors.Is(err, ErrHost) {
				t.Errorf("New on a host with %s: error = %v, want ErrHost", name, err)
			}
		}
	})
}

func TestAnswerersIncludeNonMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 1)
		alice := start(t, config(t, "alice", ids))
		alice.HandleQueries(HistoryProtocol, func(context.Context, protocols.NodeID, []byte) []byte { return nil })
		bob := start(t, config(t, "bob", nil, alice.Addrs()[0]))

		eventually(t, "bob sees that alice answers queries", func() bool {
			return slices.Equal(bob.Answerers(HistoryProtocol), []protocols.NodeID{alice.ID()})
		})
		if got := alice.Answerers(HistoryProtocol); len(got) > 0 {
			t.Errorf("alice's answerers = %v, want none", got)
		}
	})
}
