// Package policy answers one question: may this member consent to this payment? Every
// answer is a Verdict with a stable rule name, for people, metrics and exit codes alike.
//
// The package is pure. What the member knows (its coins and chain) comes through View; what
// its operator wants comes as Config.
//
// A payment passes if all that apply allow it:
//
//   - Payout, for a payout list that the operator added: it is for this network and pays
//     nobody but others. Coins, fee and change are not its subject, since the members' log
//     gives these the same for all.
//   - Transaction, for a transaction that somebody else composed: its coins are ours and
//     deep enough, fee, lock time and form are in range, and each output is on the
//     allow-list or ours.
//   - Window.Check, the most that this member approves in a day of 144 blocks.
//   - ExternalVerdict, the operator's own command. Anything but a proper yes is a no.
//
// What is not guaranteed: verdicts of two honest members may differ, since their operators
// choose the rules, and while their nodes are a block apart. Verdict.Transient tells which
// refusals may pass.
package policy
