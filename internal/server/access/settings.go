package access

import (
	"context"
	"net/http"
)

// Settings describe the listeners beside the operator's socket. The zero value opens none. Relative paths are relative
// to the data folder.
type Settings struct {
	// Listen is a TCP address for callers with a token, such as "127.0.0.1:9472". It uses TLS, unless it is a loopback
	// address and CertFile is empty. Tokens are created over the operator's socket.
	Listen string

	// Page is the TCP address of the member's page, with TLS as for Listen. Empty means a free port of 127.0.0.1.
	// Nothing listens there until the first session is created over the operator's socket.
	Page string

	// PageFiles serves the files of that page; use Handler of package api/page. If it is nil, the member has no page.
	PageFiles http.Handler

	// Hosts holds the DNS names by which callers reach Listen and Page. IP addresses and "localhost" always work.
	Hosts []string

	// CertFile and KeyFile hold the TLS certificate in PEM, and are read again every ten seconds. Without them the
	// member creates the self-signed certificate "api.crt" in the data folder if it needs TLS.
	CertFile, KeyFile string

	// Metrics is a TCP address for /metrics, /livez and /readyz, without TLS or tokens. If it is set, the member
	// regularly tests whether the log makes progress; see docs/run/monitoring.md.
	Metrics string

	// Reload implements the call Reload. It returns the names of the changed settings that are now in force, and of
	// those that need a restart. If it is nil, the call fails.
	Reload func(ctx context.Context) (applied, needsRestart []string, err error)

	// Stop implements the call Stop. It runs in a goroutine of its own, and may call Member.Close. If it is nil, the
	// call fails.
	Stop func()
}
