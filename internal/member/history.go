package member

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A member only connects to the nodes listed in its state, so a node that misses several membership changes can be cut
// off in both directions. If it was removed, the members no longer list it, and it doesn't list the members who joined
// while it was offline. To recover, it asks any peer for the closing entries it's missing. A closing entry is a
// committee's last log entry, which appoints the next committee. These entries prove which committee is the latest, so
// the node either finds out that it was removed or connects to that committee.

// The history/1 protocol carries this exchange. The query is the number of the latest committee the node knows about,
// as a 4-byte big-endian integer. The answer is the result of history.entries, which the node verifies.

const (
	historyInterval = time.Second     // delay between queries
	historyTimeout  = 5 * time.Second // how long to wait for an answer

	historyQuerySize = 4 // size of a committee number, in bytes
)

// history runs the history/1 protocol for a member.
type history struct{ m *Member }

// wanted returns the number of the latest committee this node knows about, and whether it should ask for later ones. It
// should keep asking while it can't reach enough members to follow the log.
func (h history) wanted(ctx context.Context) (committee uint32, wanted bool, err error) {
	err = h.m.do(ctx, func(lc LoopContext) error {
		newest := lc.newestCommittee()
		reachable := lc.reachable()
		count := xslices.Count(newest.Members, func(id module.MemberID) bool { return reachable[id] })
		committee = newest.Number
		wanted = count < newest.Threshold() && lc.role() != RoleDeparted
		return nil
	})
	return committee, wanted, err
}

// entries returns up to maxSize bytes of closing entries, starting at the given committee, or nil if there are none. It
// also returns nil if the asker was never admitted, because the entries reveal the full member list.
func (h history) entries(ctx context.Context, asker module.MemberID, from uint32, maxSize int) ([]byte, error) {
	return query(ctx, h.m, func(lc LoopContext) ([]byte, error) {
		hasAsker := func(c module.Committee) bool { return c.Has(asker) }
		wasMember := slices.ContainsFunc(lc.Core.Replica.Committees(), hasAsker)
		if !wasMember && lc.Core.Membership.Card(asker) == nil {
			return nil, nil
		}
		return lc.Core.Replica.Successions(asker, from, maxSize), nil
	})
}

// learn processes the result of a peer's call to entries. Entries without a valid certificate are ignored.
func (h history) learn(ctx context.Context, entries []byte) error {
	return h.m.do(ctx, func(lc LoopContext) error {
		lc.Effects.Append(lc.Core.LearnSuccessions(lc.Now, entries))
		return nil
	})
}

// answer responds to a peer's query. It returns nil if there's no answer.
func (h history) answer(ctx context.Context, from protocols.NodeID, request []byte) []byte {
	if len(request) != historyQuerySize {
		return nil
	}
	answer, _ := h.entries(ctx, from, binary.BigEndian.Uint32(request), p2p.MaxAnswer) // don't answer on error
	return answer
}

// follow asks a random peer for newer committees whenever this node can't reach enough members. Candidates are seed
// nodes, former members, and members that dialed this node. It returns when the member stops.
func (h history) follow() {
	ctx := h.m.ctx
	for repeat.Pause(ctx, historyInterval) {
		committee, wanted, err := h.wanted(ctx)
		peers := h.m.Host.Answerers(p2p.HistoryProtocol)
		if err == nil && wanted && len(peers) > 0 {
			h.ask(ctx, peers[rand.N(len(peers))], committee)
		}
	}
}

// ask queries one peer. Errors are ignored, since we'll ask again shortly.
func (h history) ask(ctx context.Context, peer protocols.NodeID, committee uint32) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	answer, err := h.m.Host.Ask(ctx, peer, nil, p2p.HistoryProtocol, binary.BigEndian.AppendUint32(nil, committee))
	if err == nil {
		_ = h.learn(ctx, answer)
	}
}

// checkHistory returns an error if the log contradicts this member's invitation. That can happen because a quorum of
// former members can sign a false history that branches off while they were on the committee.
func (l *loop) checkHistory() error {
	invited := l.view.invited
	committees := l.core.Replica.Committees()
	if uint64(invited.Number) < uint64(len(committees)) && committees[invited.Number].ID != invited.ID {
		const format = "%w: committee %d in the peers' log doesn't match the invitation"
		return l.withIssuerHint(fmt.Errorf(format, ErrHalted, invited.Number))
	}
	return nil
}

// withIssuerHint adds a hint to an error about a false log, but only while the state isn't trusted. In that case, the
// log came from the invitation's issuer (spec replica-11).
func (l *loop) withIssuerHint(err error) error {
	if l.core.IsTrusted() {
		return err
	}
	return hint.Add(err, "the invitation or its issuer's log may be forged; move state/ out of the data directory and "+
		"rejoin with an invitation from another member; see Restore in docs/operations/recover.md")
}

// divergedError reports a committed entry that doesn't match this node's state. Changing releases loses nothing, so the
// hint suggests that before anything that discards the database.
func (l *loop) divergedError(slot uint64) error {
	err := l.withIssuerHint(fmt.Errorf("%w: slot %d: %w", ErrHalted, slot, replica.ErrDiverged))
	next := "keep the data directory and check whether the other members run a different release; " +
		"see 'If members disagree' in docs/operations/upgrade.md"
	if issuerHint := hint.Of(err); issuerHint != "" {
		next += "; if they don't, " + issuerHint
	}
	return hint.Add(err, "%s", next)
}
