package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/config"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/node"
	"github.com/frostfed/frostfed/internal/process"
	"github.com/frostfed/frostfed/internal/service"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

type relayFlags struct {
	runFlags
	announce, charters, cards []string
	quic, noRelay             bool
	logFormat                 string
	certificate               config.WebSocket
}

func relayCmd(a *app) *cobra.Command {
	var f relayFlags
	cmd := &cobra.Command{
		Use:   "relay",
		Short: "Run a seed node that also relays",
		Long: `Run a public node that members can use as a seed node (bootstrap node). It serves the DHT,
lets other nodes test whether they are reachable, and relays traffic for members behind
NAT. It holds no money and no key share, and cannot read the traffic that it relays.

Relaying is tightly limited for unknown peers. The founders listed in each --charter, and
the nodes given with --card, can relay as much as they need.

The node prints its addresses at startup, and keeps its identity key in the subfolder
'relay' of the data folder. It listens on port 9470 unless --listen is given. You can set
the environment variables FROSTFED_LISTEN, FROSTFED_SEEDS, FROSTFED_METRICS and
FROSTFED_LOG_LEVEL instead of the corresponding flags.

JSON: seeds.`,
		Example: `  frostfed relay --announce /dns4/seed.example.org/tcp/9470 --charter charter.toml
  frostfed relay --listen /ip4/0.0.0.0/tcp/443 --metrics 127.0.0.1:9471`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return asDaemon(cmd.Context(), a, f.logFormat, func(ctx context.Context, env service.Env) error {
				return runRelay(ctx, a, env, f)
			})
		},
	}
	f.addForAnyDaemon(cmd)
	flags := cmd.Flags()
	flags.StringArrayVar(&f.announce, "announce", nil, "multiaddr at which others reach this node (repeatable)")
	flags.StringArrayVar(&f.charters, "charter", nil, "charter `file` of a federation to relay for (repeatable)")
	flags.StringArrayVar(&f.cards, "card", nil, "card `file` of a later member to relay for (repeatable)")
	flags.BoolVar(&f.quic, "quic", false, "allow /udp/PORT/quic-v1 in --listen")
	flags.StringVar(&f.certificate.CertFile, "cert-file", "", "TLS certificate for a /tls/ws address in --listen")
	flags.StringVar(&f.certificate.KeyFile, "key-file", "", "private key of --cert-file")
	flags.BoolVar(&f.noRelay, "no-relay", false, "act only as a seed node, and do not relay")
	addLogFormatFlag(cmd, &f.logFormat)
	return cmd
}

func runRelay(ctx context.Context, a *app, env service.Env, f relayFlags) error {
	dir, err := a.dir()
	// A relay has a part of a member's settings, so the same checks apply.
	file := config.Default("regtest")
	a.override(f.runFlags)(&file)
	file.Announce, file.QUIC, file.Relay = f.announce, f.quic, !f.noRelay
	file.WebSocket = f.certificate
	file.API, file.Chain = config.API{}, config.Default("regtest").Chain
	o := service.RelayOptions{Dir: filepath.Join(dir, "relay"), File: file}
	problems := []error{err, file.Validate(), file.CheckPorts(false)}
	for _, path := range f.charters {
		charter, err := readCharterFile(a, path)
		if problems = append(problems, err); err == nil {
			o.Members = append(o.Members, charter.Founders...)
		}
	}
	for _, path := range f.cards {
		card, err := readCardFile(a, path)
		o.Members, problems = append(o.Members, card), append(problems, err)
	}
	if err := hint.Join(problems...); err != nil {
		return cannotStart(err)
	}

	a.logProblems(env.Log, slog.LevelWarn, "starting in spite of a problem", hint.Join(process.LowLimits()...))
	process.LimitMemory(ctx, env.Log)
	o.Started = func(addrs []string) {
		if err := a.show(map[string]any{"seeds": addrs}, func(w io.Writer) {
			for _, addr := range addrs {
				fmt.Fprintln(w, addr)
			}
		}); err != nil {
			env.Log.Warn("cannot print the addresses", "err", err)
		}
	}
	return service.RunRelay(ctx, env, o)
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

func devFindCmd(a *app) *cobra.Command {
	var flags runFlags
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

JSON: federation, peers (peer, addresses, answers, address, agent, error).`,
		Example: "  frostfed dev find 6ea768d9365f602e2b0f... --seed /dnsaddr/seeds.example.org",
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := hex.DecodeString(args[0])
			if err != nil || len(id) != 32 {
				return usage(fmt.Errorf("%q is not a federation ID of 64 hexadecimal digits", args[0]),
					"'frostfed admin charter' prints the ID")
			}
			file := config.Default("regtest")
			a.override(flags)(&file)
			if dir, own, err := a.loadConfig(flags); err == nil {
				file = own
			} else if _, missing := os.Stat(config.Path(dir)); missing == nil {
				return err // the file may name a proxy, which the search must not bypass
			}
			file.QUIC = file.QUIC || quic
			if err := file.Validate(); err != nil {
				return withCode{err, exitUsage}
			}
			if len(file.Seeds) == 0 {
				return usage(errors.New("no seed is known"), "give --seed with an address that 'frostfed relay' prints")
			}
			if timeout <= 0 {
				return usage(fmt.Errorf("--timeout %v is not positive", timeout), "give a time such as 30s")
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			network := node.Network{Seeds: file.Seeds, QUIC: file.QUIC, Proxy: p2p.Proxy(file.Proxy)}
			found, err := node.Find(ctx, [32]byte(id), network)
			switch {
			case errors.Is(err, node.ErrNoSeed):
				return notReady(err, "try other seeds; every running member is one")
			case err != nil:
				return err
			case len(found) == 0:
				return notReady(errors.New("no peer announces this federation"),
					"compare the ID; members announce themselves only while they run")
			}
			return showFoundPeers(a, args[0], found)
		},
	}
	cmd.Flags().StringArrayVar(&flags.seeds, "seed", nil, "multiaddr ending in /p2p/ID, or /dnsaddr/NAME (repeatable)")
	cmd.Flags().BoolVar(&quic, "quic", false, "also dial over QUIC")
	cmd.Flags().DurationVar(&timeout, "timeout", 30*time.Second, "how long to look")
	return cmd
}

func showFoundPeers(a *app, federation string, found []node.FoundPeer) error {
	peers := protocols.Map(found, func(p node.FoundPeer) foundPeerView {
		view := foundPeerView{
			Peer: peer.ID(p.ID).String(), Addresses: append([]string{}, p.Addrs...), Answers: p.Err == nil,
			Address: p.Reached.Addr, Agent: p.Reached.Agent,
		}
		if p.Err != nil {
			view.Error = p.Err.Error()
		}
		return view
	})
	return a.show(map[string]any{"federation": federation, "peers": peers}, func(w io.Writer) {
		table(w, "PEER ANSWERS ADDRESS SOFTWARE ERROR", protocols.Map(peers, func(p foundPeerView) []string {
			return []string{p.Peer, yesNo(p.Answers), p.Address, p.Agent, p.Error}
		}))
	})
}
