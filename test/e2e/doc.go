// Package e2e has no code but its tests: frostfed processes and a Bitcoin node on regtest,
// over loopback, from empty folders to confirmed payouts, through kills and hostile
// peers; and a member that is killed at chosen moments, put back to an older folder,
// or copied, in a federation whose other members listen to each frame.
//
// The tests in package e2e_test run members of the library instead of processes. They show fee spikes, evictions and
// pins on a real node, and follow a federation with bonds and a pool from its founding to its last wills.
package e2e
