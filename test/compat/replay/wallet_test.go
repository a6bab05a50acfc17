package replay

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/fundslog"
	"github.com/frostfed/frostfed/internal/testutil/toyowner"
	"github.com/frostfed/frostfed/protocols/module"
)

// walletSetup is for the wallet's tests that use package moduletest.
func walletSetup(params [][]byte) []module.Module {
	base, modules := newBase(params)
	chain := newChain(base, params)
	payments := wallet.New(chain)
	shop, bank := toyowner.New(chain, payments)
	chain.WatchBranch(toyowner.Shop, bitcoin.Receive, 1)
	chain.WatchBranch(toyowner.Bank, bitcoin.Pool, 1)
	return append(modules, chain, payments, shop, bank)
}

// bareWalletSetup is for the wallet's tests that use package fundslog. It has no parameters.
func bareWalletSetup([][]byte) []module.Module {
	keyring := fundslog.Keyring{Treasury: new([]keys.Key)}
	chain := chainstate.New(keyring, bitcoin.Regtest, chainstate.Params{})
	payments := wallet.New(chain)
	payments.SetNames(func(id module.MemberID) string { return string(id) })
	shop, bank := toyowner.New(chain, payments)
	return []module.Module{chain, payments, shop, bank, keyring}
}
