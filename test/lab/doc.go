// Package lab simulates attacks on multi-hop channels. docs/multi-hop.md presents the argument.
//
// Multihop runs each attack by a forwarder against each handshake pattern. Each run simulates a network in which honest
// members send messages and a scripted forwarder manipulates the packets. The result is what the honest members accept.
// One pattern is internal/protocols/sealed, which frostfed uses. The other patterns exist only in this package.
//
// All experiments are deterministic: the options and the random seed determine the result.
package lab
