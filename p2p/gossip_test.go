package p2p

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/protocols"
)

// testRecords implements a test-only address record format: "record ID ISSUED ADDR...".
type testRecords struct{ self peer.ID }

// recordClock makes each address record newer than all earlier ones.
var recordClock atomic.Uint64

func (r testRecords) Own(addrs []string, after uint64) (string, uint64, error) {
	issued := max(recordClock.Add(1), after+1)
	return recordText(r.self, issued, addrs...), issued, nil
}

// recordText returns an address record in the format of testRecords.
func recordText(id peer.ID, issued uint64, addrs ...string) string {
	return strings.Join(append([]string{"record", id.String(), fmt.Sprint(issued)}, addrs...), " ")
}

func (testRecords) Read(text string) (protocols.NodeID, uint64, []string, error) {
	f := strings.Fields(text)
	if len(f) < 3 || f[0] != "record" {
		return "", 0, nil, errors.New("not an address record")
	}
	owner, timestamp, addrs := f[1], f[2], f[3:]

	id, err := peer.Decode(owner)
	if err != nil {
		return "", 0, nil, err
	}
	issued, err := strconv.ParseUint(timestamp, 10, 64)
	return protocols.NodeID(id), issued, addrs, err
}

// gossipConfig is like config, but the node also exchanges address records.
func gossipConfig(tb testing.TB, name string, members []peer.ID, seeds ...string) Config {
	cfg := config(tb, name, members, seeds...)
	_, self := key(tb, name)
	cfg.AddrRecords = testRecords{self}
	return cfg
}

// recordItem returns the gossip item for an address record.
func recordItem(record string) []byte {
	const itemRecord = 2 // as in package discovery
	return append([]byte{itemRecord}, record...)
}

// recordOf returns the timestamp and the addresses of the newest address record of a member that n would gossip.
func (n *node) recordOf(id peer.ID) (issued uint64, addrs []string) {
	for _, item := range n.finder.Items(id) {
		of, at, list, err := testRecords{}.Read(string(item[1:])) // items of other kinds do not parse
		if err == nil && peer.ID(of) == id && at >= issued {
			issued, addrs = at, list
		}
	}
	return issued, addrs
}

// Gossip works without a DHT. Bob changes his address while Carol is offline. Carol can then reach only Alice, who
// sends her Bob's new address record.
func TestMemberIntroducesMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		alice := start(t, gossipConfig(t, "alice", ids))
		saved := &memBook{saved: make(map[protocols.NodeID][]string)}
		carolConfig := gossipConfig(t, "carol", ids, alice.Addrs()[0])
		carolConfig.AddrBook = saved
		carolConfig.Reachability = ReachPrivate // no DHT server, and alice will not be asked
		bob := start(t, gossipConfig(t, "bob", ids, alice.Addrs()[0]))
		carol := start(t, carolConfig)
		for _, n := range []*node{alice, bob, carol} {
			n.awaitUp(ids...)
		}

		eventually(t, "carol has saved bob's address record", func() bool {
			saved.mu.Lock()
			defer saved.mu.Unlock()
			return slices.ContainsFunc(saved.saved[bob.ID()], func(line string) bool {
				return strings.HasPrefix(line, "record ")
			})
		})

		// While Carol is offline, Bob restarts on another port.
		carol.stop()
		bob.stop()
		movedBob := start(t, gossipConfig(t, "bob", ids, alice.Addrs()[0]))
		alice.awaitCount(PeerUp{bob.ID()}, 2)

		// Carol returns with only his old address in her address book.
		carol = start(t, carolConfig)
		carol.awaitUp(ids...)
		eventually(t, "carol learns bob's address from his address record", func() bool {
			_, addrs := carol.recordOf(bob.self)
			return slices.Contains(addrs, movedBob.host.Addrs()[0].String())
		})
	})
}

// Each member learns the address record of every other, even of those to which it cannot connect, and gets only a few
// copies. That holds whether the members start together or one after another.
func TestAddressRecordsReachAllMembers(t *testing.T) {
	level.Need(t, level.CI)
	names := []string{"alice", "bob", "carol", "dave", "erin"}
	const hub = 2 // Carol is the center of the star
	topologies := []struct {
		name     string
		isLinked func(a, b int) bool
		copies   int // how many times a member may receive each address record, on average
	}{
		{"full mesh", func(int, int) bool { return true }, 2},
		{"star", func(a, b int) bool { return a == hub || b == hub }, 6},
		{"chain", func(a, b int) bool { return a == b+1 || b == a+1 }, 6},
	}
	var ids []peer.ID
	for _, name := range names {
		_, id := key(t, name)
		ids = append(ids, id)
	}
	address := func(i int) []string { return []string{fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", 9000+i)} }

	for _, topology := range topologies {
		for _, pause := range []time.Duration{0, 5 * time.Second} {
			run := func(t *testing.T) {
				var nodes []*node
				for i, name := range names {
					cfg := gossipConfig(t, name, ids)
					cfg.timing = defaultTiming
					cfg.Listen = address(i)
					cfg.MemberAddrs = make(map[peer.ID][]string)
					for j, id := range ids {
						if topology.isLinked(i, j) {
							cfg.Neighbors = append(cfg.Neighbors, id)
							cfg.MemberAddrs[id] = address(j)
						}
					}
					nodes = append(nodes, start(t, cfg))
					<-time.After(pause)
				}
				<-time.After(15 * time.Second)

				for i, n := range nodes {
					for j, id := range ids {
						if issued, _ := n.recordOf(id); issued == 0 {
							t.Errorf("%s has no address record of %s", names[i], names[j])
						}
					}
					got := counter(t, n.metrics.addrRecords.WithLabelValues("new")) +
						counter(t, n.metrics.addrRecords.WithLabelValues("known"))
					if want := topology.copies * (len(ids) - 1); int(got) > want {
						t.Errorf("%s received %v address records, want at most %d", names[i], got, want)
					}
				}
			}
			t.Run(fmt.Sprintf("%s, %v apart", topology.name, pause), func(t *testing.T) { inVirtualTime(t, run) })
		}
	}
}

// A new address record that does not come from its owner is forwarded to all members. A member that keeps signing new
// address records must not be able to cause unlimited gossip.
func TestManyAddressRecordsOfOneMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 4)
		alice := start(t, gossipConfig(t, "alice", ids))
		bob := start(t, gossipConfig(t, "bob", ids, alice.Addrs()[0]))
		alice.awaitUp(ids[:2]...)
		bob.awaitUp(ids[:2]...)

		received := func() float64 {
			n := 0.0
			for _, outcome := range []string{"new", "known", "limited"} {
				n += counter(t, bob.metrics.addrRecords.WithLabelValues(outcome))
			}
			return n
		}

		// Carol keeps sending Alice new records for Dave, each in a separate round.
		carol, dave := ids[2], ids[3]
		before := received()
		for range 100 {
			alice.finder.HandleItem(carol, recordItem(recordText(dave, recordClock.Add(1), "/ip4/51.15.1.2/tcp/1")))
			<-time.After(2 * fast.discovery.Gossip)
		}

		const limit = 4 * 8 // package discovery passes on a burst of 8 records for each of the 4 members
		if n := received() - before; n == 0 || n > limit {
			t.Errorf("bob received %v address records, want 1 to %d", n, limit)
		}
	})
}

// A hookedStore calls onSave instead of saving, so that a test can act in the middle of Finder.HandleItem.
type hookedStore struct {
	discovery.Store
	onSave func()
}

func (b *hookedStore) Save(protocols.NodeID, []string) error {
	b.onSave()
	return nil
}

// Bob is removed from the members while Alice is saving his address record. She must cope with his link being gone, and
// must not count the record as a fault.
func TestMemberLeavesWhileItsAddressRecordIsSaved(t *testing.T) {
	_, ids := roster(t, 2)
	book := &hookedStore{Store: &memBook{}}
	cfg := gossipConfig(t, "alice", ids)
	cfg.AddrBook = book
	alice := start(t, cfg)
	book.onSave = func() {
		if err := alice.SetMembers(nil); err != nil {
			t.Error(err)
		}
	}

	if !alice.finder.HandleItem(ids[1], recordItem(recordText(ids[1], 10, "/ip4/51.15.1.2/tcp/1"))) {
		t.Error("a valid address record was refused")
	}
	if alice.link(ids[1]) != nil {
		t.Fatal("bob is still a member")
	}
}

// After its clock was set back, a member must still be able to issue an address record that peers accept as the newest.
func TestOwnOlderAddressRecord(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, gossipConfig(t, "alice", ids))

		// Bob sends back a record that Alice signed while her clock was far ahead.
		ahead := recordClock.Load() + 1_000_000
		alice.finder.HandleItem(ids[1], recordItem(recordText(ids[0], ahead, "/ip4/51.15.1.2/tcp/1")))
		eventually(t, "she signs a newer one", func() bool {
			issued, _ := alice.recordOf(alice.self)
			return issued > ahead
		})
	})
}

// Private network addresses are only shared with members.
func TestPrivateAddressesAreForMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		lan := ma.StringCast("/ip4/192.168.7.7/tcp/9470")
		cfg := gossipConfig(t, "alice", ids)
		cfg.AllowLoopback = false
		cfg.Reachability = ReachPublic
		cfg.Announce = []string{lan.String(), "/ip4/51.15.1.2/tcp/9470"}
		alice := start(t, cfg)

		// Eve is not a member, and identify shows her only the public address.
		eve := nonMember(t, "eve")
		at := peer.AddrInfo{
			ID:    alice.self,
			Addrs: ma.FilterAddrs(alice.host.Network().ListenAddresses(), manet.IsIPLoopback),
		}
		must.Do(t, eve.Connect(deadline(t), at))
		eventually(t, "eve learns the public address", func() bool {
			return ma.Contains(eve.Peerstore().Addrs(alice.self), ma.StringCast("/ip4/51.15.1.2/tcp/9470"))
		})
		if ma.Contains(eve.Peerstore().Addrs(alice.self), lan) {
			t.Error("a non-member learned the private address")
		}

		// Alice's signed address record leaves out the private address too.
		var addrs []string
		eventually(t, "she has a record", func() bool {
			_, addrs = alice.recordOf(alice.self)
			return len(addrs) > 0
		})
		if slices.Contains(addrs, lan.String()) {
			t.Error("the address record contains the private address")
		}

		// Bob is a member. He gets the private address by gossip, and may dial it, but only to reach Alice.
		bobConfig := gossipConfig(t, "bob", ids)
		bobConfig.AllowLoopback = false
		bobConfig.Reachability = ReachPublic
		bobConfig.MemberAddrs = map[peer.ID][]string{alice.self: {at.Addrs[0].String()}}
		bob := start(t, bobConfig)
		bob.awaitUp(ids...)
		eventually(t, "bob learns the private address", func() bool {
			return ma.Contains(bob.finder.Addrs(alice.self), lan)
		})
		if !bob.finder.IsTrustedAddr(alice.self, lan) {
			t.Error("the private address is not trusted for alice")
		}
		if bob.finder.IsTrustedAddr(eve.ID(), lan) {
			t.Error("the private address is trusted for eve")
		}
	})
}

// An untrusted peer cannot make this node dial machines in its private network.
func TestPrivateAddressesAreNotDialed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		cfg := config(t, "alice", nil)
		cfg.AllowLoopback = false
		alice := start(t, cfg)
		mallory := nonMember(t, "mallory")
		must.Do(t, mallory.Network().Listen(ma.StringCast("/ip4/127.0.0.1/tcp/0")))

		err := alice.paths.Dial(deadline(t), peer.AddrInfo{ID: mallory.ID(), Addrs: mallory.Addrs()})
		if err == nil || alice.paths.Connected(mallory.ID()) {
			t.Fatal("alice dialed a private address from a non-member")
		}
		if got := counter(t, alice.metrics.limited.WithLabelValues("private_address")); got == 0 {
			t.Error("the refused dial was not counted")
		}
	})
}
