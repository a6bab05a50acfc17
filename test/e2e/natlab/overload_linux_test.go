package natlab

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

const (
	crowdSize   = 13
	overloadFor = 40 * time.Second

	// normalRate is a quarter of the members' combined uplinks, in kB/s. It must hold for two consecutive windows,
	// within settleLimit. That limit leaves room for a busy machine, and the test logs the actual time.
	normalRate  = 100
	rateWindow  = 15 * time.Second
	settleLimit = 4 * time.Minute
)

// Honest members with 256 kbit/s uplinks can only reach each other through one relay. An overload delays every
// response. Retries must not keep the links saturated once its cause is gone.
func TestOverloadEndsWithItsCause(t *testing.T) {
	level.Need(t, level.Long)
	t.Run("kubo", func(t *testing.T) {
		needKubo(t)
		f := newCrowd(t, "stock")
		f.startCrowd("--public-network", "--seed", f.startKubo(relaySite, "ed25519").tcp)
		f.throttleRelay()
	})
	t.Run("relay", func(t *testing.T) {
		f := newCrowd(t, "own")
		f.startCrowd("--seed", f.startRelay())
		f.throttleRelay()
		f.starveCPUs()
	})
	t.Run("burst", func(t *testing.T) {
		f := newCrowd(t, "burst")
		f.startCrowd("--seed", f.startRelay())
		f.sendLargeRequests()
	})
}

func newCrowd(t *testing.T, name string) *federation {
	access := map[string]natlab.Access{relaySite: natlab.Public}
	for i := range crowdSize {
		access[fmt.Sprint("m", i)] = natlab.Symmetric
	}
	return newFederation(t, name, false, access)
}

// startCrowd creates a federation without funds, generates a key, and then throttles the uplinks.
func (f *federation) startCrowd(flags ...string) {
	f.initSigners(flags...)
	f.startSigners()
	for _, m := range f.Members {
		f.shape(m.Name, "256kbit")
	}
	f.awaitNormalTraffic("setup")
}

// initSigners creates data directories for members that have no funds and approve every request.
func (f *federation) initSigners(flags ...string) {
	for _, m := range f.Members {
		m.Launch(m.Command(append([]string{"init", "--name", m.Name, "--work-factor", "10"}, flags...)...))
		if exit, log := m.Ended(); exit != 0 {
			f.T.Fatalf("%s: init exited with code %d, want 0:\n%s", m.Name, exit, log)
		}
		f.setValidator(m, true)
	}
}

func (f *federation) setValidator(m *daemons.Member, allows bool) {
	echo, err := exec.LookPath("echo")
	must.Do(f.T, err)
	m.Configure("policy.validator", fmt.Sprintf(`['%s', '{"allow":%t}']`, echo, allows))
}

// startSigners creates and starts the federation, and generates a key.
func (f *federation) startSigners() {
	f.CreateByFiles("--network", "regtest")
	f.Start()
	f.awaitAnswers()
	for _, m := range f.Members {
		m.Await("", "key", "create", "k")
	}
	f.awaitSignature()
}

// awaitAnswers waits until all members respond to each other. A stock relay has few circuits, so forwarding counts too.
func (f *federation) awaitAnswers() {
	f.Await("all members answer", func(ctx context.Context, m *daemons.Member) error {
		list, err := m.API.ListMembers(ctx, new(pb.ListMembersRequest))
		for _, other := range list.GetMembers() {
			r := other.Reachability
			if other.DisplayName != m.Name && r != pb.Member_REACHABILITY_DIRECT &&
				r != pb.Member_REACHABILITY_FORWARDED {
				return fmt.Errorf("%s is %v", other.DisplayName, r)
			}
		}
		return err
	})
}

// shape throttles a site's uplink. An empty rate removes the limit.
func (f *federation) shape(site, rate string) {
	args := "qdisc add dev wan0 root tbf burst 8k latency 200ms rate " + rate
	if rate == "" {
		args = "qdisc del dev wan0 root"
	}
	must.Do(f.T, f.lab.Router(site).Run(exec.Command("tc", strings.Fields(args)...)))
}

func (f *federation) throttleRelay() {
	f.shape(relaySite, "64kbit")
	f.mustRequest(f.Members[0], 0)
	repeat.Pause(f.T.Context(), overloadFor)
	f.shape(relaySite, "")
	f.awaitNormalTraffic("a throttled relay")
}

// starveCPUs lets only one member run at a time.
func (f *federation) starveCPUs() {
	signal := func(m *daemons.Member, s syscall.Signal) { must.Do(f.T, m.Process.Cmd.Process.Signal(s)) }
	for _, m := range f.Members {
		f.mustRequest(m, 0)
		signal(m, syscall.SIGSTOP)
	}
	for turn := range int(overloadFor / time.Second) {
		signal(f.Members[turn%crowdSize], syscall.SIGCONT)
		repeat.Pause(f.T.Context(), time.Second)
		signal(f.Members[turn%crowdSize], syscall.SIGSTOP)
	}
	for _, m := range f.Members {
		signal(m, syscall.SIGCONT)
	}
	f.awaitNormalTraffic("CPU starvation")
}

// sendLargeRequests gives each uplink as many bytes as it can carry in overloadFor.
func (f *federation) sendLargeRequests() {
	for _, m := range f.Members {
		f.mustRequest(m, 50_000)
		f.mustRequest(m, 50_000)
	}
	repeat.Pause(f.T.Context(), overloadFor)
	f.awaitNormalTraffic("a burst of large requests")
}

// request requests a signature on a new message, with a context of the given size.
func request(ctx context.Context, m *daemons.Member, size int) (*pb.SigningRequest, error) {
	payload := &pb.SigningRequest_Bip340{Message: fmt.Appendf(nil, "%32d", time.Now().UnixNano())}
	return m.API.CreateSigningRequest(ctx, &pb.CreateSigningRequestRequest{SigningRequest: &pb.SigningRequest{
		Key: "keys/k", Context: make([]byte, size), Payload: &pb.SigningRequest_Bip340_{Bip340: payload},
	}})
}

func (f *federation) mustRequest(m *daemons.Member, size int) {
	_, err := request(f.T.Context(), m, size)
	must.Do(f.T, err)
}

func (f *federation) awaitSignature() {
	f.step("they sign", func() {
		kit.Eventually(f.T, "the members sign", func(ctx context.Context) error { return sign(ctx, f.Members[0]) })
	})
}

// sign asks a member for a signature and waits for it.
func sign(ctx context.Context, m *daemons.Member) error {
	r, err := request(ctx, m, 0)
	for err == nil && r.State == pb.SigningRequest_STATE_OPEN {
		r, err = m.API.WaitSigningRequest(ctx, &pb.WaitSigningRequestRequest{Name: r.Name})
	}
	if err == nil && len(r.Result) == 0 {
		err = fmt.Errorf("the request ended in %v", r.State)
	}
	return err
}

// awaitNormalTraffic waits until the relay's traffic is low. Members that have given up also send little, so it then
// checks that they're connected and can sign.
func (f *federation) awaitNormalTraffic(after string) {
	var rates []int64
	for quiet, begin := 0, time.Now(); quiet < 2; {
		if quiet == 0 && time.Since(begin) > settleLimit {
			f.T.Fatalf("after %s the relay sent %v kB/s, want less than %d", after, rates, normalRate)
		}
		sent := f.lab.Sent(relaySite)
		since := time.Now()
		repeat.Pause(f.T.Context(), rateWindow)
		rate := (f.lab.Sent(relaySite) - sent) / time.Since(since).Milliseconds()
		rates = append(rates, rate)
		quiet++
		if rate >= normalRate {
			quiet = 0
		}
	}
	f.T.Logf("traffic is normal %v after %s: %v kB/s", time.Duration(len(rates)-2)*rateWindow, after, rates)
	f.awaitAnswers()
	f.awaitSignature()
}
