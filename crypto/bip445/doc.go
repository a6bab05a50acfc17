// Package bip445 makes BIP 340 signatures with t of n FROST signers, as specified by BIP 445 (draft 0.12.1, scheme
// FROST3).
//
// A signature takes four steps:
//
//	signer       calls NonceGen, possibly in advance, and sends the PubNonce
//	coordinator  calls NonceAgg on the chosen signers' nonces, and sends their IDs and the AggNonce
//	signer       calls NewSession and Signer.Sign, and sends the partial signature
//	coordinator  calls Session.PartialSigAgg, and Session.Culprits if that fails
//
// The coordinator is not trusted. A signer takes the key and the public shares from its own [Group], and the message
// and the tweaks from the transaction that it has approved. It accepts only the IDs and the aggregate nonce from the
// coordinator.
//
// Each reusable computation has its own type. A [Group] is a validated key, a [SignerSet] holds the Lagrange
// coefficients for one choice of signers, a [TweakCtx] is one tweaked key, and a [PubNonce] is a decoded pair of
// points. With an existing SignerSet, a new session costs one point multiplication, however many signers there are.
//
// This package is a building block of package frostfed, and its API may change.
//
// # Errors
//
// [ErrPrecondition] means that the caller's own configuration or key material is wrong, and blames no other party. A
// [ContributionError] means that a signer or the coordinator has sent an invalid value. The blame is sound only if the
// caller has authenticated the contributions and has aggregated the nonces itself.
//
// # Scope
//
// The package omits the BIP's DeterministicSign, which is safe only for the last signer to contribute a nonce. A
// coordinator can falsely claim that a signer is the last.
//
// The package does no I/O and stores nothing. The caller supplies all randomness.
package bip445

// Version is the draft of BIP 445 that this package implements. Signers that follow different drafts cannot sign
// together, because the hash inputs differ. A protocol that uses this package should therefore include Version in its
// identifier. Keys and final signatures do not depend on the draft.
const Version = "0.12.1"

// Limits and sizes in bytes.
const (
	MaxParticipants = 128 // the largest n; the proof of adaptive security holds only up to 131
	PubShareSize    = 33
	ThreshPKSize    = 33
	PubNonceSize    = 66 // two compressed points
	AggNonceSize    = 66
	PartialSigSize  = 32
	SignatureSize   = 64
)
