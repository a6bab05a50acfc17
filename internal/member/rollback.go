package member

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
)

var errRolledBack = fmt.Errorf("%w: %w", ErrHalted, datadir.ErrRolledBack)

var errMissingVote = errors.New("a peer has a vote that is missing from the database")

const remedyMissingVote = "the operator stops this member and runs 'frostfed join --restored' if its data directory " +
	"is an old copy, or else follows 'If the log has forked' in docs/operations/force-voting.md and restarts"

// checkRollback returns an error if the batch proves that the database is an old copy (spec consensus-10). An old copy
// may contain approvals and tokens that have since been revoked, so the caller must not write or send the batch.
func (l *loop) checkRollback() error {
	for _, event := range l.batch.Out {
		missing, ok := event.(consensus.MissingVote)
		if !ok || missing.Restored {
			continue
		}
		if !missing.ProvesRollback() {
			// There's another explanation for the vote, but the database could still be old.
			l.voidApprovals()
			if !missing.Copied { // The status already shows a second process.
				l.member.SetProblem(remedyMissingVote, errMissingVote)
			}
			continue
		}

		// We may not get proof on the next start, because peers only keep the current committee's votes.
		if err := l.cfg.MarkRolledBack(); err != nil {
			return fmt.Errorf("%w; failed to mark it: %w", errRolledBack, err)
		}
		return errRolledBack
	}
	return nil
}
