// Package lab tries attacks on channels over many hops, and measures what forwarding
// costs. It is the evidence of docs/multi-hop.md; nothing of the daemon uses it.
//
// Multihop crosses patterns of handshakes with attacks by a forwarder. Each cell is a
// run in a simulated network: the messages that honest members hand in, what a
// scripted forwarder does to the packets, and what honest members then believe. One
// of the columns is protocols/sealed, the code of this project; the others exist
// only here.
//
// All of it is deterministic: a result follows from its options and its seed.
package lab
