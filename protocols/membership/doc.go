// Package membership decides who belongs to a federation.
//
// A [Card] introduces a node. A [Charter] lists the cards of the founders, and its hash is the federation's ID. An
// [Invitation] lets a later node find the federation and verify its log.
package membership
