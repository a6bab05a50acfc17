package p2p

import (
	"context"
	"crypto/ed25519"
	"encoding/binary"
	"io"
	"math"
	"net/netip"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-msgio/pbio"

	"github.com/frostfed/frostfed/internal/testutil/bounds"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/protocols"
)

// TestWorkOfNonMembers measures the CPU time of each action that non-members can perform, including the client's CPU
// time. It then adds up the time of as many actions as the limits allow.
func TestWorkOfNonMembers(t *testing.T) {
	level.Need(t, level.Long)
	const n = 5
	cfg := config(t, "alice", nil)
	cfg.timing.query = time.Minute // a busy machine is slow to send a query byte by byte
	alice := start(t, cfg)
	alice.HandleQueries(HistoryProtocol, func(context.Context, protocols.NodeID, []byte) []byte { return nil })

	dialed := 0
	dial := func() *rawpeer.Conn { // limits are per address, too
		dialed++
		c, err := rawpeer.Dial(t.Context(), info(t, alice),
			rawpeer.Options{From: netip.AddrFrom4([4]byte{127, 9, 1, byte(dialed)})})
		must.Do(t, err)
		return c
	}

	sigVerifyTime := measureSigVerify(t)
	total := 0.0
	measure := func(what string, maxPerSecond, count int, do func()) {
		each := float64(leastCPUTime(do)) / float64(count) / float64(sigVerifyTime)
		t.Logf("%6d %-19s in a second, each as much work as %6.3f signature checks: %5.0f", maxPerSecond, what, each,
			each*float64(maxPerSecond))
		total += each * float64(maxPerSecond)
	}

	measure("handshakes", nonMembersHandshakes, 50, func() {
		for range 50 {
			c := dial()
			if _, err := c.Protocols(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.Close()
		}
	})

	conns := 2 * maxConnsPerIP(n)
	measure("streams", nonMembersHandshakes*nonMemberStreamBurst+conns*nonMemberStreamRate, 10*100, func() {
		for range 10 {
			c := dial()
			defer c.Close()
			for range 100 {
				if s, err := c.Open(t.Context(), wireID(HistoryProtocol)); err == nil {
					s.Reset()
				} // otherwise the stream was refused, which also costs work
			}
			select {
			case <-c.Gone():
				t.Fatal("the connection was closed")
			default:
			}
		}
	})

	c := dial()
	defer c.Close()
	measure("tiny frames", nonMembersBytes/(2*readCost), MaxQuery, func() { // two reads per frame
		s, err := c.Open(t.Context(), wireID(HistoryProtocol))
		must.Do(t, err)
		query := append(binary.BigEndian.AppendUint32(nil, MaxQuery), make([]byte, MaxQuery)...)
		for i := range query {
			if _, err := s.Write(query[i : i+1]); err != nil {
				t.Fatal(err)
			}
		}
		// Alice resets the stream once she has read the whole query, so the error marks the end of her work.
		_, _ = io.Copy(io.Discard, s)
		s.Close()
	})

	measure("requests to the DHT", conns*discovery.RequestRate, 100, func() {
		s, err := c.Open(t.Context(), discovery.Protocol)
		must.Do(t, err)
		defer s.Reset()
		r, err := rawpeer.Agreed(s, discovery.Protocol)
		must.Do(t, err)

		ask := pbio.NewDelimitedWriter(s)
		answers := pbio.NewDelimitedReader(r, 256<<10)
		for i := range 100 {
			if err := ask.WriteMsg(kadpb.NewMessage(kadpb.Message_FIND_NODE,
				binary.BigEndian.AppendUint32(nil, uint32(i)), 0)); err != nil {
				t.Fatal(err)
			}
			must.Do(t, answers.ReadMsg(new(kadpb.Message)))
		}
	})

	t.Logf("total: %.0f checks at %v each", total, sigVerifyTime)
	if total > bounds.NonMembersWork {
		t.Errorf("non-members can cost as much as %.0f signature checks a second, want at most %d", total,
			bounds.NonMembersWork)
	}
}

// measureSigVerify returns how long this machine needs to verify a signature by an identity key.
func measureSigVerify(t testing.TB) time.Duration {
	t.Helper()
	const count = 500
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	message := []byte("message")
	signer := protocols.IDOf(key.Public().(ed25519.PublicKey))
	sig := ed25519.Sign(key, message)

	total := leastCPUTime(func() {
		for range count {
			if !protocols.VerifyIdentity(signer, message, sig) {
				t.Fatal("a signature does not verify")
			}
		}
	})
	return total / count
}

// leastCPUTime returns the CPU time of the fastest of three calls of do, which filters out other load.
func leastCPUTime(do func()) time.Duration {
	least := time.Duration(math.MaxInt64)
	for range 3 {
		began := cputime.Used()
		do()
		least = min(least, cputime.Used()-began)
	}
	return least
}

// In TestMemoryOfNonMembers, peers from many addresses open all the connections and streams that they can. libp2p
// accounts for their unread bytes, so its limit is added to the measured memory.
func TestMemoryOfNonMembers(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 5)
		alice := start(t, config(t, "alice", ids))

		before := heap()
		for i := range 250 {
			c, err := rawpeer.Dial(deadline(t), info(t, alice),
				rawpeer.Options{Dialer: from(t, netip.AddrFrom4([4]byte{127, 9, 1, byte(i)}))})
			if err != nil {
				continue
			}
			defer c.Close()
			for range nonMemberStreams {
				c.OpenSilent(deadline(t)) // may be refused
			}
		}
		synctest.Wait()

		held := heap() - before
		conns := len(alice.host.Network().Conns())
		t.Logf("%d connections hold %d MiB, and %d MiB unread", conns, held>>20, nonMembersMemory(len(ids))>>20)
		if conns < 30 {
			t.Errorf("non-members have only %d connections", conns)
		}
		held += nonMembersMemory(len(ids))
		if held > bounds.NonMembersMemory {
			t.Errorf("non-members can make a member hold %d MiB, want at most %d", held>>20,
				bounds.NonMembersMemory>>20)
		}
	})
}

// In TestMemoryOfOneMember, a member answers heartbeats but doesn't read anything else. The limits on its unread bytes
// in libp2p, in this package and in front of the event loop are added to the measured memory.
func TestMemoryOfOneMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bob, addrs := puppet(t, "bob", true)
		for _, p := range Channels() {
			bob.SetStreamHandler(wireID(p), func(network.Stream) {})
		}
		alice := start(t, config(t, "alice", ids, addrs...))
		alice.awaitUp(ids...)

		before := heap()
		sent := 0
		for _, p := range Channels() {
			for alice.Send(protocols.NodeID(bob.ID()), p, make([]byte, MaxFrame)) {
				sent += MaxFrame
			}
		}

		held := heap() - before
		const unread = maxMemberMemory + maxInbox*MaxFrame + bounds.MemberInbox
		t.Logf("queued %d MiB, heap grew %d MiB, up to %d MiB more may be unread", sent>>20, held>>20, unread>>20)
		if held < len(Channels())*maxQueueBytes/2 {
			t.Errorf("the heap grew only %d bytes for a member that does not read", held)
		}
		held += unread
		if held > bounds.MemberConnection {
			t.Errorf("one member can make another hold %d MiB, want at most %d", held>>20,
				bounds.MemberConnection>>20)
		}
	})
}

// heap returns the bytes of heap and stack memory that are in use.
func heap() int {
	runtime.GC()
	runtime.GC() // the second run frees objects that had finalizers
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}
