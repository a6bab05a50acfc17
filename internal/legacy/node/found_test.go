package node

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/test/kit"
	"github.com/frostfed/frostfed/test/stranger"
)

// newFounder returns a founder on a free port that confirms every check.
func newFounder(t *testing.T, name string) Founder {
	t.Helper()
	_, port, err := net.SplitHostPort(kit.FreeAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	cfg := testConfig(name)
	cfg.Listen = []string{"/ip4/127.0.0.1/tcp/" + port}
	dir := initDir(t, name)
	return Founder{
		Keys: openKeys(t, dir), Config: cfg, Adopt: dir.Adopt, Changed: func(*membership.Founder) {},
		Compare: func(context.Context, *membership.Charter, string) (bool, error) { return true, nil },
	}
}

// beginMeeting starts a meeting. It returns the invitation, and a channel that gets the result of Begin.
func beginMeeting(t *testing.T, founders int) (Invitation, <-chan error) {
	t.Helper()
	starter, plan := newFounder(t, "alice"), membership.Plan{Name: "pool", Network: "regtest", Founders: founders}
	invited, result, done := make(chan Invitation, 1), make(chan error, 1), make(chan struct{})
	go func() {
		defer close(done)
		_, err := starter.Begin(t.Context(), plan, func(to Invitation) error { invited <- to; return nil })
		result <- err
	}()
	t.Cleanup(func() { <-done })
	select {
	case to := <-invited:
		return to, result
	case err := <-result:
		t.Fatalf("Begin ended before it gave an invitation: %v", err)
		return Invitation{}, nil
	}
}

// crowdMeeting has 260 strangers connect to a meeting and open questions, and 260 more stall in the handshake. All
// come from the founders' own address.
func crowdMeeting(t *testing.T, to Invitation) {
	t.Helper()
	addr, err := to.multiaddr()
	if err != nil {
		t.Fatal(err)
	}
	prober, err := p2p.NewProber("stranger", false)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = prober.Close() }()
	var host *p2p.WrongPeerError
	_, err = prober.Dial(t.Context(), membership.NodeIDOf(randomAux()), []string{addr.String()})
	if !errors.As(err, &host) {
		t.Fatalf("a stranger asks who hosts the meeting: %v, want a WrongPeerError", err)
	}
	info := peer.AddrInfo{ID: peer.ID(host.Got), Addrs: []multiaddr.Multiaddr{addr}}
	for range 260 { // the meeting may refuse or close any of these connections
		conn, err := stranger.Dial(t.Context(), info, stranger.Options{From: netip.MustParseAddr("127.0.0.1")})
		if err == nil {
			t.Cleanup(func() { _ = conn.Close() })
			_, _ = conn.Open(t.Context(), p2p.Prefix+"found/1")
		}
		if stalled, err := net.Dial("tcp", to.Address); err == nil {
			t.Cleanup(func() { _ = stalled.Close() })
		}
	}
}

func TestFoundersMeetInACrowdOfStrangers(t *testing.T) {
	t.Parallel()
	to, begun := beginMeeting(t, 3)
	founders := []Founder{newFounder(t, "bob"), newFounder(t, "carol")}
	crowdMeeting(t, to)
	entered := make(chan error, len(founders))
	for _, o := range founders {
		go func() { entered <- o.Enter(t.Context(), to) }()
	}
	for _, result := range []<-chan error{entered, entered, begun} {
		if err := <-result; err != nil {
			t.Fatalf("a founder in a crowd of strangers: %v, want no error", err)
		}
	}
}

func TestWrongAddressIsReportedAtOnce(t *testing.T) {
	t.Parallel()
	to, _ := beginMeeting(t, 2)
	bob := newFounder(t, "bob")
	old := to
	old.Code.Host[0] ^= 1
	for want, wrong := range map[string]Invitation{
		"another peer answers at this address": old,
		"connection refused":                   {Code: to.Code, Address: "127.0.0.1:1"},
	} {
		// After a search of findMeeting the error would be that of this context.
		ctx, cancel := context.WithTimeout(t.Context(), findMeeting)
		err := bob.Enter(ctx, wrong)
		cancel()
		if !errors.Is(err, ErrNoMeeting) || !strings.Contains(err.Error(), want) {
			t.Errorf("Enter at %s: %v, want ErrNoMeeting with %q", wrong.Address, err, want)
		}
	}
}
