package cli

// RollbackWarning is shown before each step that lets an old database vote again. It is conditional, because a member
// cannot tell whether the others have old databases too.
const RollbackWarning = `If all members were rolled back, this ends the promise of every key that signs once: it can
sign a second message for each forgotten reference. Keep its applications stopped until you
have replaced it, and first read "All members were rolled back" in docs/run/recover.md.`
