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
	"github.com/frostfed/frostfed/protocols"
)

// foundPeer is the JSON of one line of find.
type foundPeer struct {
	Peer    string   `json:"peer"`
	Addrs   []string `json:"addresses"`
	Answers bool     `json:"answers"`
	Address string   `json:"address,omitempty"` // at which it answered
	Ms      float64  `json:"ms,omitempty"`
	Agent   string   `json:"agent,omitempty"`
	Trouble string   `json:"trouble,omitempty"`
}

func (a *app) findCmd() *cobra.Command {
	var seeds []string
	var timeout time.Duration
	var quic bool
	cmd := &cobra.Command{
		Use:   "find FEDERATION-ID",
		Short: "Find members of a federation through the DHT",
		Long: `Find members of a federation by its ID and a seed: ask the DHT for peers that announce it,
and check whether they answer. It needs no data folder; the seeds are those of --seed, else
of FROSTFED_SEEDS, else of the configuration of --dir.

Any peer can claim to be a member. An answer proves that it holds the key of its peer ID, not
that it is a member: compare it with the cards in the charter, and the charter with the
federation ID ('frostfed charter show FILE').

Exit code 3 if nobody is found, or no seed can be reached.

JSON: federation, peers (peer, addresses, answers, address, ms, agent, trouble).`,
		Example: `  frostfed find 6ea768d9365f602e2b0f... --seed /dnsaddr/seeds.example.org
  frostfed find 6ea768d9365f602e2b0f... --json | jq -r '.peers[] | select(.answers) | .address'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := federationID(args[0])
			if err != nil {
				return err
			}
			if err := checkTimeout(timeout); err != nil {
				return err
			}
			return a.find(cmd.Context(), id, seeds, quic, timeout)
		},
	}
	cmd.Flags().StringArrayVar(&seeds, "seed", nil, "multiaddr ending in /p2p/ID, or /dnsaddr/NAME (repeatable)")
	cmd.Flags().BoolVar(&quic, "quic", false, "dial over QUIC too")
	cmd.Flags().DurationVar(&timeout, "timeout", 30*time.Second, "how long to look")
	return cmd
}

func federationID(text string) (id membership.FederationID, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(id) {
		return id, usage(fmt.Errorf("%q is not a federation ID of %d hexadecimal digits", text, 2*len(id)), "'frostfed status' of a member, or 'frostfed charter show FILE', prints it whole")
	}
	return membership.FederationID(b), nil
}

func (a *app) find(ctx context.Context, id membership.FederationID, seeds []string, quic bool, timeout time.Duration) error {
	cfg := node.DefaultConfig("find", "regtest")
	if _, own, err := a.loadConfig(); err == nil {
		cfg.Seeds = own.Seeds
	}
	cfg.QUIC = quic
	a.override(&cfg, runFlags{seeds: seeds})
	if err := cfg.Validate(); err != nil {
		return node.InvalidConfig(err)
	}
	if len(cfg.Seeds) == 0 {
		return usage(errors.New("no seed to begin with"), "give --seed, e.g. the address that 'frostfed bootstrap' prints")
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := node.FindFederation(ctx, buildVersion().Version, id, cfg.Seeds, quic)
	if errors.Is(err, node.ErrNoSeed) {
		return notReady(err, "try other seeds; every node of a federation is one")
	}
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return notReady(errors.New("nobody says that it belongs to this federation"), "compare the ID; members announce themselves only while they run")
	}
	result := struct {
		Federation string      `json:"federation"`
		Peers      []foundPeer `json:"peers"`
	}{Federation: id.String()}
	for _, f := range found {
		p := foundPeer{Peer: peer.ID(f.ID).String(), Addrs: append([]string{}, f.Addrs...), Answers: f.Err == nil, Address: f.Reached.Addr,
			Ms: float64(f.Reached.Took) / float64(time.Millisecond), Agent: f.Reached.Agent}
		if f.Err != nil {
			p.Trouble = f.Err.Error()
		}
		result.Peers = append(result.Peers, p)
	}
	return a.show(result, func(w io.Writer) {
		table(w, "PEER ANSWERS ADDRESS TOOK SOFTWARE TROUBLE", protocols.Map(result.Peers, func(p foundPeer) []string {
			took := ""
			if p.Answers {
				took = fmt.Sprintf("%.1fms", p.Ms)
			}
			return []string{p.Peer, yesNo(p.Answers), p.Address, took, p.Agent, p.Trouble}
		}))
	})
}
