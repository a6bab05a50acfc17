package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/internal/redact"
)

func (a *app) poolAddressCmd() *cobra.Command {
	var from, member string
	var height uint32
	cmd := &cobra.Command{
		Use:   "address",
		Short: "Print the address that the pool's coinbase pays",
		Long: `Print the address that the pool's coinbase pays, for the configuration or the software of a
pool node. In a federation with bonds it changes with each epoch, and the height of a block says
which one it pays: ask again for each template. 'frostfed pool' shows the next one in time.

A pool node that runs beside no member gives an address that the pool had (--from), the URL of
any member's pool page (--url), and the height of the block (--height). Certificates then lead
from that address to the one that the block pays. The members signed them together, so it does
not matter who answers. Needs no daemon. Exit code 3 means that no certificate covers that block:
pay the miners by the pool's old rule.

JSON: GetPoolResponse of the API; with --from: address, until (0: no end).`,
		Example: `  frostfed pool address
  frostfed pool address --from bc1p... --url http://192.0.2.7:9482 --height 932112`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case from == "" && (member != "" || height != 0):
				return usage(errors.New("--url and --height need --from"), "give an address of the pool that you trust")
			case member != "" && height == 0:
				return usage(errors.New("--url needs --height"), "give the height of the block that is to pay the address")
			}
			if from != "" {
				return a.followPool(cmd.Context(), from, member, height)
			}
			res, err := call(cmd.Context(), a, client.GetPool, &v1.GetPoolRequest{})
			if err == nil && res.Address == "" {
				err = notReady(federation.ErrPoolBlock, "") // which has a hint
			}
			if err != nil {
				return err
			}
			return a.show(res, func(w io.Writer) { fmt.Fprintln(w, res.Address) })
		},
	}
	f := cmd.Flags()
	f.StringVar(&from, "from", "", "an address that the pool had, which you trust")
	f.StringVar(&member, "url", "", "pool page of any member, with --from (default the running member)")
	f.Uint32Var(&height, "height", 0, "block that is to pay the address, with --from (default the next one that the running member expects)")
	return cmd
}

// followPool prints the address of the pool that a block pays, and to which certificates lead.
func (a *app) followPool(ctx context.Context, from, member string, height uint32) error {
	network, key, err := taprootKey(from)
	if err != nil {
		return err
	}
	var certificates []*v1.AddressCertificate
	if member != "" {
		certificates, err = askPoolPage(ctx, member)
	} else {
		var res *v1.GetPoolResponse
		res, err = call(ctx, a, client.GetPool, &v1.GetPoolRequest{})
		certificates = res.GetCertificates()
		height = cmp.Or(height, res.GetHeight()+1)
	}
	if err != nil {
		return err
	}
	paid, until, err := api.FollowPool(key, certificates, bitcoin.Height(height))
	if errors.Is(err, pool.ErrUncertified) {
		return notReady(err, "there are certificates from the pool's first reward on; if it has one, ask another member, or give a later address")
	} else if err != nil {
		return hinted(err, "this member shows wrong certificates: ask another one")
	}
	if bitcoin.Height(height) > until {
		return notReady(fmt.Errorf("blocks may pay the pool's address until %d, as far as certificates say", until),
			"ask another member; until one knows more, pay the miners by the pool's old rule")
	}
	address, err := bitcoin.EncodeAddress(network, append([]byte{0x51, 0x20}, paid[:]...))
	if err != nil {
		return err
	}
	if until == pool.NoEnd {
		until = 0
	}
	result := struct {
		Address string         `json:"address"`
		Until   bitcoin.Height `json:"until"`
	}{address, until}
	return a.show(result, func(w io.Writer) { fmt.Fprintln(w, result.Address) })
}

// taprootKey returns the output key of a Taproot address.
func taprootKey(address string) (network bitcoin.Network, key [32]byte, _ error) {
	for _, n := range []bitcoin.Network{bitcoin.Mainnet, bitcoin.Testnet, bitcoin.Regtest} {
		if script, err := bitcoin.ParseAddress(n, address); err == nil && len(script) == 34 && script[0] == 0x51 {
			return n, [32]byte(script[2:]), nil
		}
	}
	return network, key, usage(fmt.Errorf("%q is not a pool address", address), "give one that 'frostfed pool address' printed, e.g. bc1p...")
}

const (
	poolPageTimeout = 30 * time.Second
	// maxPoolPage bounds the answer: ten thousand certificates have 3 MB.
	maxPoolPage = 4 << 20
)

// askPoolPage asks a member whom nobody has to trust for its certificates.
func askPoolPage(ctx context.Context, member string) ([]*v1.AddressCertificate, error) {
	u, err := url.Parse(member)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, usage(errors.New("--url is not the address of a web server"), "give e.g. http://192.0.2.7:9482")
	}
	ctx, cancel := context.WithTimeout(ctx, poolPageTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.JoinPath("pool/address").String(), nil)
	if err != nil {
		return nil, err
	}
	const next = "ask another member; until one answers, pay the miners by the pool's old rule"
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, notReady(fmt.Errorf("ask %s: %w", u.Host, redact.InURL(u).Error(err)), next)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, notReady(fmt.Errorf("%s answers HTTP %d", u.Host, res.StatusCode), next)
	}
	var answer api.PoolAddress
	if err := json.NewDecoder(io.LimitReader(res.Body, maxPoolPage)).Decode(&answer); err != nil {
		return nil, hinted(fmt.Errorf("%s shows no pool address: %w", u.Host, err),
			"check that the URL is that of a member's [pool] public")
	}
	return answer.Certificates, nil
}
