// Package keys implements the module that generates a federation's threshold keys and passes them on to each new
// committee.
//
// The [Module] tracks the live keys and stores a public record for each one. Anyone can compute the public shares from
// the record, and a member can use its host key to compute its secret share. Secret shares are never stored.
//
// Records are produced by ceremonies, which run one at a time. Each ceremony generates one key using ChillDKG over echo
// broadcast. During a reconfiguration, the ceremony also reshares all live keys to the next committee through the log:
//
//	key generation    dealings --------> signatures -----> key record --+
//	                                                                    +--> handover --> key proof
//	resharing         t dealings ------> n acknowledgements ------------+
//	                      ^                  |
//	                      +--- complaint ----+
//
// An application key doesn't wait for a late member. The others vote to restart the ceremony with that member skipped,
// generate the key among themselves, and then reshare it to the whole committee:
//
//	skip --> key generation --> t dealings with proofs --> acknowledgements --> key proof
//	  ^            |                      |                       |
//	  +------------+----------------------+-----------------------+  a member is late, or a complaint is valid
//
// The [Reactor] runs one member's side of a ceremony and provides its shares to the signing protocol.
//
// The driver is the code that feeds this package its inputs and carries out its effects: a running member, the
// simulator or a test.
//
// The module is specified in docs/spec/keys.md. See docs/spec/README.md for the rest of the spec.
//
// This package is a building block of package frostfed, and its API may change.
package keys

// Name identifies the module in the log.
const Name = "keys"
