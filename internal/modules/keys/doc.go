// Package keys is the module that makes a federation's threshold keys and hands them on to each new committee.
//
// The [Module] lists the live keys. For each key it holds a record, which is public. From the record anybody can
// compute the public shares, and a member can compute its secret share with its host key. No share is ever stored.
//
// Records are made by ceremonies, of which at most one runs. Every ceremony generates one key, by ChillDKG over echo
// broadcast. The ceremony of a reconfiguration also reshares all live keys to the next committee, through the log:
//
//	key generation    dealings --------> signatures -----> key record --+
//	                                                                    +--> handover --> key proof
//	resharing         t dealings ------> n acknowledgements ------------+
//	                      ^                  |
//	                      +--- complaint ----+
//
// The [Reactor] plays one member's part in a ceremony, and gives its shares to the signing protocol.
//
// The rules K1 to K11 are in docs/spec/keys.md. docs/spec/README.md leads to the rules with other letters.
//
// This package is a building block of package frostfed, and its API may change.
package keys

// Name identifies the module in the log.
const Name = "keys"
