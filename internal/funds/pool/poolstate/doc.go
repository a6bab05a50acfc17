// Package poolstate implements the module that holds a mining pool's rewards and pays them out to the miners.
//
// The [Module] keeps a balance table for each pool UTXO, recording which miners own it. Funds move through these
// states:
//
//	            t equal tables              payday                    payment
//	undecided -----------------> provisional ------+--> batch output ---------> miners
//	                               |   ^           |
//	                               +---+           +--> carry --> the next payday
//	                            correction
//
// Each member runs a [Reactor], which computes a reward's balance table from the member's own pool node and reviews
// paydays against the member's own policy. It also signs a fallback payout for every UTXO, and publishes the tables,
// the fallback payouts and a signed statement (the pool's list of UTXOs) as static files. If the federation disappears,
// anyone with those files can pay the miners.
//
// A payday is the daily payment to the miners. It starts as a system proposal, which the module opens and the members
// vote on. Its fan-out transaction creates one batch output per group of up to 200 payees, plus a carry output for the
// balances deferred to a later payday. A fallback payout is a set of presigned, timelocked transactions that pay a
// UTXO's owners. A renewal moves the UTXO before the timelock expires, invalidating its fallback payout.
//
// The arithmetic and file formats are in package pool. The wallet signs, broadcasts and fee-bumps the transactions. In
// the wallet's terms, a payment is a group of transactions that replace one another through RBF, and each of those
// transactions is an attempt.
//
// The driver is the code that feeds this package its inputs and carries out its effects: a running member, the
// simulator or a test.
//
// The specification is in docs/spec/funds/pool.md. Comments also cite bonds.md, policy.md and wallet.md in the same
// directory.
//
// This package is a building block of package frostfed, and its API may change.
package poolstate

// Name identifies the module in the log, and names the pool's account.
const Name = "pool"
