// Package bip445 creates BIP 340 signatures with t-of-n FROST signers, as specified in BIP 445 (draft 0.12.1, scheme
// FROST3).
//
// Signing takes four steps:
//
//	signer       calls NonceGen, possibly in advance, and sends the PubNonce
//	coordinator  calls NonceAgg on the chosen signers' nonces, and sends their IDs and the AggNonce
//	signer       calls NewSession and Signer.Sign, and sends the partial signature
//	coordinator  calls Session.PartialSigAgg, and Session.Culprits if that fails
//
// The coordinator is untrusted. A signer takes the key and public shares from its own [Group], and the message and
// tweaks from the transaction it approved. The only values it accepts from the coordinator are the IDs and the
// aggregate nonce.
//
// Each reusable computation has its own type: a [Group] is a validated key, a [SignerSet] holds the Lagrange
// coefficients for one choice of signers, a [TweakCtx] is one tweaked key, and a [PubNonce] is a decoded pair of
// points. Given a SignerSet, a new session costs one point multiplication regardless of the number of signers.
//
// This package is a building block of package frostfed, and its API may change.
//
// # Errors
//
// [ErrPrecondition] means the caller's own configuration or key material is wrong; no other party is to blame. A
// [ContributionError] means a signer or the coordinator sent an invalid value. That blame is only sound if the caller
// authenticated the contributions and aggregated the nonces itself.
//
// # Scope
//
// The BIP's DeterministicSign isn't implemented. It's only safe for the last signer to contribute a nonce, and a
// coordinator can lie about who is last.
//
// The package does no I/O and doesn't store anything. The caller supplies all randomness.
package bip445

// Version is the BIP 445 draft that this package implements. Signers on different drafts can't sign together because
// their hash inputs differ, so a protocol built on this package should include Version in its identifier. Keys and
// final signatures don't depend on the draft.
const Version = "0.12.1"

// Limits and sizes in bytes.
const (
	MaxParticipants = 128 // maximum n; the assumption behind adaptive security is only proven up to 131
	PubShareSize    = 33
	ThreshPKSize    = 33
	PubNonceSize    = 66 // two compressed points
	AggNonceSize    = 66
	PartialSigSize  = 32
	SignatureSize   = 64
)
