package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/test/kit"
)

// TestDashboard has Prometheus read the metrics of running members: every panel of the dashboard shows something, and the
// alerts can be evaluated.
func TestDashboard(t *testing.T) {
	f := newFederation(t)
	program, err := exec.LookPath("prometheus")
	if err == nil {
		_, err = kit.FindBitcoind() // btcd cannot mine for the pool
	}
	if err != nil {
		t.Skip(err)
	}
	f.found()
	var targets []string
	for _, m := range f.members {
		address := kit.FreeAddress(t)
		m.configure("metrics = ''", fmt.Sprintf("metrics = %q", address))
		targets = append(targets, address)
	}
	f.start()
	f.generateKey()
	f.fund()
	f.pay(f.alice, 1)
	var pool v1.GetPoolResponse
	f.alice.ok(&pool, "pool")
	if err := f.node.Call(t.Context(), new([]string), "generatetoaddress", 1, pool.Address); err != nil {
		t.Fatal(err)
	}

	alerts, err := filepath.Abs("../../deploy/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	config := f.alice.file("prometheus.yml", fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: frostfed, static_configs: [{targets: [%s]}]}]\n", alerts, strings.Join(targets, ", ")))
	p := &prometheus{T: t, address: kit.FreeAddress(t)}
	kit.Start(t, filepath.Join(f.alice.dir, "prometheus.log"), exec.Command(program, "--config.file="+config,
		"--storage.tsdb.path="+filepath.Join(f.alice.dir, "prometheus"), "--web.listen-address="+p.address), nil)

	text, err := os.ReadFile("../../deploy/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, panel := range dashboard.Panels {
		for _, query := range panel.Targets {
			// Where nothing is wrong, and before the first payday, these have nothing to show.
			quiet := slices.ContainsFunc([]string{"== 1", "_faults_", "_evidence_", "_payday_age_"}, func(s string) bool { return strings.Contains(query.Expr, s) })
			expr := strings.NewReplacer("$__rate_interval", "1m", "$instance", ".*").Replace(query.Expr)
			kit.Eventually(t, panel.Title+": "+expr, func(ctx context.Context) error {
				var data struct{ Result []any }
				err := p.ask(ctx, &data, "query?query="+url.QueryEscape(expr))
				if err == nil && (len(data.Result) == 0) != quiet {
					err = fmt.Errorf("it shows %v", data.Result)
				}
				return err
			})
		}
	}

	f.erin.kill()
	states := make(map[string]string)
	kit.Eventually(t, "all alerts are evaluated, and two of them see that erin is away", func(ctx context.Context) error {
		var data struct {
			Groups []struct {
				Rules []struct{ Name, Health, State, LastError string }
			}
		}
		err := p.ask(ctx, &data, "rules")
		for _, g := range data.Groups {
			for _, r := range g.Rules {
				states[r.Name] = r.State
				if r.Health != "ok" {
					err = errors.Join(err, fmt.Errorf("%s is %s: %s", r.Name, r.Health, r.LastError))
				}
			}
		}
		if err == nil && (states["FrostfedDown"] != "pending" || states["FrostfedMemberAway"] != "pending") {
			err = fmt.Errorf("the alerts are %v", states)
		}
		return err
	})
}

// prometheus is asked over HTTP.
type prometheus struct {
	*testing.T
	address string
}

func (p *prometheus) ask(ctx context.Context, data any, what string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.address+"/api/v1/"+what, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return err
	}
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	return nil
}
