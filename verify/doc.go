// Package verify checks a federation's claims from outside, without a member and without trusting the source of the
// files. The caller needs only the federation's ID, from a source that it trusts.
//
//   - [Federation] shows who has locked a bond, from the files that any member exports and a Bitcoin node.
//   - [Evidence] shows that a peer has broken the protocol.
//   - [Signature] and [Message] check the signatures of a signer key.
//
// Package pool has the checks for a miner's balance.
//
// This package is experimental: its API may change until it has been audited.
package verify
