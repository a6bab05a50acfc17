// Package compat tests that this tree reads what every earlier release wrote.
//
// Each folder in testdata was recorded by one release, and never changes afterwards. It holds:
//
//   - federation.zip: the data folders of a stopped federation of four members, and its regtest chain. The federation
//     has bonds, a pool, a signer key and a former member, and one payout is signed but not confirmed.
//   - member2.backup and recovery.json: the backup of one member, and the federation's recovery file.
//   - config.toml: the settings of a new member.
//   - wire: one encoded message of each kind, by package.
//   - facts.json: what the release itself reported about the federation.
//
// All secrets in these files are test data. To record the folder of a new release, run:
//
//	go test ./test/compat -run Record -record
package compat
