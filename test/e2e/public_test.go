package e2e

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/test/kit"
	"github.com/frostfed/frostfed/test/stranger"
)

var knocks = flag.Int("knock", 1000, "how many strangers knock in TestPublicFederation")

// strangersPerMinute knock at each member.
const strangersPerMinute = 1000

// TestPublicFederation is a federation whose members know two seeds, their charter, in
// which nobody has an address, and nothing else. Somebody who knows the seeds and the
// federation's ID finds it. Both seeds are lost; then strangers come to every member,
// each under a new identity and from a new address. It pays all the while, and a
// member that is killed comes back.
func TestPublicFederation(t *testing.T) {
	f := newFederation(t)
	seeds := []*bootstrap{f.bootstrap("one"), f.bootstrap("two")}
	for _, m := range f.members {
		m.seeds = []string{seeds[0].addr, seeds[1].addr}
	}
	f.found()
	f.start()
	f.findable()
	f.generateKey()
	f.fund()
	f.pay(f.alice, 1)
	for _, s := range seeds {
		s.Kill(t)
	}
	f.pay(f.bob, 2)
	f.goesOn(f.knock(), 3)
}

// bootstrap is a node that is no member.
type bootstrap struct {
	*kit.Process
	addr string
}

func (f *federation) bootstrap(name string) *bootstrap {
	f.Helper()
	program, err := frostfed()
	if err != nil {
		f.Fatal(err)
	}
	dir := f.alice.dir + "-seed-" + name
	if err := os.Mkdir(dir, 0o700); err != nil {
		f.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(kit.FreeAddress(f.T))
	log := filepath.Join(dir, "log")
	b := &bootstrap{Process: kit.Start(f.T, log, exec.Command(program, "bootstrap", "--dir", dir, "--json", "--listen", "/ip4/"+host+"/tcp/"+port), nil)}
	kit.Eventually(f.T, "a seed says where it is", func(context.Context) error {
		text, err := os.ReadFile(log)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			var said struct{ Seeds []string }
			if json.Unmarshal([]byte(line), &said) == nil && len(said.Seeds) > 0 {
				b.addr = said.Seeds[0]
				return nil
			}
		}
		return fmt.Errorf("it says %s", text)
	})
	return b
}

// findable makes sure that the ID of the federation and the seeds are enough to find
// all members.
func (f *federation) findable() {
	f.Helper()
	var charter struct{ FederationID string }
	f.alice.ok(&charter, "charter", "show")
	want := make(map[string]bool)
	for _, m := range f.members {
		want[m.peerID()] = true
	}
	begin := time.Now()
	kit.Eventually(f.T, "the federation is found", func(ctx context.Context) error {
		var found struct {
			Peers []struct {
				Peer    string
				Answers bool
			}
		}
		args := []string{"find", charter.FederationID}
		for _, s := range f.alice.seeds {
			args = append(args, "--seed", s)
		}
		if err := f.alice.try(ctx, &found, args...); err != nil {
			return err
		}
		answer := 0
		for _, p := range found.Peers {
			if !want[p.Peer] {
				f.Errorf("found %s, who is no member", p.Peer)
			}
			if p.Answers {
				answer++
			}
		}
		if answer != len(want) {
			return fmt.Errorf("%d answer of %v", answer, found)
		}
		return nil
	})
	f.Logf("found by its ID within %.1f s", time.Since(begin).Seconds())
}

// goesOn pays the lists from a week on until enough strangers came, and kills a member
// and has it back meanwhile.
func (f *federation) goesOn(crowd *crowd, week int) {
	f.Helper()
	began, payouts := time.Now(), 0
	for ; int(crowd.came.Load()) < *knocks || payouts < len(f.members); payouts++ {
		down := f.members[payouts%len(f.members)]
		down.kill()
		f.pay(f.members[(payouts+1)%len(f.members)], week+payouts)
		down.start()
		f.connected()
	}
	took := time.Since(began)
	came, in := crowd.disperse()
	f.Logf("%d payouts in %.0f s, each with one member down, while %d strangers came and %d of them got in", payouts, took.Seconds(), came, in)
	if in == 0 {
		f.Error("no stranger got in: where did they knock?")
	}
}

// crowd is the strangers that knock.
type crowd struct {
	stop     func()
	wait     sync.WaitGroup
	came, in atomic.Int64
}

// disperse sends them home, and returns how many came and how many were let in.
func (c *crowd) disperse() (came, in int) {
	c.stop()
	c.wait.Wait()
	return int(c.came.Load()), int(c.in.Load())
}

// knock lets strangers come to all members until disperse.
func (f *federation) knock() *crowd {
	f.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c := &crowd{stop: cancel}
	f.Cleanup(func() { c.disperse() })
	for i, m := range f.members {
		id, err := peer.Decode(m.peerID())
		if err != nil {
			f.Fatal(err)
		}
		host, port, _ := net.SplitHostPort(m.listen)
		to := peer.AddrInfo{ID: id, Addrs: []multiaddr.Multiaddr{multiaddr.StringCast("/ip4/" + host + "/tcp/" + port)}}
		c.wait.Go(func() {
			next := time.NewTicker(time.Minute / strangersPerMinute)
			defer next.Stop()
			for n := 0; ; n++ {
				select {
				case <-next.C:
				case <-ctx.Done():
					return
				}
				from := netip.AddrFrom4([4]byte{127, byte(100 + i), byte(n >> 8), byte(n)})
				c.came.Add(1)
				c.wait.Go(func() { c.visit(ctx, to, from, n) })
			}
		})
	}
	return c
}

// visit is what one stranger does: it looks for somebody in the DHT, tries to speak
// as a member, and stays for a while.
func (c *crowd) visit(ctx context.Context, to peer.AddrInfo, from netip.Addr, n int) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := stranger.Dial(ctx, to, stranger.Options{From: from, Answer: func(s network.MuxedStream) {
		if n%2 == 0 {
			s.Reset() // others leave it unanswered
		}
	}})
	if err != nil {
		return
	}
	defer s.Close()
	c.in.Add(1)
	find := append([]byte{38, 0x08, 0x04, 0x12, 34, 0x12, 32}, make([]byte, 32)...) // FIND_NODE
	rand.Read(find[7:])
	say := func(p protocol.ID, data []byte) {
		if out, err := s.Open(ctx, p); err == nil {
			out.Write(data) // fails if it was reset already
		}
	}
	say("/frostfed/kad/1.0.0", find)
	member := protocol.ID(p2p.Prefix + string(channels[n%len(channels)]))
	say(member, append(binary.BigEndian.AppendUint32(nil, uint32(len(find))), find...))
	select {
	case <-s.Gone():
	case <-ctx.Done():
	}
}
