package library

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestKeyGenerationBroadcastsOnTheEchoStream(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	configs, cards := libtest.InitMembers(t, "alice", "bob")
	for _, cfg := range configs {
		must.Succeed(t, "CreateFederation", frostfed.CreateFederation(t.Context(), cfg, libtest.ByCards(cards...)))
	}

	identity, err := frostfed.Identity(configs[0])
	must.Succeed(t, "Identity", err)
	recorder := &recordingHost{written: make(map[protocol.ID][]byte)}
	recorder.Host, err = barehost.New(barehost.Config{Identity: identity, Listen: true})
	must.Succeed(t, "start a host", err)
	t.Cleanup(func() { must.Succeed(t, "close the host", recorder.Close()) })
	configs[0].Host = recorder
	configs[0].Listen = nil

	alice := libtest.Open(t, configs[0])
	bob := libtest.Open(t, configs[1], alice)
	libtest.MakeKey(t, "first", alice, bob)

	// Every broadcast message contains its topic.
	want := []protocol.ID{"/frostfed/echo/1"}
	for _, topic := range []string{"/dealing", "/signature"} {
		if got := recorder.carriersOf(topic); !slices.Equal(got, want) {
			t.Errorf("broadcasts for %s were sent on %v, want %v", topic, got, want)
		}
	}
}

// A recordingHost records everything written to its outgoing streams.
type recordingHost struct {
	host.Host

	mu      sync.Mutex
	written map[protocol.ID][]byte
}

func (h *recordingHost) NewStream(ctx context.Context, to peer.ID, ids ...protocol.ID) (network.Stream, error) {
	stream, err := h.Host.NewStream(ctx, to, ids...)
	if err != nil {
		return nil, err
	}
	return recordedStream{stream, h}, nil
}

// carriersOf returns the protocols on which the host has sent text.
func (h *recordingHost) carriersOf(text string) []protocol.ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.written)), func(id protocol.ID) bool {
		return !bytes.Contains(h.written[id], []byte(text))
	})
}

type recordedStream struct {
	network.Stream
	host *recordingHost
}

func (s recordedStream) Write(b []byte) (int, error) {
	s.host.mu.Lock()
	s.host.written[s.Protocol()] = append(s.host.written[s.Protocol()], b...)
	s.host.mu.Unlock()
	return s.Stream.Write(b)
}
