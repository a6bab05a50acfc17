package core

import (
	"errors"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// unwatchedBranches is what the recovery file lists for a Bitcoin key whose addresses the federation doesn't track,
// such as an application key. Only the application knows which addresses it has used.
var unwatchedBranches = []recovery.Branch{{Number: bitcoin.Receive, Count: 1024}, {Number: bitcoin.Change, Count: 1024}}

// Assert at compile time that readers of the file expect as many retired application keys as the state keeps.
var _ [keys.MaxKeys]struct{} = [recovery.MaxRetiredApplicationKeys]struct{}{}

// RecoverySerial returns the serial number of the recovery file for the current state, or 0 if the state has no keys or
// isn't trusted. It's cheap to call, and the number increases whenever the file changes.
func (c *Core) RecoverySerial() uint64 {
	serial := c.Keys.Revision()
	if serial == 0 || !c.IsTrusted() {
		return 0
	}
	return serial + c.cfg.Extension.RecoveryRevision()
}

// Recovery returns the recovery file for the current state. All members produce the same file after the same entry.
// Don't call it if [Core.RecoverySerial] is 0.
//
// A key is added to the file before it becomes usable. As long as the driver stores each new file before sending
// messages or answering calls, it will never give out an address, or sign a payment to a script, that its stored file
// doesn't cover.
func (c *Core) Recovery(now protocols.Time) (*recovery.File, error) {
	network, err := bitcoin.ParseNetwork(c.cfg.Charter.Network)
	if err != nil && !errors.Is(err, bitcoin.ErrNoNetwork) {
		return nil, err
	}

	committee := c.Replica.Committee()
	f := &recovery.File{
		Federation: committee.Federation,
		Name:       c.cfg.Charter.Name,
		Network:    network,
		Committee:  committee.Number,
		Serial:     c.RecoverySerial(),
	}
	for _, id := range committee.Members {
		card := c.Membership.Card(id)
		f.Members = append(f.Members, recovery.Member{Name: card.Name, HostKey: card.Host})
	}

	var records []module.Hash
	live := c.Keys.Keys()
	for i, key := range slices.Concat(live, c.Keys.Retired()) {
		if !slices.Contains(records, key.Record) {
			record, err := recoveryRecord(c.Replica.Local(now, keys.Name), key)
			if err != nil {
				return nil, err
			}
			records = append(records, key.Record)
			f.Records = append(f.Records, record)
		}
		f.Keys = append(f.Keys, recovery.Key{
			Name:     key.Name,
			Treasury: key.Kind == keys.Treasury,
			Retired:  i >= len(live),
			Suite:    key.Suite,
			Public:   key.Public,
			Record:   slices.Index(records, key.Record),
			Branches: branchesOf(key, network),
		})
	}

	c.cfg.Extension.AddToRecovery(f)
	return f, nil
}

func recoveryRecord(view module.View, key keys.Key) (recovery.Record, error) {
	data, isReshared, err := keys.RecoveryData(view, key)
	if err != nil {
		return recovery.Record{}, err
	}

	kind := recovery.RFC9591
	switch {
	case isReshared:
		kind = recovery.Resharing
	case key.Suite == keys.Bitcoin:
		kind = recovery.ChillDKG
	}
	return recovery.Record{Kind: kind, Data: data}, nil
}

func branchesOf(key keys.Key, network bitcoin.Network) []recovery.Branch {
	if key.Suite != keys.Bitcoin || !network.Valid() {
		return nil
	}
	return unwatchedBranches
}
