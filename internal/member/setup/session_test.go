package setup

import (
	"context"
	"crypto/ed25519"
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/protocols/setupcode"
	"github.com/frostfed/frostfed/protocols"
)

func TestFounderLearnsThatTheSessionHasAnotherRelease(t *testing.T) {
	var f Founder
	f.Dir = datadir.Dir(t.TempDir())
	f.Passphrase = []byte("only for tests")
	f.Network.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	if _, err := f.Dir.Init("bob", "", f.Network, f.Passphrase, keystore.WorkFast); err != nil {
		t.Fatal(err)
	}

	host, err := f.listen(t.Context(), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), true)
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	host.HandleQueries("found/99", func(context.Context, protocols.NodeID, []byte) []byte { return nil })
	code := setupCode{Code: setupcode.Code{Host: host.ID().Fingerprint(), Password: "12345"}}
	if code.scheme, code.address, err = f.addressOf(host); err != nil {
		t.Fatal(err)
	}

	if err := f.Enter(t.Context(), code.String()); !errors.Is(err, errOtherRelease) {
		t.Errorf("Enter = %v, want %v", err, errOtherRelease)
	}
}

func TestCodeHasAPrivateAddressOnlyIfAllFoundersCanDialIt(t *testing.T) {
	var f Founder
	f.Network.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	host, err := f.listen(t.Context(), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), true)
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()

	// The host is already running, so it won't publish or dial these addresses.
	f.Network.Announce = []string{"/ip4/10.9.0.2/tcp/9470"}
	f.Network.Seeds = []string{"/dnsaddr/relay.example"}

	for isLAN, want := range map[bool]string{true: "10.9.0.2:9470", false: ""} {
		f.Network.LAN = isLAN
		if _, address, err := f.addressOf(host); address != want || err != nil {
			t.Errorf("with LAN = %t, the code has the address %q, %v; want %q", isLAN, address, err, want)
		}
	}
}

func TestCodePrefersTheAddressThatFacesTheSeedNode(t *testing.T) {
	var f Founder
	f.Network.Seeds = []string{"/ip4/127.0.0.1/tcp/9470"}
	own, err := peering.ParseAddrs([]string{"/ip4/192.168.1.5/tcp/9470", "/ip4/127.0.0.1/tcp/9471"})
	if err != nil {
		t.Fatal(err)
	}

	if got := f.addrsTowardSeeds(own); len(got) != 1 || !got[0].Equal(own[1]) {
		t.Errorf("addrsTowardSeeds = %v, want only %v", got, own[1])
	}
}

func TestFounderOnlyRetriesDialsThatMaySucceed(t *testing.T) {
	givesUp := map[syscall.Errno]bool{
		syscall.ECONNREFUSED: true,
		syscall.ENETUNREACH:  true,  // the code has an address of the other IP version
		syscall.ECONNRESET:   false, // the lobby is full
		syscall.ETIMEDOUT:    false,
	}
	for cause, want := range givesUp {
		if got := isWrongAddress(&net.OpError{Op: "dial", Err: cause}); got != want {
			t.Errorf("isWrongAddress(%v) = %t, want %t", cause, got, want)
		}
	}
}
