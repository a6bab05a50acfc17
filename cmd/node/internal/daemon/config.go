// Package daemon is the daemon behind 'frostfed run'. It turns config.toml into a [frostfed.Config], checks all that a
// start depends on, and runs the member through [frostfed.Open], as any other program would.
package daemon

import (
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/page"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/protocols/membership"
)

// Config returns the library's form of a valid file. It opens nothing, so the caller adds the passphrase, the logger,
// and the result of [OpenChain] if it needs them. [Run] also adds the validator and the pool node.
func Config(dir string, f config.File) frostfed.Config {
	cfg := frostfed.Config{
		Dir: dir, Peering: f.Peering, Settings: f.Member, API: f.API,
		ServeAPI: true, ValidateSpends: f.Policy.ExternalSpends,
	}
	cfg.API.PageFiles = page.Handler()

	// The file spells these settings for people.
	cfg.PublicNetwork = f.PublicNetwork == config.Yes
	cfg.ChainPoll = time.Duration(f.Chain.PollSeconds) * time.Second
	cfg.FeeMax = bitcoin.PerVByte(f.Policy.FeeMax)
	cfg.Limits = limits(f)
	cfg.Pool.Folder = inDir(dir, cfg.Pool.Folder)
	return cfg
}

func limits(f config.File) frostfed.Limits {
	sat := func(a config.Amount) bitcoin.Sat {
		value, err := a.Sat()
		if err != nil {
			return 1 // a valid file has no such amount; 0 would lift the limit
		}
		return value
	}
	l, p := f.Member.Limits, f.Policy
	l.Payee, l.Spend, l.Daily, l.Fee = sat(p.PayeeLimit), sat(p.SpendLimit), sat(p.DailyLimit), sat(p.FeeLimit)
	return l
}

// RenewCard returns the member's card. Until the member belongs to a federation, it first replaces a card whose
// addresses differ from the file's. Only then does it call passphrase.
func RenewCard(dir string, f config.File, passphrase func() ([]byte, error)) (*membership.Card, error) {
	return datadir.Dir(dir).RenewCard("", peering.Network{Peering: f.Peering}, passphrase)
}
