// Package soak runs a federation of real daemons against a real Bitcoin node for a long time, while things go wrong.
//
// Blocks and payouts keep coming. Meanwhile, random disturbances follow one another: members are killed, frozen,
// restored from old copies, partitioned, admitted and removed, fees jump, and the chain reorganizes. At the end, the
// test compares the chain with the payouts and with every member's ledger.
//
//	FROSTFED_TEST=long go test ./test/e2e/soak -for=30m -timeout=0 -v
//
// The test needs bitcoind. The -seed flag reproduces the order of the disturbances, but not their timing.
package soak
