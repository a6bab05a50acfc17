//go:build linux

package library

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/opaque"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/virtualnet"
)

var sizes = flag.String("members", "", "sizes of the federations in TestScale, in rising order, such as 4,16")

const (
	// roundTrip is the same as in the simulator's benchmarks.
	roundTrip = 100 * time.Millisecond

	// aftermath is how long after a step traffic and CPU time still count toward it. It covers address gossip, and the
	// polling interval of a 100-member cluster.
	aftermath = 5 * time.Second
)

// TestScale benchmarks complete nodes, including Noise, yamux, the DHT and their databases. Only the clock and TCP are
// virtual. Computation takes no virtual time, so one machine can run any number of members without timeouts. It's a
// test because package synctest doesn't accept a testing.B.
//
// With -v, it prints each step's result using the same format and names as BenchmarkScale in internal/sim.
func TestScale(t *testing.T) {
	if *sizes == "" {
		level.Need(t, level.CI)
	}

	// Each node checks that its address is free on the real machine. Holding the port keeps other processes from
	// binding it on all addresses.
	reserved, err := net.Listen("tcp", "127.0.0.1:0")
	must.Do(t, err)
	defer reserved.Close()
	port := reserved.Addr().(*net.TCPAddr).Port

	for text := range strings.SplitSeq(cmp.Or(*sizes, "4"), ",") {
		size, err := strconv.Atoi(text)
		must.Do(t, err)
		synctest.Test(t, func(t *testing.T) {
			c := &crowd{t: t, size: size, port: port, internet: virtualnet.New(roundTrip / 2)}
			c.run()
		})
	}
}

// A crowd is a federation whose steps are measured.
type crowd struct {
	t        *testing.T
	size     int
	port     int // shared by all members
	internet *virtualnet.Internet
	keys     keyWatcher

	baseHeap uint64   // heap size before any member starts
	before   counters // at the start of the current step
}

// counters holds totals for all members.
type counters struct {
	at            time.Time
	cpu           time.Duration
	sent, payload int64
}

func (c *crowd) run() {
	c.baseHeap = liveMemory().HeapAlloc
	c.before = c.count()

	ctx := c.t.Context()
	err := frostfedtest.Run(ctx, c.size, func(cluster *frostfedtest.Cluster) error {
		c.finish("setup", c.awaitKey())

		key := cluster.EnsureKey("benchmark")
		c.finish("key", time.Now())

		cluster.Replace(cluster.Names()[c.size-1])
		c.finish("replacement", c.awaitKey())

		if _, err := key.Sign(ctx, make([]byte, 32)); err != nil {
			return err
		}
		c.finish("signature", time.Now())
		return nil
	}, frostfedtest.WithConfig(c.configure))
	must.Do(c.t, err)
}

// configure gives a member its own IP address. The others learn it from the member's card, as daemons do.
func (c *crowd) configure(name string, cfg *frostfed.Config) {
	cfg.Listen = []string{fmt.Sprintf("/ip4/127.%s.0.1/tcp/%d", strings.TrimPrefix(name, "member"), c.port)}
	cfg.Seeds = nil
	cfg.Logger = slog.New(slog.NewTextHandler(&c.keys, nil))
	opaque.Set(cfg, member.Overrides{Network: peering.Overrides{Transport: c.internet.Transport()}})
}

func (c *crowd) count() counters {
	return counters{
		at:      time.Now(),
		cpu:     cputime.Used(),
		sent:    c.internet.Sent(),
		payload: c.internet.Payload(),
	}
}

// awaitKey waits until a full aftermath passes without a key becoming usable on any member. It returns the last time
// that one did.
func (c *crowd) awaitKey() time.Time {
	last := c.before.at
	for {
		<-time.After(time.Until(last.Add(aftermath)))
		newest := c.keys.lastUsable()
		if !newest.After(last) {
			return last
		}
		last = newest
	}
}

// finish reports a step that ended at the given time, and starts the next one. The figures are per-member averages,
// except for virtual time and the process's peak resident memory.
func (c *crowd) finish(step string, ended time.Time) {
	<-time.After(time.Until(ended.Add(aftermath)))
	after := c.count()
	took := ended.Sub(c.before.at)
	if took < 2*roundTrip {
		c.t.Errorf("%s took %v, want at least two round trips", step, took)
	}
	if after.payload == c.before.payload {
		c.t.Errorf("%s didn't use the virtual network", step)
	}

	if testing.Verbose() {
		n := int64(c.size)
		memory := liveMemory()
		fmt.Printf("BenchmarkMembers/n=%d/step=%s\t1\t%.3f virtual-s\t%.4f cpu-s\t%d sent-B\t%d payload-B\t"+
			"%d heap-B\t%d stack-B\t%d peak-B\n",
			n, step, took.Seconds(),
			(after.cpu-c.before.cpu).Seconds()/float64(n),
			(after.sent-c.before.sent)/n,
			(after.payload-c.before.payload)/n,
			int64(memory.HeapAlloc-c.baseHeap)/n,
			int64(memory.StackInuse)/n,
			peakMemory(c.t))
	}
	c.before = c.count()
}

// A keyWatcher reads all members' logs. A large cluster only polls its members every few seconds, so its methods return
// too late to show when a step ended.
type keyWatcher struct {
	mu   sync.Mutex
	last time.Time
}

func (w *keyWatcher) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.Contains(string(line), "is usable") {
		w.last = time.Now()
	}
	return len(line), nil
}

// lastUsable returns the last time at which a key became usable at any member.
func (w *keyWatcher) lastUsable() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last
}

// peakMemory returns this process's peak resident memory in bytes.
func peakMemory(t *testing.T) int64 {
	var usage syscall.Rusage
	must.Do(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return int64(usage.Maxrss) << 10 //nolint:unconvert // The field has 32 bits on some processors.
}
