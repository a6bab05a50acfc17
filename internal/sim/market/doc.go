// Package market is a deterministic in-memory Bitcoin network for tests, with a chain, a single mempool and a fee
// market.
//
// A [Market] enforces the consensus rules that determine whether a wallet's transaction can confirm: inputs, amounts,
// coinbase maturity, lock times (BIP 65, 68 and 113) and, optionally, scripts. Its mempool follows Bitcoin Core:
// standardness, a moving floor with eviction, replacement (BIP 125), TRUC (BIP 431) and pay-to-anchor (BIP 433).
// Nothing happens automatically. The test mines blocks, sets the [Fees], and plays the third parties that pay,
// double-spend and pin. A [Node] is one member's view of the market, and can lag, fail or return false data.
//
// Headers are valid on regtest, starting from the real genesis block. Blocks aren't fully valid: third parties spend
// outputs that were never created, and a coinbase pays whatever the test asks for. Relay isn't modeled, so every node
// sees the same mempool. Nothing in this package is safe for concurrent use.
package market
