package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/test/e2e/daemons"
	"github.com/frostfed/frostfed/test/testutil/kit"
)

// BenchmarkIdleMember reports the size of a release binary, and the resident memory of one of five members that have
// made a payout. The memory includes the pages of the binary, which the kernel shares among processes.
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

	fmt.Println("founding a federation, and paying")
	f := &daemons.Federation{T: b, Node: kit.NewBitcoin(b, filepath.Join(dir, "bitcoin"))}
	f.StartNode()
	for _, name := range []string{"alice", "bob", "carol", "dave", "erin"} {
		m := daemons.NewMember(b, release, name, filepath.Join(dir, name))
		m.Init(f.Node, f.Node.Addr, "--listen", freeMultiaddr(b))
		f.Members = append(f.Members, m)
	}
	f.FoundByFiles()
	f.Start()
	f.AwaitHealth()
	f.Fund(1)
	f.Pay("first")

	var status []byte
	for b.Loop() {
		status, err = os.ReadFile(fmt.Sprintf("/proc/%d/status", f.Members[1].Process.Cmd.Process.Pid))
	}
	info, statErr := os.Stat(release)
	if err != nil || statErr != nil {
		b.Fatalf("read the sizes: %v, %v", err, statErr)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(info.Size())/1e6, "MB-binary")
	for field, unit := range map[string]string{"VmRSS": "MB-resident", "RssAnon": "MB-private"} {
		kiB, _ := strconv.ParseFloat(string(regexp.MustCompile(field + `:\s+(\d+)`).FindSubmatch(status)[1]), 64)
		b.ReportMetric(kiB*1024/1e6, unit)
	}
}
