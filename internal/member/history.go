package member

import (
	"context"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A member connects only to the nodes that are listed in its state. A node that has missed several changes of members
// can therefore be cut off in both directions: the members no longer list the node if it was removed, and the node does
// not list the members that joined while it was away. Such a node asks any peer for the closing entries that it lacks.
// These entries prove which committee is the newest, so the node either learns that it was removed, or connects to that
// committee.

// HistoryWanted returns the number of the newest committee that this node knows, and whether the node should ask for
// later committees. That is so while it reaches too few members to follow the log.
func (d *Daemon) HistoryWanted(ctx context.Context) (committee uint32, wanted bool, err error) {
	err = d.do(ctx, func(t turn) error {
		newest, reachable := t.newestCommittee(), t.reachable()
		count := protocols.Count(newest.Members, func(id module.MemberID) bool { return reachable[id] })
		committee, wanted = newest.Number, count < newest.Threshold() && t.role() != Departed
		return nil
	})
	return committee, wanted, err
}

// History returns the closing entries from the given committee on, in at most maxSize bytes. It returns nil if there
// are no such entries. It also returns nil to a node that has never been admitted, because the entries reveal all
// members.
func (d *Daemon) History(ctx context.Context, asker module.MemberID, from uint32, maxSize int) ([]byte, error) {
	return query(ctx, d, func(t turn) ([]byte, error) {
		wasMember := slices.ContainsFunc(t.Replica.Committees(), func(c module.Committee) bool { return c.Has(asker) })
		if !wasMember && t.Membership.Card(asker) == nil {
			return nil, nil
		}
		return t.Replica.Successions(asker, from, maxSize), nil
	})
}

// LearnHistory takes what History has returned at a peer. Entries without a valid certificate are ignored.
func (d *Daemon) LearnHistory(ctx context.Context, history []byte) error {
	return d.do(ctx, func(t turn) error {
		t.effects.Append(t.LearnSuccessions(t.now, history))
		return nil
	})
}

// checkHistory returns an error if the log contradicts this member's invitation. A threshold of former members can sign
// a false history that begins in their own time.
func (d *Daemon) checkHistory() error {
	invited, committees := d.view.invited, d.core.Replica.Committees()
	if int(invited.Number) < len(committees) && committees[invited.Number].ID != invited.ID {
		return fmt.Errorf("%w: committee %d in the peers' log differs from the invitation", ErrHalted, invited.Number)
	}
	return nil
}
