package p2p

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// room is like config, but leaves capacity for more members.
func room(tb testing.TB, name string, members []peer.ID, seeds ...string) Config {
	cfg := config(tb, name, members, seeds...)
	cfg.Capacity = 8
	return cfg
}

func contact(n *node) Member { return Member{ID: n.ID(), Addrs: n.Addrs()} }

func (n *node) setMembers(members ...*node) {
	n.tb.Helper()
	var list []Member
	for _, m := range members {
		list = append(list, contact(m))
	}
	must.Do(n.tb, n.SetMembers(list))
}

// downs counts the PeerDown events so far for a member.
func (n *node) downs(of *node) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	count := 0
	for _, e := range n.seen {
		if same(e, PeerDown{ID: of.ID()}) {
			count++
		}
	}
	return count
}

func TestMembersComeAndGo(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, room(t, "alice", ids))
		bob := start(t, room(t, "bob", ids, alice.Addrs()[0]))
		carol := start(t, room(t, "carol", ids, alice.Addrs()[0]))
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)
		eventually(t, "carol learns that she is not a member", func() bool {
			return carol.Peers()[0].LastError == errRefused.Error()
		})

		// Carol becomes a member, and her existing connection is reused.
		alice.setMembers(alice, bob, carol)
		bob.setMembers(alice, bob, carol)
		for _, n := range []*node{alice, bob, carol} {
			n.awaitUp(alice.self, bob.self, carol.self)
		}
		for _, n := range []*node{alice, bob} {
			if !carol.Send(n.ID(), protocols.Echo, []byte("hello")) {
				t.Fatal("carol cannot send")
			}
			n.awaitEvent(Frame{From: carol.ID(), Protocol: protocols.Echo, Body: []byte("hello")})
			if n.downs(carol) > 0 {
				t.Error("the new member was reported down")
			}
			if alice.downs(bob) > 0 || bob.downs(alice) > 0 {
				t.Error("a remaining member was reported down")
			}
		}

		// Bob is removed. He notices that, and the other members get no more events from him.
		alice.setMembers(alice, carol)
		carol.setMembers(alice, carol)
		bob.awaitEvent(PeerDown{ID: alice.ID()})
		bob.awaitEvent(PeerDown{ID: carol.ID()})
		if alice.Send(bob.ID(), protocols.Echo, []byte("x")) {
			t.Error("alice still sends to the removed member")
		}
		if got := len(alice.Peers()); got != 1 {
			t.Errorf("alice lists %d members, want only carol", got)
		}
		eventually(t, "bob is refused", func() bool {
			return bob.Peers()[0].LastError == errRefused.Error() || bob.Peers()[1].LastError == errRefused.Error()
		})
		s := open(t, bob.host, alice, wireID(protocols.Echo), appendFrame(nil, []byte("let me in")))
		if code := resetCode(t, s); code != network.StreamGated {
			t.Errorf("the stream was reset with the unexpected code %#x", code)
		}
		if alice.downs(bob)+carol.downs(bob) > 0 {
			t.Error("PeerDown was reported for a removed member")
		}

		// Bob is added again.
		alice.setMembers(bob, carol)
		alice.awaitCount(PeerUp{ID: bob.ID()}, 2)
		bob.awaitCount(PeerUp{ID: alice.ID()}, 2)
		if !alice.Send(bob.ID(), protocols.Echo, []byte("again")) {
			t.Error("alice cannot send")
		}
		bob.awaitEvent(Frame{From: alice.ID(), Protocol: protocols.Echo, Body: []byte("again")})
	})
}

func TestSetMembersRefuses(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		alice := start(t, config(t, "alice", ids))
		var many []Member
		for i := range 4 {
			_, id := key(t, fmt.Sprint("non-member ", i))
			many = append(many, Member{ID: protocols.NodeID(id)})
		}

		if err := alice.SetMembers(many); !errors.Is(err, ErrCapacity) {
			t.Errorf("SetMembers beyond the capacity: %v, want ErrCapacity", err)
		}
		if err := alice.SetMembers([]Member{{ID: "nobody"}}); !errors.Is(err, ErrIdentity) {
			t.Errorf("SetMembers with a malformed peer ID: %v, want ErrIdentity", err)
		}
		if len(alice.Peers()) != 2 {
			t.Error("a rejected roster took effect")
		}

		// A malformed address in a card does not cause its member to be refused.
		untidy := []Member{{ID: many[0].ID, Addrs: []string{"nonsense"}}, many[0], {ID: alice.ID()}}
		if err := alice.SetMembers(untidy); err != nil {
			t.Error(err)
		}
		if got := alice.Peers(); len(got) != 1 || got[0].ID != many[0].ID {
			t.Errorf("peers = %v, want only %s", got, peer.ID(many[0].ID))
		}

		alice.stop()
		if err := alice.SetMembers(nil); err != nil {
			t.Errorf("after Close: %v", err)
		}
	})
}

// TestMembersChangeUnderLoad changes the members during traffic. It is meant for the race detector.
func TestMembersChangeUnderLoad(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		alice := start(t, room(t, "alice", ids))
		bob := start(t, room(t, "bob", ids, alice.Addrs()[0]))
		carol := start(t, room(t, "carol", ids, alice.Addrs()[0]))
		nodes := []*node{alice, bob, carol}
		for _, n := range nodes {
			n.awaitUp(ids...)
		}

		stop := make(chan struct{})
		var wg sync.WaitGroup
		for i, n := range nodes {
			wg.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
						n.Send(nodes[(i+1)%3].ID(), protocols.Echo, make([]byte, 1000))
						n.Peers()
						n.Seeds()
					}
				}
			})
		}

		rng := rand.New(rand.NewPCG(1, 1))
		for range 30 {
			n := nodes[rng.IntN(3)]
			count := 1 + rng.IntN(3)
			n.setMembers(nodes[:count]...)
		}
		close(stop)
		wg.Wait()

		for _, n := range nodes {
			n.setMembers(nodes...)
		}
		for i, n := range nodes {
			to := nodes[(i+1)%3]
			eventually(t, "sending works again", func() bool { return n.Send(to.ID(), protocols.Sign, []byte("done")) })
		}
	})
}
