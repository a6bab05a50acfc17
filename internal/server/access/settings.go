package access

import (
	"context"
	"net/http"
)

// Settings configures the listeners. The fields are documented on Config in the public server package.
type Settings struct {
	Socket            bool
	Listen, Dashboard string
	DashboardFiles    http.Handler
	Hosts             []string
	CertFile, KeyFile string
	Metrics           string
	Reload            func(ctx context.Context, previewOnly bool) (applied, needsRestart []string, err error)
	Stop              func()
}
