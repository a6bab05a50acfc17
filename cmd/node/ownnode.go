package main

import (
	"cmp"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/config"
)

// ownNode holds the flags that describe the full node of a miner or a keeper. A light client would not do, because it
// cannot say whether an output is unspent.
type ownNode struct{ url, cookieFile, user, passwordFile, certFile string }

const ownNodeHint = "check that your Bitcoin node runs on the pool's network, and check the --chain flags"

func (n *ownNode) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&n.url, "chain-url", "", "JSON-RPC of Bitcoin Core or btcd (default Core's port on this machine)")
	flags.StringVar(&n.cookieFile, "chain-cookie-file", "",
		"Bitcoin Core's cookie file (default the file in ~/.bitcoin, unless --chain-url is given)")
	flags.StringVar(&n.user, "chain-user", "", "RPC user")
	flags.StringVar(&n.passwordFile, "chain-password-file", "", "file whose first line is the RPC password")
	flags.StringVar(&n.certFile, "chain-cert-file", "", "TLS certificate of btcd")
}

// open returns a client of the node. It contacts nobody.
func (n ownNode) open(a *app, network bitcoin.Network) (*rpc.Client, error) {
	folder := network.String()
	if network == bitcoin.Mainnet {
		folder = ""
	}
	if n.url == "" && n.user == "" { // The cookie is a password, so by default it goes to no other host.
		n.cookieFile = cmp.Or(n.cookieFile, filepath.Join(a.env("HOME"), ".bitcoin", folder, ".cookie"))
	}
	client, err := rpc.New(rpc.Config{
		URL: cmp.Or(n.url, config.Default(network.String()).Chain.URL), Params: network.Params(),
		CookieFile: n.cookieFile, User: n.user, PasswordFile: n.passwordFile, CertFile: n.certFile,
	})
	if err != nil {
		return nil, usage(err, "check the --chain flags")
	}
	return client, nil
}
