// Package policy implements one member's rules for spending the federation's funds. It serves all modules, so every
// kind of spend shares one set of [Limits] and goes through the same validator (the application's own check of a
// spend). There are three kinds:
//
//   - payouts to a list of payees, which members propose
//   - sweeps of UTXOs to the federation's current key
//   - paydays, on which a mining pool pays its miners
//
// Sweeps and paydays are system proposals, which modules open automatically.
//
// The reactor of a module that spends UTXOs describes each proposal as a [Spend] and makes two calls:
//
//	Tick     policy.CountVotes(local, spendOf)           so that the limits cover this member's open votes
//	Review   policy.ReviewSpend(local, proposal, spend)  whose result it returns
//
// If the spend itself violates the policy, the member refuses it, and that decision is final. If the obstacle is
// temporary, the spend waits:
//
//	refuses   a limit that the spend exceeds on its own; a disallowed payee; the validator's Refuse
//	waits     a pause; an unrecognized spend; an unsynced Bitcoin node; other spends using up the daily limit;
//	          the validator's RetryLater; the operator, if the member has no validator
//
// The driver is the code that feeds this package its inputs and carries out its effects: a running member, the
// simulator or a test.
//
// The reactor emits [Validate] and [ValidationCanceled] events. The policy is specified in docs/spec/funds/policy.md,
// and paydays in docs/spec/funds/pool.md.
package policy
