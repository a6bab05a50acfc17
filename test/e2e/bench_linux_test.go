package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

// BenchmarkIdleMember reports the size of a release binary, and the resident memory of one of five members after a
// payout. The memory includes the binary's pages, which the kernel shares between processes.
func BenchmarkIdleMember(b *testing.B) {
	dir, err := os.MkdirTemp(scratch, "")
	if err != nil {
		b.Fatal(err)
	}
	release := filepath.Join(dir, "frostfed")
	fmt.Println("building a release binary")
	build := exec.Command("go", "build", "-tags=release", "-ldflags=-s -w", "-o", release, "../../cmd/node")
	if output, err := build.CombinedOutput(); err != nil {
		b.Fatalf("build a release binary: %v\n%s", err, output)
	}

	fmt.Println("creating a federation and paying")
	f := &daemons.Federation{T: b, Node: kit.NewBitcoin(b, filepath.Join(dir, "bitcoin"))}
	f.StartNode()
	for _, name := range []string{"alice", "bob", "carol", "dave", "erin"} {
		m := daemons.NewMember(b, release, name, filepath.Join(dir, name))
		m.Init(f.Node, f.Node.Addr, "--listen", freeMultiaddr(b))
		f.Members = append(f.Members, m)
	}
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()
	f.Fund(1)
	f.Pay("first")

	info, err := os.Stat(release)
	if err != nil {
		b.Fatal(err)
	}
	var resident, private int
	for b.Loop() {
		resident, private = f.Members[1].Memory("VmRSS"), f.Members[1].Memory("RssAnon")
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(info.Size())/1e6, "MB-binary")
	b.ReportMetric(float64(resident)/1e6, "MB-resident")
	b.ReportMetric(float64(private)/1e6, "MB-private")
}
