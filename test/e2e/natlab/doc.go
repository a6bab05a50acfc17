// Package natlab tests federations of frostfed processes behind NATs and firewalls, in the network namespaces that
// internal/testutil/natlab builds. It first checks that each NAT behaves as claimed. Linux only.
package natlab
