// Package e2e has only tests. They run whole federations beside a real Bitcoin node, over loopback.
//
// The tests in package e2e run frostfed processes: operators follow the guides, and daemons are killed, restored,
// cloned and flooded by non-member peers. The tests in package e2e_test run members of the library. They show fee
// spikes, evictions and pins, and follow a federation with bonds and a pool from its founding to its last wills.
package e2e
