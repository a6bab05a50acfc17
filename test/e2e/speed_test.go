package e2e

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "github.com/frostfed/frostfed/api/v1"
)

var payments = flag.Int("payments", 0, "how many payments TestPaymentTime measures")

// TestPaymentTime prints how long 'frostfed pay FILE --wait' takes when its consent is the one that was
// missing: five processes on loopback, and the start of the command itself, which 'frostfed status' shows.
func TestPaymentTime(t *testing.T) {
	if *payments == 0 {
		t.Skip("measures as many payments as -payments says")
	}
	f := newFederation(t)
	f.found()
	f.start()
	f.generateKey()
	f.fund()
	measure := func(into any, args ...string) time.Duration {
		begin := time.Now()
		f.erin.ok(into, args...)
		return time.Since(begin)
	}
	idle := f.resident()
	var pay, status []time.Duration
	for week := 1; week <= *payments; week++ {
		for _, m := range f.members[:threshold-1] {
			m.ok(new(v1.AddPayoutListResponse), "payouts", "add", f.payoutFile(m, week))
		}
		file := f.payoutFile(f.erin, week)
		f.connected() // the others have spoken
		status = append(status, measure(new(v1.GetStatusResponse), "status"))
		var signed v1.Request
		pay = append(pay, measure(&signed, "pay", file, "--wait"))
		if signed.State != v1.RequestState_REQUEST_STATE_SIGNED {
			t.Fatalf("%v", &signed)
		}
	}
	for name, times := range map[string][]time.Duration{"pay --wait": pay, "status": status} {
		slices.Sort(times)
		t.Logf("%-10s  median %v, from %v to %v", name, times[len(times)/2].Round(time.Millisecond), times[0].Round(time.Millisecond), times[len(times)-1].Round(time.Millisecond))
	}
	// As a benchmark prints, for test/speed.
	fmt.Printf("BenchmarkProcesses %d %.3g pay-ms %.3g idle-MB\n", *payments, float64(pay[len(pay)/2])/1e6, idle)
	f.stop()
}

// resident is the memory of alice's process, with what it uses of the program's file, in MB.
func (f *federation) resident() float64 {
	f.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", f.alice.process.Cmd.Process.Pid))
	if err != nil {
		f.Skipf("needs Linux, where /proc tells how much memory a process takes: %v", err)
	}
	_, after, _ := strings.Cut(string(status), "VmRSS:")
	kilobytes, err := strconv.Atoi(strings.Fields(after)[0])
	if err != nil {
		f.Fatal(err)
	}
	return float64(kilobytes<<10) / 1e6
}
