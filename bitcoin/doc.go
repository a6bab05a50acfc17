// Package bitcoin provides Bitcoin primitives that don't need a network, disk or clock: units, addresses derived from a
// threshold key, payout lists, PSBTs and transaction verification. It only handles public data and is deterministic, so
// two members with the same inputs compute the same bytes.
//
// This package is experimental: its API may change until it has been audited.
//
// # Addresses
//
// A [Key] is a 33-byte threshold public key plus a chain code. As in BIP 328, it's a synthetic extended public key with
// depth 0 and no parent. Each address is a key-path-only Taproot output (BIP 86) whose internal key is at the
// unhardened path /branch/index. [Key.Derive] also returns the tweaks for BIP 445 signers to apply: plain tweaks for
// the branch and index, followed by the x-only Taproot tweak.
//
// # Payout lists
//
// A [PayoutList] contains the payees and amounts for one payout. [ParseList] reads one from CSV or JSON. A list's ID
// doesn't depend on the file format or row order.
//
// # Transaction sizes
//
// [SignedWeight] is exact, because the federation spends every input through the Taproot key path with a 64-byte
// signature (SIGHASH_DEFAULT). For a transaction with P2TR outputs, fewer than 253 inputs and fewer than 253 outputs:
//
//	virtual bytes = 10.5 + 57.5*inputs + 43*outputs
//
// # Signing for other software
//
// A [Root] is a threshold key that isn't tied to a network or path layout. [PSBT.Slots] finds the key paths and script
// leaves in a PSBT that a Root can sign, and [PSBT.WithSignatures] adds the signatures. [BIP322Sighash], [EncodeBIP322]
// and [VerifyBIP322] handle message signing for an address.
//
// # Limitations
//
// This package doesn't have access to the blockchain, so it can't check that an output exists, is unspent or is
// confirmed. See bitcoin/chain for reading the blockchain, and package funds for a wallet that selects UTXOs and builds
// payments.
package bitcoin
