package cli

// RollbackWarning is shown before forcing a node with an outdated database to vote again. It's worded
// conditionally because a node can't tell whether the others' databases are outdated too.
const RollbackWarning = `The latest log entries can be lost if you force voting while restored, offline, slow and
malicious members add up to two-thirds of the federation, or if every member was rolled back.
This can happen even if everyone is honest. A payout can then be paid twice or despite being
canceled, and a key with double-sign protection can sign twice. Validators can't always prevent
this. In either case, first pause every member and follow
docs/operations/force-voting.md, which explains when you need a rescue instead.`
