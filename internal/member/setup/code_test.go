package setup

import (
	"errors"
	"slices"
	"testing"

	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/protocols/setupcode"
	"github.com/frostfed/frostfed/p2p"
)

var zeroCode = setupcode.Code{Password: "\x00\x00\x00\x00\x00"}

func TestSetupCodeIncludesItsAddress(t *testing.T) {
	code := setupcode.Code{Password: "\x01\x00\x00\x00\x00"}.String()
	for suffix, want := range map[string]string{
		"":                 "",
		"@example.org":     "example.org:9470",
		" @ 192.0.2.1:7 ":  "192.0.2.1:7",
		"@2001:db8::1":     "[2001:db8::1]:9470",
		"@[2001:db8::1]:7": "[2001:db8::1]:7",
	} {
		if got, err := parseSetupCode(code + suffix); err != nil || got.address != want {
			t.Errorf("address of CODE%s = %q, %v; want %q", suffix, got.address, err, want)
		}
	}
	for _, suffix := range []string{"@", "@host:port", "@host:70000", "x"} {
		if _, err := parseSetupCode(code + suffix); !errors.Is(err, setupcode.ErrCode) {
			t.Errorf("parse CODE%s: error = %v, want ErrCode", suffix, err)
		}
	}
}

func TestSetupCodeKeepsTheTransportOfItsAddress(t *testing.T) {
	for _, want := range []string{"/dns/a.org/tcp/443/tls/ws", "/ip6/2001:db8::1/tcp/80/ws", "/ip4/8.8.8.8/tcp/443"} {
		code := setupCode{Code: zeroCode}
		code.scheme, code.address = sessionAddress([]ma.Multiaddr{ma.StringCast(want)}, false)
		entered, err := parseSetupCode(code.String())
		if got, _ := entered.multiaddr(); err != nil || got.String() != want {
			t.Errorf("the code %s resolved to %v, %v; want %s", code, got, err, want)
		}
	}
}

// FuzzSetupCode checks that any code that parses survives being printed and parsed again.
func FuzzSetupCode(f *testing.F) {
	f.Add(zeroCode.String() + "@[::1]:7")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = peering.ParseAddrs([]string{text})
		code, err := parseSetupCode(text)
		if err != nil {
			return
		}
		if again, err := parseSetupCode(code.String()); err != nil || again.String() != code.String() {
			t.Errorf("%q was printed as %q, which parsed to %q, %v", text, code, again, err)
		}
	})
}

func TestCardContainsOnlyDialableAddresses(t *testing.T) {
	const public, private, loopback = "/ip4/8.8.8.8/tcp/1", "/ip4/10.9.8.7/tcp/1", "/ip4/127.0.0.1/tcp/1"
	for _, test := range []struct {
		network p2p.Peering
		want    []string
	}{
		{p2p.Peering{Listen: []string{loopback, private, public}}, []string{public, private}},
		{p2p.Peering{Proxy: p2p.Proxy{Address: "127.0.0.1:9050"}}, nil},
		{p2p.Peering{Listen: []string{loopback}}, []string{loopback}},
		{p2p.Peering{Listen: []string{"/ip4/127.0.0.1/tcp/0", "/ip4/0.0.0.0/udp/0/quic-v1"}}, nil},
		{p2p.Peering{Listen: []string{private}, Announce: []string{public}}, []string{public}},
	} {
		got, err := peering.Network{Peering: test.network}.CardAddrs()
		if err != nil || !slices.Equal(got, test.want) {
			t.Errorf("card addresses of %+v = %q, %v; want %q", test.network, got, err, test.want)
		}
	}
}
