// Package daemon is the daemon behind 'frostfed run'. It turns config.toml into a [frostfed.Config], checks all that a
// start depends on, and runs the member through [frostfed.Open], as any other program would.
package daemon

import (
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/protocols/membership"
)

// Config returns the library's form of a valid file. It opens nothing, so the caller adds the passphrase, the logger,
// and the result of [OpenChain] if it needs them. [Run] also adds the validator and the pool node.
func Config(dir string, f config.File) frostfed.Config {
	return frostfed.Config{
		Dir: dir,

		Listen:       f.Listen,
		Announce:     f.Announce,
		Seeds:        f.Seeds,
		LAN:          f.LAN,
		Reachability: frostfed.Reachability(f.Reachability),
		QUIC:         f.QUIC,
		PortMapping:  f.PortMapping,
		NoRelay:      !f.Relay,
		Proxy:        frostfed.Proxy(f.Proxy),
		Certificate:  frostfed.Certificate(f.WebSocket),

		PublicNetwork: f.PublicNetwork == config.Yes,

		Settings: frostfed.Settings{
			ChainPoll:    time.Duration(f.Chain.PollSeconds) * time.Second,
			FeeMax:       bitcoin.PerVByte(f.Policy.FeeMax),
			Limits:       limits(f.Policy),
			RecoveryCopy: f.RecoveryCopy,
		},
		ValidateSpends: f.Policy.ExternalSpends,

		ServeAPI: true,
		API: frostfed.APIConfig{
			Listen: f.API.Listen, Page: f.API.Page, Hosts: f.API.Hosts,
			CertFile: f.API.CertFile, KeyFile: f.API.KeyFile, Metrics: f.Metrics,
		},
	}
}

func limits(p config.Policy) frostfed.Limits {
	sat := func(a config.Amount) bitcoin.Sat {
		value, err := a.Sat()
		if err != nil {
			return 1 // a valid file has no such amount; 0 would lift the limit
		}
		return value
	}
	return frostfed.Limits{
		Payee: sat(p.PayeeLimit), Spend: sat(p.SpendLimit), Daily: sat(p.DailyLimit), Fee: sat(p.FeeLimit),
		Allowed: p.AllowList,
	}
}

// RenewCard returns the member's card. Until the member belongs to a federation, it first replaces a card whose
// addresses differ from the file's. Only then does it call passphrase.
func RenewCard(dir string, f config.File, passphrase func() ([]byte, error)) (*membership.Card, error) {
	network := peering.Network{Listen: f.Listen, Announce: f.Announce, Proxy: frostfed.Proxy(f.Proxy)}
	return datadir.Dir(dir).RenewCard(network, passphrase)
}
