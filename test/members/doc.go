// Package members runs real members in virtual time, under random operator actions and faults, and checks that what
// their APIs say is true. Only the clock and the sockets are simulated. The databases, libp2p, the cryptography, the
// tokens and the chain's consensus rules are real.
//
// A seed doesn't fix the order of goroutines, and later random choices depend on that order. The test therefore only
// runs at level long, and a failure may take several tries to reproduce. A failure prints the run's journal, and so
// does -v. To repeat a run:
//
//	FROSTFED_TEST=long FROSTFED_TEST_SEED=7 go test ./test/members -run 'TestAnswersAreTrue/^7$'
package members
