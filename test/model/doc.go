// Package model is Bracha's broadcast over a multi-hop overlay as a Promela model,
// bracha.pml, and the test that has Spin search all of its states.
//
//	make model                     # every row of the table in docs/multi-hop.md, 4 minutes
//	go test ./test/model -small -v      # the small state spaces
//	go test ./test/model -full -heavy -v -timeout=60m   # also one that takes 15 minutes and 4.5 GB
//
// Spin is the Debian package spin; a C compiler builds what it generates. Without
// them the test is skipped and says so.
package model
