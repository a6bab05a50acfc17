package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestPreflightReportsHungDrive(t *testing.T) {
	t.Parallel()
	hung := filepath.Join(kit.HungDrive(t), "dir", "file")
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	c.Stop("member1")
	dir := c.Config("member1").Dir
	file := config.Default("regtest")
	file.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	must.Do(t, file.Write(dir))

	tests := []struct {
		setting  string
		optional bool
		set      func(*config.File)
	}{
		{"recovery_copy", true, func(f *config.File) { f.RecoveryCopy = hung }},
		{"chain.cookie_file", true, func(f *config.File) { f.Chain.CookieFile = hung }},
		{"policy.validator", false, func(f *config.File) { f.Policy.Validator = []string{"/bin/sh", hung} }},
		{"pool.public_dir", false, func(f *config.File) { f.Funds.Pool.Dir = hung }},
		{"cert_file", false, func(f *config.File) {
			f.Chain.URL = "https://127.0.0.1:1"
			f.Chain.CertFile = hung
		}},
	}

	var wg sync.WaitGroup // Each case waits for a timeout, so run them concurrently.
	for _, test := range tests {
		wg.Go(func() {
			report, err := Preflight(dir, test.set)
			if test.optional {
				if err != nil {
					t.Errorf("%s: Preflight = %v, want only a warning", test.setting, err)
				}
				err = errors.Join(report.Warnings...)
			}
			if !errors.Is(err, os.ErrDeadlineExceeded) || !strings.Contains(err.Error(), test.setting) {
				t.Errorf("%s: got %v, want a timeout that mentions the setting", test.setting, err)
			}
		})
	}
	wg.Wait()
}
