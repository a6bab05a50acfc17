package watchtower

import (
	"net/http"
	"testing"
)

// UseTransport sends all requests to mirrors through transport until the test ends. The test must not be parallel.
func UseTransport(t *testing.T, transport http.RoundTripper) {
	original := mirrorClient.Transport
	mirrorClient.Transport = transport
	t.Cleanup(func() { mirrorClient.Transport = original })
}
