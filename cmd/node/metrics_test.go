package main

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

const metricsPage = "../../docs/run/metrics.md"

// metric is what a running member says of one of its metrics.
type metric struct{ name, help, labels string }

// describe has no accessors for these.
var description = regexp.MustCompile(`^Desc\{fqName: "(frostfed_\w+)", help: (".*"), unit: "", constLabels: \{\}, variableLabels: \{(.*)\}\}$`)

// startLoneMember starts the only member of a federation as 'frostfed run' does. The caller closes it.
func startLoneMember(t *testing.T) (*node.Node, node.Dir) {
	t.Helper()
	dir, phrase := node.Dir(filepath.Join(t.TempDir(), "alice")), []byte("correct horse battery")
	cfg := node.DefaultConfig("alice", "regtest")
	cfg.Listen, cfg.Chain.URL = []string{"/ip4/127.0.0.1/tcp/0"}, "http://127.0.0.1:1" // nobody answers
	if err := node.Init(dir, cfg, phrase, keystore.WorkFast, false); err != nil {
		t.Fatal(err)
	}
	keys, err := dir.OpenKeys(phrase)
	if err != nil {
		t.Fatal(err)
	}
	card, err := node.Card(keys, cfg, time.Unix(1, 0))
	if err != nil {
		t.Fatal(err)
	}
	charter, err := membership.NewCharter("pool", cfg.Network, 1, []*membership.Card{card})
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(t.Context(), node.Options{Dir: dir, Config: cfg, Charter: charter, Keys: keys, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return n, dir
}

// memberMetrics starts a member, and asks it.
func memberMetrics(t *testing.T) []metric {
	t.Helper()
	n, _ := startLoneMember(t)
	defer n.Close()
	newHTTPMetrics(n.Registry)
	registerMetrics(n.Registry, api.Readiness(n.Daemon))
	ch := make(chan *prometheus.Desc)
	go func() {
		n.Registry.Describe(ch)
		close(ch)
	}()
	var out []metric
	for d := range ch {
		if m := description.FindStringSubmatch(d.String()); m != nil {
			help := strings.ReplaceAll(m[2][1:len(m[2])-1], `\"`, `"`)
			out = append(out, metric{m[1], help, m[3]})
		} else if strings.Contains(d.String(), `"frostfed_`) {
			t.Fatalf("not understood: %v", d)
		}
	}
	slices.SortFunc(out, func(a, b metric) int { return strings.Compare(a.name, b.name) })
	return slices.Compact(out)
}

// TestMetricsPage compares docs/run/metrics.md with a running member.
func TestMetricsPage(t *testing.T) {
	var page bytes.Buffer
	page.WriteString(`# Metrics

Generated from a running member by ` + "`go test ./cmd/node -run TestMetricsPage -update`" + `; do not edit.
[Monitoring](monitoring.md) says how to collect them, and what to do about alerts.

Names that end in ` + "`_total`" + ` are counters, which begin at 0 with each start. Amounts are in satoshi.
There are also the metrics of go-libp2p, of Go (` + "`go_*`" + `) and of the process (` + "`process_*`" + `).

| metric | labels | meaning |
|---|---|---|
`)
	for _, m := range memberMetrics(t) {
		labels := ""
		if m.labels != "" {
			labels = "`" + strings.ReplaceAll(m.labels, ",", "`, `") + "`"
		}
		fmt.Fprintf(&page, "| `%s` | %s | %s |\n", m.name, labels, m.help)
	}
	if *update {
		if err := os.WriteFile(metricsPage, page.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(metricsPage)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, page.Bytes()) {
		t.Error("docs/run/metrics.md is not what a member says; run: go test ./cmd/node -run TestMetricsPage -update")
	}
}
