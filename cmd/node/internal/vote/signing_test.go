package vote

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

// TestSummaryShowsTheReference checks that an operator can tell conflicting requests from lookalikes in a list
// (signer-14).
func TestSummaryShowsTheReference(t *testing.T) {
	message := &pb.SigningRequest_Rfc9591_{Rfc9591: &pb.SigningRequest_Rfc9591{Message: []byte("pay")}}
	summaries := map[string]string{
		"":        `message "pay"`,
		"o1":      `for "o1": message "pay"`,
		"\u043e1": `for "\u043e1": message "pay"`,
	}
	for reference, want := range summaries {
		if got := SigningSummary(&pb.SigningRequest{Reference: reference, Payload: message}); got != want {
			t.Errorf("summary = %s, want %s", got, want)
		}
	}
}
