package commands

import (
	"context"
	"crypto/sha256"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// BenchmarkSignFile runs the command on a sparse 4 GB file and compares that with just hashing the file.
func BenchmarkSignFile(b *testing.B) {
	c := frostfedtest.NewCluster(b, 2,
		frostfedtest.WithValidator(func(context.Context, frostfed.Request) error { return nil }),
		frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true }))
	c.EnsureKey("k", frostfed.WithSuite(frostfed.Ed25519))
	f, err := os.Create(filepath.Join(b.TempDir(), "image"))
	must.Do(b, err)
	must.Do(b, f.Truncate(4e9))
	defer f.Close()

	start := time.Now()
	if _, err := io.Copy(sha256.New(), f); err != nil {
		b.Fatal(err)
	}
	hashing := time.Since(start)

	var peak float64 // in MB
	for b.Loop() {
		cmd := exec.CommandContext(b.Context(), "frostfed", "sign", "file", f.Name(), "--key", "k",
			"--dir", c.Config("member1").Dir)
		output, err := cmd.CombinedOutput()
		if err != nil {
			b.Fatalf("%v\n%s", err, output)
		}
		must.Do(b, os.Remove(f.Name()+".sig"))
		residentKiB := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss
		peak = max(peak, float64(residentKiB)*1024/1e6)
	}

	b.ReportMetric(b.Elapsed().Seconds()/float64(b.N)/hashing.Seconds(), "x-hashing")
	b.ReportMetric(peak, "peak-MB")
	if peak >= 100 {
		b.Errorf("the command used %.0f MB, want less than 100", peak)
	}
}
