package p2p

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// Text from a peer appears in API responses, which cannot be encoded unless the text is valid UTF-8.
func TestPeerSuppliedTextIsSanitized(t *testing.T) {
	line := peers.Reason(errors.New("x" + strings.Repeat("ä", 1000)))
	if !utf8.ValidString(line) || len(line) > peers.MaxLine {
		t.Errorf("error of %d bytes: %q", len(line), line)
	}
}
