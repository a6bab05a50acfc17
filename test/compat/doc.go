// Package compat checks that this tree can read what every release wrote.
//
// Each testdata/vVERSION directory was recorded by that version. A release's directory never changes, and 0.2.0
// counts as a release even before it's tagged. The directory of a development version or release candidate only catches
// accidental changes, and is re-recorded after a deliberate one. Each directory contains:
//
//   - federation.zip: the data directories of a stopped four-member federation, and its regtest chain. The
//     federation has bonds, a pool, an application key and a former member, and one payout is signed but unconfirmed.
//   - member2.backup and recovery.json: one member's backup, and the federation's recovery file.
//   - config.toml: a new member's settings.
//   - wire: one encoded message of each kind, by package.
//   - facts.json: what the release itself reported about the federation.
//
// testdata/otherversion contains a data directory and a backup in another format. The tests in
// cmd/node/internal/commands check that no member starts from them.
//
// All secrets in these files are test data. To record this version's directory, which must not exist yet, run:
//
//	go test ./test/compat -run Record -record
package compat
