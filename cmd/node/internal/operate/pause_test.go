package operate

import (
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestPauseIsPendingWhileAnyKeyCanSign(t *testing.T) {
	for hasMajorityKey, threshold := range map[bool]int{false: 4, true: 3} {
		status := &pb.Status{Committee: &pb.Committee{Members: make([]*pb.MemberRef, 5)}}
		for left := range 5 {
			status.Pauses = make([]*pb.Status_Pause, 5-left)
			if text := pauseReach(status, hasMajorityKey); strings.Contains(text, "Pending") != (left >= threshold) {
				t.Errorf("%d members remain, and %d can sign: %q", left, threshold, text)
			}
		}
	}
}
