package cli

// RollbackWarning is shown before each step that lets an old database vote again. It is conditional, because a member
// cannot tell whether the others have old databases too.
const RollbackWarning = `If all members were rolled back, this ends the promise of every key that signs once: it can
sign a second message for each forgotten reference, and so can a successor key. Keep its
applications stopped until the validators refuse every order that may have been signed, and
first read "All members were rolled back" in docs/run/recover.md.`
