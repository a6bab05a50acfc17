// Package model contains two Promela models, and tests that search them exhaustively with Spin. bracha.pml models
// Bracha's broadcast over a multi-hop overlay. consensus.pml models consensus, including restored disks and handovers
// between committees. Each model starts by describing what it checks and what it leaves out.
//
//	FROSTFED_TEST=ci go test ./test/model -v                    # the small state spaces
//	make model                                                  # also the large ones
//	FROSTFED_TEST=long go test ./test/model -heavy -timeout=0   # also a search that takes 15 minutes and 4.5 GB
//
// Spin is available as the Debian package spin, and needs a C compiler to build the verifiers it generates. If either
// is missing, the tests are skipped with a message.
//
// The package also contains the safety proof of the consensus voting rules, which needs Z3 for Python (Debian:
// python3-z3). Read voting_rules.py for the model, voting_proof.py for the proof, and voting_checks.py for its mutants.
// The tests in internal/protocols/consensus use voting_replay.py to compare the code with that model. log_rules.py and
// log_proof.py extend the proof from one slot to the whole log.
package model
