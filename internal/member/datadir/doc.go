// Package datadir creates, checks, reads and writes a member's data directory. This package and its subpackages don't
// depend on the core, because a rescue needs them to read the directory and its backups.
//
// A data directory contains:
//
//	config.toml       daemon settings, if the daemon runs this member; see package config
//	keys/seed.age     master seed, encrypted with the passphrase; all secrets are derived from it
//	card.txt          member card
//	charter.toml      federation charter, once the member has created or joined a federation
//	invitation.txt    invitation, if the member joined or rejoined
//	started.txt       marks a member that may have voted, so Open can detect a lost database
//	restored.txt      marks a member that rejoined after a restore; removed on the next start
//	paused.txt        marks a paused member and records the reason; survives the loss of the database
//	halted.txt        why the daemon's member stopped on its own; removed on the next start
//	backup.txt        time of the last backup, and the serial number of its recovery file
//	recovery.json     recovery file, which a rescue needs along with the seeds; contains no secrets
//	recovery-*        recovery files that were set aside, and a marker for a restored one; see package recoveryfile
//	state/state.db    the log, the member's votes and requests, and peer addresses; contains no secret keys
//	state/old.txt     marks the database as an old copy; the member won't start until it rejoins
//	state/ledger.bin  ledger entries, which are the same on every member
//	approvals.jsonl   approval log, with one line per signing request the member approved
//	validator.err     last failure of the daemon's validator, including its stderr, which may contain secrets
//	evidence/*.pem    proofs of misbehavior, which anyone can verify
//	claims.bin        bonds only: outputs the member can spend unilaterally with Exit; contains no secrets
//	public/           pools only: statements, balance tables and fallback payouts, unless configured to go elsewhere
//	corrections.bin   pools only: the operator's standing votes for balance tables
//	unneeded.json     pools only: public files awaiting deletion
//	history/          pools only: recent transactions for the payment history; fetched again if they're lost
//	api.sock          API socket, while the member is serving it
package datadir
