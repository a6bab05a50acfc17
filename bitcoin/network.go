package bitcoin

import (
	"fmt"
	"strings"

	"github.com/btcsuite/btcd/chaincfg/v2"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// A Network identifies a Bitcoin network. The zero value is invalid. The numeric values are part of canonical encodings
// and must never change.
type Network uint8

// The networks. Testnet is testnet4.
const (
	Mainnet Network = iota + 1
	Testnet
	Signet
	Regtest
)

var networks = [...]struct {
	name   string
	params *chaincfg.Params
}{
	Mainnet: {"mainnet", &chaincfg.MainNetParams},
	Testnet: {"testnet4", &chaincfg.TestNet4Params},
	Signet:  {"signet", &chaincfg.SigNetParams},
	Regtest: {"regtest", &chaincfg.RegressionNetParams},
}

// ParseNetwork returns the network with the given name: mainnet, testnet4, signet or regtest.
func ParseNetwork(name string) (Network, error) {
	var known []string
	for n := Mainnet; n.Valid(); n++ {
		if name == networks[n].name {
			return n, nil
		}
		known = append(known, networks[n].name)
	}
	return 0, hint.Add(fmt.Errorf("unknown network %q", name), "use one of %s", strings.Join(known, ", "))
}

// Valid reports whether n is one of the networks.
func (n Network) Valid() bool { return n >= Mainnet && int(n) < len(networks) }

func (n Network) String() string {
	if !n.Valid() {
		return fmt.Sprintf("network(%d)", uint8(n))
	}
	return networks[n].name
}

// Params returns btcd's parameters for the network, which the caller must not modify. The network must be valid, so
// check [Network.Valid] wherever a Network is read from input.
func (n Network) Params() *chaincfg.Params { return networks[n].params }
