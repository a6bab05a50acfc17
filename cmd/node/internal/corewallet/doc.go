// Package corewallet lets a Bitcoin Core wallet spend the funds at a signer key. It answers the commands that bitcoind
// sends to its external signer (doc/external-signer.md of Bitcoin Core), as HWI does for a hardware wallet. It only
// signs: the wallet tracks the UTXOs and broadcasts.
//
// A hardware wallet that reports an error has released no signature, so wallets retry freely. In a federation, a member
// can hold a complete signature that never reached the wallet. See [ErrMaybeSigned].
package corewallet
