package commands

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestStreamFromAKilledDaemonIsUnreachable(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		if r.URL.Path == frostfedv1connect.MemberServiceStreamEventsProcedure {
			_, _ = w.Write([]byte{0, 0}) // the start of a message's five-byte header
		}
	}))
	defer server.Close()

	execute(t, "", "", "admin", "events", "--json", "--api", server.URL).
		want(t, cli.ExitNotReady, "REASON_UNREACHABLE")
}
