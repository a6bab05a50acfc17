// Package market is a deterministic Bitcoin network in memory, for tests: a chain, one mempool, and a fee market.
//
// A [Market] enforces the consensus rules that decide whether a wallet's transaction can confirm: inputs, amounts,
// coinbase maturity, lock times (BIP 65, 68 and 113) and, if asked, scripts. Its mempool follows Bitcoin Core:
// standardness, a moving floor with eviction, replacement (BIP 125), TRUC (BIP 431) and pay-to-anchor (BIP 433).
// Nothing happens by itself. A test mines blocks, sets the [Fees], and acts for the third parties that pay,
// double-spend and pin. A [Node] is one member's view of the market, and can lag, fail or return false data.
//
// Headers are valid on regtest, from the real genesis block on. Blocks are not valid in full: third parties spend
// outputs that no transaction has created, and a coinbase pays whatever the test asks for. There is no relay, so every
// node sees the same mempool. Nothing in this package is safe for concurrent use.
package market
