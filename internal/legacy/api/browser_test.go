package api

import (
	"flag"
	"testing"

	"github.com/frostfed/frostfed/test/browser"
)

var full = flag.Bool("full", false, "run what takes long, too")

func startBrowser(t *testing.T) *browser.Browser {
	t.Helper()
	if !*full {
		t.Skip("starts a browser; -full runs it")
	}
	return browser.New(t)
}
