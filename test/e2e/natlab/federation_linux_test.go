package natlab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

const (
	oneWay    = 20 * time.Millisecond
	rpcPort   = 18443
	relaySite = "relay" // the site of a non-member relay
)

// A federation is a set of daemons at the sites of one lab. Their Bitcoin node is on the backbone.
type federation struct {
	*daemons.Federation
	lab     *natlab.Lab
	v6      bool
	rpc     string          // where members reach the Bitcoin node
	scratch string          // the directory for all data and logs
	relay   *daemons.Member // nil if there is no relaySite
}

// newFederation creates a member at each site in access. The servers are extra sites with public IPv4 addresses.
func newFederation(t *testing.T, name string, v6 bool, access map[string]natlab.Access, servers ...string) *federation {
	t.Helper()
	var sites []natlab.Site
	for _, name := range slices.Sorted(maps.Keys(access)) {
		if v6 {
			sites = append(sites, natlab.Site{Name: name, V6: access[name]})
		} else {
			sites = append(sites, natlab.Site{Name: name, V4: access[name]})
		}
	}
	return newFederationAt(t, name, v6, sites, servers...)
}

// newFederationAt is like newFederation, for sites with different address families. v6 selects the family that the
// members use to reach their Bitcoin node.
func newFederationAt(t *testing.T, name string, v6 bool, sites []natlab.Site, servers ...string) *federation {
	t.Helper()
	level.Need(t, level.CI)
	var names []string
	for _, site := range sites {
		names = append(names, site.Name)
	}
	for _, name := range servers {
		sites = append(sites, natlab.Site{Name: name, V4: natlab.Public})
	}

	f := &federation{Federation: &daemons.Federation{T: t}, lab: newLab(t, name, oneWay, sites...), v6: v6}
	scratch, err := os.MkdirTemp(os.Getenv(scratchEnv), name) // kept after a failure
	must.Do(f.T, err)
	f.scratch = scratch
	backbone := f.lab.Backbone
	f.Node = &kit.Bitcoin{
		Binary: os.Getenv(bitcoinEnv), Dir: filepath.Join(scratch, "bitcoin"), Addr: "127.0.0.1:18443",
		StartBy: backbone.Start, Dial: backbone.DialContext,
	}
	f.Node.Prepare(t)
	f.StartNode()
	f.rpc = netip.AddrPortFrom(backbone.Addr(v6), 18443).String()
	backbone.Forward(t, f.rpc, backbone, f.Node.Addr)
	for _, name := range names {
		m := daemons.NewMember(t, frostfed(t), name, filepath.Join(scratch, name))
		m.StartBy = f.lab.Host(name).Start
		if name == relaySite {
			f.relay = m
		} else {
			f.Members = append(f.Members, m)
		}
	}
	return f
}

func (f *federation) member(name string) *daemons.Member {
	return f.Members[slices.IndexFunc(f.Members, func(m *daemons.Member) bool { return m.Name == name })]
}

// addresses returns the TCP and QUIC multiaddrs of a site's host.
func (f *federation) addresses(site string) (tcp, quic string) {
	at := fmt.Sprintf("/ip4/%s", f.lab.Host(site).Addr(false))
	if f.v6 {
		at = fmt.Sprintf("/ip6/%s", f.lab.Host(site).Addr(true))
	}
	return fmt.Sprintf("%s/tcp/%d", at, natlab.Port), fmt.Sprintf("%s/udp/%d/quic-v1", at, natlab.Port)
}

// startRelay starts the relay and returns its address.
func (f *federation) startRelay(args ...string) string {
	listen, _ := f.addresses(relaySite)
	return f.relay.StartRelay(append(args, "--listen", listen)...)
}

// init creates the data directories. Each public member is a seed node for the members after it.
func (f *federation) init(seeds ...string) {
	f.T.Helper()
	for _, m := range f.Members {
		listen := fmt.Sprintf("/ip4/0.0.0.0/tcp/%d", natlab.Port)
		if f.v6 {
			listen = fmt.Sprintf("/ip6/::/tcp/%d", natlab.Port)
		}
		isPublic := f.lab.Access(m.Name, f.v6) == natlab.Public
		if isPublic {
			listen, _ = f.addresses(m.Name)
		}
		args := []string{"--listen", listen}
		for _, seed := range seeds {
			args = append(args, "--seed", seed)
		}
		if !isPublic {
			m.Init(f.Node, f.rpc, args...)
			continue
		}

		f.initInside(m, args...)
		m.Configure("reachability", "'public'")
		seeds = append(seeds, listen+"/p2p/"+m.PeerID().String())
	}
}

// initInside creates a data directory on the member's own machine, so that the card gets that machine's addresses.
func (f *federation) initInside(m *daemons.Member, args ...string) {
	f.T.Helper()
	m.Launch(m.Command(m.InitArgs(f.Node, f.rpc, args...)...))
	if exit, log := m.Ended(); exit != 0 {
		f.T.Fatalf("%s: init exited with code %d, want 0:\n%s", m.Name, exit, log)
	}
}

// step runs part of a test and logs how long it took.
func (f *federation) step(what string, run func()) {
	f.T.Helper()
	begin := time.Now()
	run()
	f.T.Logf("%5.1f s  %s", time.Since(begin).Seconds(), what)
}

// A link is the connection from one member to another, as the first member sees it.
type link struct {
	from, to string
	*pb.Connection
	answers bool
}

func (l link) isUp() bool      { return l.answers && l.GetPath() != pb.Connection_PATH_UNSPECIFIED }
func (l link) isRelayed() bool { return l.GetPath() == pb.Connection_PATH_RELAYED }
func (l link) isQUIC() bool    { return !l.isRelayed() && strings.Contains(l.GetAddress(), "/quic-v1") }

func (l link) has(member string) bool { return l.from == member || l.to == member }

func (l link) seenAfter(t time.Time) bool { return l.GetLastSeenTime().AsTime().After(t) }

// await waits until every link of every running member meets a condition, and logs how long that took.
func (f *federation) await(what string, wanted func(link) bool) {
	f.T.Helper()
	f.awaitWithin(kit.WaitTimeout, what, wanted)
}

// awaitPunching is like await, for a condition that needs hole punching. A missed attempt can block the address pair
// for a minute, so this leaves time for the retries 80 and 200 seconds after the circuit opens.
func (f *federation) awaitPunching(what string, wanted func(link) bool) {
	f.T.Helper()
	f.awaitWithin(4*time.Minute, what, wanted)
}

func (f *federation) awaitWithin(timeout time.Duration, what string, wanted func(link) bool) {
	f.T.Helper()
	begin := time.Now()
	f.AwaitWithin(timeout, what, func(ctx context.Context, m *daemons.Member) error {
		list, err := m.API.ListMembers(ctx, new(pb.ListMembersRequest))
		for _, other := range list.GetMembers() {
			l := link{
				from:       m.Name,
				to:         other.DisplayName,
				Connection: other.Connection,
				answers:    other.Reachability == pb.Member_REACHABILITY_DIRECT,
			}
			// After a relay has stalled, the members bypass even a new circuit for ten minutes.
			l.answers = l.answers || (l.isRelayed() && other.Reachability == pb.Member_REACHABILITY_FORWARDED)
			if l.from != l.to && !wanted(l) {
				err = errors.Join(err, fmt.Errorf("%s is %v: %v", l.to, other.Reachability, l.Connection))
			}
		}
		return err
	})
	f.T.Logf("%5.1f s  %s", time.Since(begin).Seconds(), what)
}

// isBest reports whether a link is up, and is direct unless the two NATs make that impossible.
func (f *federation) isBest(l link) bool {
	behavior := func(member string) natlab.Behavior {
		access := f.lab.Access(member, f.v6)
		return claims[slices.IndexFunc(claims, func(c claim) bool { return c.access == access })].is
	}
	return l.isUp() && (!l.isRelayed() || !punchable(behavior(l.from), behavior(l.to)))
}
