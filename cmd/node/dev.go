package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/setup"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

func devCmd(a *cli.App) *cobra.Command {
	return cli.Group("dev", "Try and measure federations",
		setup.LocalnetCmd(a),
		labCmd(a),
		devFindCmd(a),
	)
}

// foundPeerView is the JSON of one peer of 'dev find'.
type foundPeerView struct {
	Peer      string   `json:"peer"`
	Addresses []string `json:"addresses"`
	Answers   bool     `json:"answers"`
	Address   string   `json:"address,omitempty"` // at which it has answered
	Agent     string   `json:"agent,omitempty"`
	Error     string   `json:"error,omitempty"`
}

func devFindCmd(a *cli.App) *cobra.Command {
	var flags cli.RunFlags
	var timeout time.Duration
	var quic bool
	cmd := &cobra.Command{
		Use:   "find FEDERATION-ID",
		Short: "Find the members of a federation through the DHT",
		Long: `Look up the peers that advertise a federation in the DHT, and dial them. The command needs
no data folder. It takes its seed nodes from --seed, or else from FROSTFED_SEEDS, or else
from config.toml. If config.toml sets a proxy, the search uses that proxy.

Any peer can claim to be a member. A response proves only that the peer holds the private
key of its peer ID. The exit code is 3 if no peer is found or no seed node is reachable.

JSON: federation, peers (peer, addresses, answers, address, agent, error). addresses are the
advertised addresses, answers is true if the peer responded, and address is where it did.`,
		Example: "  frostfed dev find 6ea768d9365f602e2b0f... --seed /dnsaddr/seeds.example.org",
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := hex.DecodeString(args[0])
			if err != nil || len(id) != 32 {
				return cli.Usage(fmt.Errorf("%q is not a federation ID of 64 hexadecimal digits", args[0]),
					"'frostfed admin charter' prints the ID")
			}
			file := config.Default("regtest")
			a.Override(flags)(&file)
			if dir, own, err := a.LoadConfig(flags); err == nil {
				file = own
			} else if _, missing := os.Stat(config.Path(dir)); missing == nil {
				return err // the file may name a proxy, which the search must not bypass
			}
			file.QUIC = file.QUIC || quic
			if err := file.Validate(); err != nil {
				return cli.WithCode(err, cli.ExitUsage)
			}
			if len(file.Seeds) == 0 {
				return cli.Usage(errors.New("no seed node is known"),
					"give --seed with an address that 'frostfed relay' prints")
			}
			if timeout <= 0 {
				return cli.Usage(fmt.Errorf("--timeout %v is not positive", timeout), "give a time such as 30s")
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			network := peering.Network{Seeds: file.Seeds, QUIC: file.QUIC, Proxy: p2p.Proxy(file.Proxy)}
			found, err := peering.Find(ctx, [32]byte(id), network)
			switch {
			case errors.Is(err, peering.ErrNoSeed):
				return cli.NotReady(err, "try other seed nodes; every running member can serve as a seed node")
			case err != nil:
				return err
			case len(found) == 0:
				return cli.NotReady(errors.New("no peer announces this federation"),
					"compare the ID; members announce themselves only while they run")
			}
			return showFoundPeers(a, args[0], found)
		},
	}
	cmd.Flags().StringArrayVar(&flags.Seeds, "seed", nil, "multiaddr ending in /p2p/ID, or /dnsaddr/NAME (repeatable)")
	cmd.Flags().BoolVar(&quic, "quic", false, "also dial over QUIC")
	cmd.Flags().DurationVar(&timeout, "timeout", 30*time.Second, "how long to look")
	return cmd
}

func showFoundPeers(a *cli.App, federation string, found []peering.FoundPeer) error {
	peers := protocols.Map(found, func(p peering.FoundPeer) foundPeerView {
		view := foundPeerView{
			Peer: peer.ID(p.ID).String(), Addresses: append([]string{}, p.Addrs...), Answers: p.Err == nil,
			Address: p.Reached.Addr, Agent: p.Reached.Agent,
		}
		if p.Err != nil {
			view.Error = p.Err.Error()
		}
		return view
	})
	return a.Show(map[string]any{"federation": federation, "peers": peers}, func(w io.Writer) {
		cli.Table(w, "PEER ANSWERS ADDRESS SOFTWARE ERROR", protocols.Map(peers, func(p foundPeerView) []string {
			return []string{p.Peer, cli.YesNo(p.Answers), p.Address, p.Agent, p.Error}
		}))
	})
}
