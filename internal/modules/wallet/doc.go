// Package wallet is the module that gets a federation's Bitcoin transactions signed and confirmed, and that keeps its
// ledger.
//
// A module that holds funds registers as an [Owner]. The owner selects the inputs and the outputs of a [Payment], and
// the wallet does the rest: it reserves the UTXOs, signs, broadcasts, bumps the fee, and follows the payment through
// reorganisations until the result is final.
//
// A payment consists of attempts, which are transactions. The state knows nothing of signatures, so it assumes that
// anybody can broadcast any attempt. All attempts of a payment spend the same conflict input, so at most one confirms.
// The wallet checks this for every attempt, and trusts no owner with the UTXOs of another.
//
//	Begin --> Pending <--> Confirmed ---100 deep---> Settled
//	          Broken
//	          Orphaned <--> Conflicted --100 deep---> Dead
//
// The [Reactor] signs and broadcasts for one member, and votes for fee bumps.
//
// The rules W1 to W23 are in docs/spec/wallet.md.
//
// This package is a building block of package frostfed, and its API may change.
package wallet

// Name identifies the module in the log.
const Name = "wallet"
