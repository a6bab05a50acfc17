// Package archive is what a federation publishes of itself, as files: with them and a
// view of the chain anybody can follow its epochs from the founding, say who its
// members are and what each has locked, and a member or an applicant can take its own
// money back. Nothing in it is secret, and no file is believed: the federation ID is
// the hash of the charter, the founders signed the founding, and all else follows from
// signatures and transactions in the chain (package epoch).
//
// A folder holds:
//
//	charter            the canonical bytes of the charter
//	founding           the founders' signatures, 64 bytes each, ascending by host key
//	N.proof            the proof of epoch N (epoch.Proof), N in decimal from 0
//	N-H.descriptor     descriptor with hash H (64 hex digits) of an epoch N that is not
//	                   proved yet: with it a member gets out even if no proof ever comes
//
// Files are written once and never changed, except that the founding and proofs of
// epochs may replace others after a reorganisation.
package archive
