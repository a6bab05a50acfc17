package p2p

import (
	"encoding/binary"
	"io"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
)

func TestOnlyMembersCanReadTheClock(t *testing.T) {
	virtually(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		answer, err := io.ReadAll(open(t, nonMember(t, "bob"), alice, clockID, nil)) // bob has a member's identity
		if err != nil || len(answer) != 8 {
			t.Fatalf("answer to a member = %x, %v; want 8 bytes", answer, err)
		}
		if got := time.UnixMilli(int64(binary.BigEndian.Uint64(answer))); time.Since(got).Abs() > time.Second {
			t.Errorf("alice's clock = %v, want about %v", got, time.Now())
		}
		if code := resetCode(t, open(t, nonMember(t, "mallory"), alice, clockID, nil)); code != network.StreamGated {
			t.Errorf("a non-member's stream was reset with %#x, want StreamGated", code)
		}
	})
}
