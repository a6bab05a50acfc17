package p2p

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
)

func channel(id protocol.ID) protocols.Protocol {
	return protocols.Protocol(strings.TrimPrefix(string(id), Prefix))
}

func TestWireFormat(t *testing.T) {
	t.Run("heartbeat", func(t *testing.T) {
		ping := encodePing([instanceSize]byte{1}, 2)
		pong := encodePong([pingSize]byte(ping), statusCloned, time.UnixMilli(1_700_000_000_123))
		wireformat.CheckGolden(t, [][]byte{ping, pong}, channel(heartbeatID))
	})
}

// Every protocol that a member supports has a stored example of its wire format.
func TestWireFormatsAreComplete(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		cfg := config(t, "alice", ids)
		cfg.AddrRecords = testRecords{ids[0]}
		alice := start(t, cfg)
		alice.HandleQueries(SetupProtocol, func(context.Context, protocols.NodeID, []byte) []byte { return nil })

		var supported []protocols.Protocol
		for _, id := range alice.host.Mux().Protocols() {
			if strings.HasPrefix(string(id), Prefix) {
				supported = append(supported, channel(id))
			}
		}
		t.Logf("%v", supported)
		wireformat.Known(t, "..", supported...)
	})
}
