package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// cardResult is the JSON of a member card. Keys are lowercase hex.
type cardResult struct {
	Card       string   `json:"card,omitempty"` // the line to give away
	Index      *int     `json:"index,omitempty"`
	Name       string   `json:"name"`
	PeerID     string   `json:"peerId"`
	HostKey    string   `json:"hostKey"`    // 33 bytes
	OverlayKey string   `json:"overlayKey"` // 32 bytes
	BondKey    string   `json:"bondKey"`    // 32 bytes
	Issued     string   `json:"issued"`     // RFC 3339
	Addresses  []string `json:"addresses"`
}

func describeCard(c *membership.Card) cardResult {
	return cardResult{Name: c.Name, PeerID: peer.ID(c.NodeID()).String(), HostKey: hex.EncodeToString(c.Host[:]),
		OverlayKey: hex.EncodeToString(c.Overlay[:]), BondKey: hex.EncodeToString(c.Bond[:]),
		Issued: time.Unix(int64(c.Issued), 0).UTC().Format(time.RFC3339), Addresses: append([]string{}, c.Addrs...)}
}

func (a *app) cardCmd() *cobra.Command {
	var phrase phraseFlags
	var output string
	cmd := &cobra.Command{
		Use:   "card",
		Short: "Print this member's card, to give to the other members",
		Long: `Print this member's card: one line that binds its name, keys and addresses,
signed by the keys. It holds no secret; send it over a channel on which the others
know that it comes from you. Addresses are those of the configuration that others
can dial, so set listen or announce before. The passphrase is needed only if name or
addresses changed since the card was made, which 'frostfed init' does first.

JSON: card, name, peerId, hostKey, overlayKey, bondKey, issued, addresses.`,
		Example: `  frostfed card -o alice.card
  frostfed card --json --passphrase-fd 3 3<alice.pass`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, cfg, err := a.loadConfig()
			if err != nil {
				return err
			}
			card, err := a.card(cmd.Context(), dir, cfg, phrase)
			if err != nil {
				return err
			}
			result := describeCard(card)
			result.Card = card.String()
			if len(card.Addrs) == 0 {
				fmt.Fprintf(a.err, "frostfed: note: the card names no address, so the others need a seed to find this member; set announce in %s\n", dir.ConfigPath())
			}
			if output == "" {
				return a.show(result, func(w io.Writer) { fmt.Fprintln(w, card) })
			}
			if err := writeNew(output, []byte(result.Card+"\n")); err != nil {
				return err
			}
			return a.show(result, func(w io.Writer) {
				fmt.Fprintf(w, "next: send %s to the operator who makes the charter\n", clean(output))
			})
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "file to write; it must not exist (default standard output)")
	phrase.add(cmd)
	return cmd
}

// card returns this member's card, and makes a new one if there is none that is up to date.
func (a *app) card(ctx context.Context, dir node.Dir, cfg node.Config, phrase phraseFlags) (*membership.Card, error) {
	card := dir.KeptCard(cfg)
	if _, err := dir.Charter(); card != nil && errors.Is(err, node.ErrNoCharter) { // later its host key may be destroyed
		return card, nil
	}
	keys, err := a.keys(ctx, dir, phrase)
	if err != nil {
		return nil, err
	}
	if card, err = node.Card(keys, cfg, time.Now()); err != nil {
		return nil, err
	}
	return card, dir.KeepCard(card)
}
