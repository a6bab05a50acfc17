package e2e

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// BenchmarkPayoutUnderFlood measures rule timing-7 with real daemons. One of four members withholds its votes and
// floods the others with a single log message. The results compare payouts against those made while that member is just
// down, and report a victim's CPU load and peak memory growth. Run it with -benchtime 5x.
func BenchmarkPayoutUnderFlood(b *testing.B) {
	dir, err := os.MkdirTemp(scratch, "")
	if err != nil {
		b.Fatal(err)
	}
	f := &federation{&daemons.Federation{T: b, Node: kit.NewBitcoin(b, filepath.Join(dir, "bitcoin"))}, dir}
	f.StartNode()

	addrs := make(map[peer.ID][]string)
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		m := f.process(name)
		addr := freeMultiaddr(b)
		m.Init(f.Node, f.Node.Addr, "--listen", addr)
		f.Members = append(f.Members, m)
		addrs[m.PeerID()] = []string{addr}
	}
	f.launch(20)
	victim, flooder := f.Members[0], f.Members[3]
	flooder.Kill()

	payouts := 0
	pay := func() {
		payouts++
		f.Pay(fmt.Sprint("payout-", payouts))
	}
	pay()
	start := time.Now()
	for range 5 {
		pay()
	}
	calm := time.Since(start) / 5
	memory := victim.Memory("VmHWM")

	wrongSignature := ed25519.Sign(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), nil)
	cases := []struct {
		name     string
		message  []byte
		isCostly bool // whether it's sure to use up the flooder's budget
	}{
		{"none", nil, false},                 // measures the cost of timeouts for a connected but silent member
		{"valid", []byte{5, 0, 0, 0}, false}, // the extent of an empty history
		{"malformed", []byte{0}, false},
		{"forged", slices.Concat([]byte{2, 1}, make([]byte, 22), wrongSignature), true},  // a command in committee 1
		{"vote", slices.Concat([]byte{1, 1, 1}, make([]byte, 34), wrongSignature), true}, // a prevote in committee 1
	}
	for _, c := range cases {
		b.Run(c.name, func(b *testing.B) {
			f.T = b
			flood(b, flooder, addrs, c.message)
			used := victim.CPUTime()
			for b.Loop() {
				pay()
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/float64(calm), "times-slower")
			b.ReportMetric(float64(victim.Memory("VmHWM")-memory)/1e6, "MB-more")
			b.ReportMetric(float64(victim.CPUTime()-used)/float64(b.Elapsed()), "cores")

			status, err := victim.API.GetStatus(b.Context(), new(pb.GetStatusRequest))
			isOverBudget := func(w *pb.Wait) bool { return w.Reason == pb.Wait_REASON_OVER_BUDGET }
			if c.isCostly && !slices.ContainsFunc(status.GetWaits(), isOverBudget) {
				b.Errorf("status did not show the flood: %v, %v", status.GetWaits(), err)
			}
		})
	}
}

// flood takes over a stopped member's identity and floods the others until the benchmark ends. It returns once they all
// acknowledge its messages.
func flood(b *testing.B, m *daemons.Member, addrs map[peer.ID][]string, message []byte) {
	keys, err := datadir.Dir(m.Dir).Keys([]byte("correct horse battery"))
	must.Do(b, err)
	cfg := p2p.Config{MemberAddrs: addrs, AllowLoopback: true}
	cfg.Listen = addrs[m.PeerID()]
	cfg.Identity, err = crypto.UnmarshalEd25519PrivateKey(keys.Identity)
	must.Do(b, err)

	a := &attacker{message: message, victims: make(map[protocols.NodeID]bool), isHeard: make(chan struct{}, 1)}
	a.acked, err = acked.New(acked.Config{Self: m.Card().NodeID()})
	must.Do(b, err)
	for id := range addrs {
		if id != m.PeerID() {
			cfg.Members = append(cfg.Members, id)
			a.victims[protocols.NodeID(id)] = false
			must.Do(b, a.acked.Add(protocols.NodeID(id), uint64(time.Now().UnixNano())))
		}
	}

	a.host, err = p2p.New(b.Context(), cfg)
	must.Do(b, err)
	var running sync.WaitGroup
	running.Go(func() { a.run(b.Context()) })
	b.Cleanup(func() {
		running.Wait()
		must.Do(b, a.host.Close())
	})

	select {
	case <-a.isHeard:
	case <-time.After(kit.WaitTimeout):
		b.Fatal("the flood did not arrive")
	}
}

// An attacker keeps its send windows to the victims full. If its message is malformed, it also sends 6 MB/s of
// malformed frames.
type attacker struct {
	host    *p2p.Host
	acked   *acked.Machine
	message []byte
	victims map[protocols.NodeID]bool // true once the victim has acknowledged a message
	isHeard chan struct{}             // receives a value once every victim has
}

func (a *attacker) run(ctx context.Context) {
	start := time.Now()
	tick := time.Tick(10 * time.Millisecond)
	junk := make([]byte, 60_000)
	now := func() protocols.Time { return protocols.Time(time.Since(start).Milliseconds()) + 1 }
	for {
		select {
		case <-ctx.Done():
			return
		case event := <-a.host.Events():
			switch event := event.(type) {
			case p2p.Frame:
				a.acked.Step(now(), event.From, event.Protocol, event.Body)
			case p2p.PeerUp:
				a.acked.PeerUp(now(), event.ID)
			}
		case <-tick:
			a.refill(now(), junk)
			for _, e := range a.acked.Tick(now()).Send {
				a.host.Send(e.To, e.Protocol, e.Body)
			}
		}
	}
}

func (a *attacker) refill(now protocols.Time, junk []byte) {
	isHeard := true
	for id := range a.victims {
		stats, _ := a.acked.Stats(id)
		a.victims[id] = a.victims[id] || stats.Measured
		isHeard = isHeard && a.victims[id]

		if !a.victims[id] && !stats.Owes && a.message == nil {
			a.acked.Send(now, id, protocols.Log, []byte{0})
		}
		if a.message != nil && !stats.Owes {
			for range 2000 {
				a.acked.Send(now, id, protocols.Log, a.message)
			}
		}
		if len(a.message) == 1 {
			a.host.Send(id, protocols.Module, junk)
		}
	}

	if isHeard && len(a.isHeard) == 0 {
		a.isHeard <- struct{}{}
	}
}
