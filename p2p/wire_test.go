package p2p

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/frostfed/frostfed/internal/testutil/must"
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

// The setup messages' golden file is labeled with the version that last changed them. SetupProtocol may be higher,
// because it's also raised for new charters.
func TestSetupProtocolCoversItsMessages(t *testing.T) {
	golden := must.Get(os.ReadFile("../internal/protocols/setupcode/testdata/wire.txt"))
	var current, recorded int
	must.Get(fmt.Sscanf(string(SetupProtocol), "found/%d", &current))
	must.Get(fmt.Sscanf(string(golden), "found/%d", &recorded))

	if current < recorded {
		t.Errorf("SetupProtocol = %s, but its messages have version %d", SetupProtocol, recorded)
	}
}

// Every protocol that a running member supports has a stored example of its wire format.
func TestWireFormatsAreComplete(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		cfg := config(t, "alice", ids)
		cfg.AddrRecords = testRecords{ids[0]}
		alice := start(t, cfg)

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
