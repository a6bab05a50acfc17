package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

const (
	dialTimeout = 6 * time.Second // per peer, across all its addresses
	maxDials    = 64              // concurrent dials
)

// A target is a seed node or member that this node should be able to reach.
type target struct {
	id    protocols.NodeID
	name  string // empty for a seed node that isn't known to be a member
	addrs []string

	// Set by dialAll.
	reached p2p.Reached
	err     error
	dhtErr  error // why a reachable seed node doesn't provide DHT access
}

func (t *target) isSeedOnly() bool { return t.name == "" }

var errNoAddress = errors.New("no known address; once running, the daemon will find it through other members")

// dialMembers dials the seed nodes and members when the daemon isn't running. It only knows the members listed in the
// charter or invitation, some of which may have left since.
func (dc *doctorContext) dialMembers(ctx context.Context) []Check {
	if dc.config == nil || dc.card == nil {
		return []Check{skipped("members", noConfig)}
	}
	targets, checks := dc.targets(ctx)
	if len(targets) == 0 {
		return append(checks, skipped("members", "no known seed nodes or other members"))
	}
	if err := dialAll(ctx, dc.config, targets); err != nil {
		return failed("members", err, "check the limits on open files and sockets")
	}
	hasRun := dc.peers != nil
	return append(checks, rateDials(targets, hasRun)...)
}

// targets returns the seed nodes and members with all their known addresses, along with any findings about seed nodes
// configured by DNS name.
func (dc *doctorContext) targets(ctx context.Context) ([]*target, []Check) {
	var targets []*target
	add := func(id protocols.NodeID, name string, addrs ...string) {
		if id == dc.card.NodeID() {
			return
		}
		t := xslices.Find(targets, func(t *target) bool { return t.id == id })
		if t == nil {
			t = &target{id: id, name: name}
			targets = append(targets, t)
		}
		t.addrs = append(t.addrs, addrs...)
		slices.Sort(t.addrs)
		t.addrs = slices.Compact(t.addrs)
	}

	var checks []Check
	if dc.charter != nil {
		cards := dc.charter.Founders
		if invitation, err := datadir.Dir(dc.Dir).Invitation(); err != nil {
			checks = failed("invitation", err, "run 'frostfed join' again with a new invitation")
		} else if invitation != nil {
			cards = invitation.Members
		}
		for _, card := range cards {
			add(card.NodeID(), card.Name, slices.Concat(card.Addrs, storedAddrs(dc.peers[card.NodeID()]))...)
		}
	}

	seeds, err := p2p.SeedsOf(dc.config.Seeds, dc.config.PublicNetwork == config.Yes)
	if err != nil {
		checks = append(checks, failed(seedNode, err, "set seeds in config.toml")...)
	}
	for _, seed := range seeds {
		found, err := p2p.ResolveSeed(ctx, seed)
		if err != nil {
			checks = append(checks, warning(seedNode, oneLine(err), "check DNS, or use another seed node").about(seed))
		}
		for _, info := range found {
			for _, addr := range info.Addrs {
				add(protocols.NodeID(info.ID), "", addr.String())
			}
		}
	}
	return targets, checks
}

// storedAddrs extracts the multiaddrs from the daemon's record for a peer.
func storedAddrs(record []byte) []string {
	return slices.DeleteFunc(strings.Fields(string(record)), func(s string) bool { return !strings.HasPrefix(s, "/") })
}

func dialAll(ctx context.Context, file *config.File, targets []*target) error {
	prober, err := p2p.NewProber("frostfed-doctor", file.QUIC, file.Proxy)
	if err != nil {
		return err
	}

	slots := make(chan struct{}, maxDials)
	var wg sync.WaitGroup
	for _, t := range targets {
		if len(t.addrs) == 0 {
			t.err = errNoAddress
			continue
		}
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			t.reached, t.err = prober.Dial(ctx, t.id, t.addrs)
			if t.err == nil && t.isSeedOnly() {
				t.dhtErr = t.reached.CheckDHT(file.PublicNetwork == config.Yes)
			}
		})
	}

	wg.Wait()
	return prober.Close()
}

// rateDials reports on each target. If none respond, that's only a problem if this member has run before, since during
// setup the others may not have started either.
func rateDials(targets []*target, hasRun bool) []Check {
	const name = "members"
	const action = "check that outgoing connections are allowed, then ask the other operators"

	hasDHTSeed := slices.ContainsFunc(targets, func(t *target) bool { return t.isSeedOnly() && t.dhtErr == nil })
	checks := xslices.Map(targets, func(t *target) Check { return t.check(hasDHTSeed) })
	answered := xslices.Count(targets, func(t *target) bool { return t.err == nil })
	tried := slices.ContainsFunc(targets, func(t *target) bool { return !errors.Is(t.err, errNoAddress) })
	switch {
	case answered > 0:
		return append(checks, ok(name, "%d of %d seed nodes and known members responded", answered, len(targets)))
	case !tried:
		return append(checks, warning(name, "no known peer addresses", "set seeds in config.toml"))
	case !hasRun:
		return append(checks, warning(name, "no peers are responding yet", action))
	}
	return append(checks, problem(name, "no peers are responding", action))
}

// check rates a target. hasDHTSeed is false if every seed node is known not to serve this member's DHT.
func (t *target) check(hasDHTSeed bool) Check {
	name := "member"
	subject := t.name
	action := "ask its operator if it's running; members behind NAT can't be dialed"
	if t.isSeedOnly() {
		name = seedNode
		subject = peer.ID(t.id).String()
		action = otherSeeds
	}

	var wrong *p2p.WrongPeerError
	switch {
	case hasDHTSeed && errors.Is(t.dhtErr, p2p.ErrPrivateDHT):
		return ok(name, "responded at %s, and can only be used as a relay", t.reached.Addr).about(subject)
	case t.dhtErr != nil:
		return warning(name, "responding, but "+t.dhtErr.Error(), otherSeeds).about(subject)
	case t.err == nil:
		return ok(name, "responded at %s in %v", t.reached.Addr, round(t.reached.Took)).about(subject)
	case errors.As(t.err, &wrong):
		seen := fmt.Sprintf("a different peer responded at %s: %s", wrong.Addr, peer.ID(wrong.Got))
		return warning(name, seen, "ask its operator if it has moved or left").about(subject)
	case errors.Is(t.err, errNoAddress):
		return skipped(name, t.err.Error()).about(subject)
	}
	return warning(name, "not responding: "+oneLine(t.err), action).about(subject)
}
