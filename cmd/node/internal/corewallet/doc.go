// Package corewallet lets a Bitcoin Core wallet spend the federation's treasury. It answers the commands that bitcoind
// sends to its external signer, as HWI does for a hardware wallet. It needs only the right to propose, and never casts
// its member's vote.
//
// # Errors and retries
//
// A hardware wallet that reports an error has released no signature, so wallets retry freely. The federation instead
// broadcasts what it approves, and a proposal outlives the process that created it. Three rules close that gap:
//
//  1. A proposal carries a deadline, from which the members vote against it. Its request ID follows from the txid, so
//     the call can be repeated while the daemon restarts.
//  2. [ErrNotPaid] is returned only if there is no proposal, or the log shows that the proposal has ended without
//     approval and that no other open proposal has the transaction. Otherwise the error is [ErrUnknown].
//  3. A journal holds each transaction from before its proposal until the wallet has a definite answer. A wallet's
//     retry is a new transaction, often with other inputs. So before a transaction is proposed, each transaction in
//     the journal that pays one of the same addresses must have ended unpaid.
//
// # Sources
//
// doc/external-signer.md of Bitcoin Core.
package corewallet
