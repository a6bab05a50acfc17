package datadir

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/protocols/membership"
)

// HasSeed reports whether the directory contains a master seed, which means that Init has completed.
func (d Dir) HasSeed() bool { return keystore.Exists(d.path(keysDir)) }

// ReviseCard returns a card with the given name, refund address and network addresses. That's old itself if it already
// has them.
func ReviseCard(
	old *membership.Card, keys *memberkey.Keys, name, refund string, network peering.Network,
) (*membership.Card, error) {
	card, err := newCard(keys, name, refund, network)
	if err != nil {
		return nil, err
	}
	if name == old.Name && refund == old.Refund.Address && slices.Equal(card.Addrs, old.Addrs) {
		return old, nil
	}
	return card, network.CheckPresent()
}

// SaveCard replaces the member's card. The member must not be in a federation yet.
func (d Dir) SaveCard(card *membership.Card) error {
	if err := durable.Replace(d.path(cardFile), []byte(card.String()+"\n"), 0o600); err != nil {
		return fmt.Errorf("write card: %w", err)
	}
	return nil
}
