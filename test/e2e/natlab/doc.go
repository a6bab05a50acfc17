// Package natlab builds a small internet of network namespaces: sites behind NATs of chosen kinds, a backbone between
// them that delays packets and can be cut, all inside a sandbox that the kernel removes when the process ends.
//
// The tests of the package first show that each NAT does what it claims, then run
// a federation of frostfed processes behind them. Linux only.
//
//	             51.I.0.0/24               10.I.0.0/24
//	backbone ──────────────── router of site I ──────────── host of site I
//	         wI            wan0   NAT       lan0         eth0
//
// Addresses look global because libp2p does not announce private addresses.
package natlab
