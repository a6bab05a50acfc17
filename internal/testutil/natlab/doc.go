// Package natlab builds a small internet out of network namespaces: sites behind various kinds of NAT, joined by a
// backbone that delays packets and can be cut. It all runs in a sandbox that the kernel removes when the process exits.
//
// Linux only. The tests in test/e2e/natlab check that each NAT behaves as claimed.
//
//	             51.I.0.0/24               10.I.0.0/24
//	backbone ──────────────── router of site I ──────────── host of site I
//	         wI            wan0   NAT       lan0         eth0
//
// Addresses look global because libp2p does not announce private addresses.
package natlab
