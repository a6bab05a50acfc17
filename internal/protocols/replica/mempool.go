package replica

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols"
)

// Per-author rate limit, in bytes (spec replica-8).
const (
	authorRate  = 16 << 10 // per second
	authorBurst = 1 << 20

	// relayCost is the minimum charge for a command that relays a guest's operation. This means that once the burst is
	// used up, guests can only trigger one command per member per second.
	relayCost = authorRate

	// pairCost times the square of the committee size is the minimum charge for other commands; see mempool.cost.
	pairCost = 16
)

// An author can revise its command while a leader is proposing it, so we keep the last few versions
// (spec consensus-15).
const (
	keptVersions     = 8
	keptVersionBytes = 2 * MaxCommandSize
)

// A mempool holds the commands waiting to go into an entry, at most one per member. It's indexed by author.
type mempool []authorQueue

// An authorQueue is one member's place in the mempool.
type authorQueue struct {
	// applied is the sequence number of the author's last applied command, or 0.
	applied uint64

	// cmd is the author's newest command, or nil. It's correctly signed, and its sequence number is greater than
	// applied. The gap can be more than one if the author has applied an entry that we haven't.
	cmd *Command

	// since is when the author started waiting, and is only meaningful while cmd is set. Replacing cmd doesn't reset
	// it, so an author that revises its command keeps its place in line.
	since protocols.Time

	// budget limits the rate at which we propose the author's commands. It's never negative.
	budget protocols.Bucket

	// recent holds the commands received directly from the author, oldest first, because a leader's proposal may refer
	// to any of them by hash (spec consensus-15). Their sequence numbers are greater than applied.
	recent []encodedCommand

	// held is zero until holdCommands sees a large command with the next sequence number.
	held holding

	// notices maps each member to the hash in its latest holdNotice for this author. A notice can arrive before its
	// command.
	notices map[int][32]byte
}

// An encodedCommand is a command encoded as one part of an entry.
type encodedCommand struct {
	seq  uint64
	hash [32]byte // consensus.HashPart of data
	data []byte
}

// remember saves an encoded command, evicting the oldest ones as needed to stay within the limits.
func (q *authorQueue) remember(seq uint64, data []byte) {
	if seq <= q.applied || len(data) < consensus.MinHashedPart {
		return
	}
	q.recent = append(q.recent, encodedCommand{seq: seq, hash: consensus.HashPart(data), data: data})

	size := 0
	for i, c := range slices.Backward(q.recent) {
		size += len(c.data)
		if size > keptVersionBytes || len(q.recent)-i > keptVersions {
			q.recent = slices.Delete(q.recent, 0, i+1)
			return
		}
	}
}

// hasNext reports whether the queue has a command that can go into the next entry.
func (q *authorQueue) hasNext() bool { return q.cmd != nil && q.cmd.Seq == q.applied+1 }

// newMempool returns an empty mempool. seqs holds the sequence number of each member's last applied command.
func newMempool(seqs []uint64) mempool {
	pool := make(mempool, len(seqs))
	for author, seq := range seqs {
		pool[author] = authorQueue{
			applied: seq,
			budget:  protocols.Bucket{Rate: authorRate, Burst: authorBurst},
			notices: make(map[int][32]byte),
		}
	}
	return pool
}

// advance records that the author's commands up to seq have been applied.
func (q *authorQueue) advance(seq uint64) {
	if seq != q.applied {
		q.applied = seq
		q.held = holding{}
	}
	q.recent = slices.DeleteFunc(q.recent, func(c encodedCommand) bool { return c.seq <= seq })
	if q.cmd != nil && q.cmd.Seq <= seq {
		q.cmd = nil
	}
}

// add stores a correctly signed command unless it's stale. When several commands share a sequence number, only their
// author knows which is newest, so a command forwarded by another member never replaces a stored one with the same
// number.
func (p mempool) add(now protocols.Time, cmd *Command, fromAuthor bool) {
	q := &p[cmd.Author]
	if cmd.Seq <= q.applied {
		return
	}

	switch {
	case q.cmd == nil:
		q.cmd = cmd
		q.since = now
	case cmd.Seq > q.cmd.Seq || (cmd.Seq == q.cmd.Seq && fromAuthor):
		q.cmd = cmd
	}
}

// markApplied charges the author of an applied command and moves it to the back of the line.
func (p mempool) markApplied(now protocols.Time, cmd *Command) {
	q := &p[cmd.Author]
	// A member that's catching up applies many entries in a burst, which must not push any budget below zero.
	q.budget.Spend(now, min(p.cost(cmd), q.budget.Left(now)))
	q.since = now
	q.advance(cmd.Seq)
}

// batch returns the commands for the next entry: those within their author's budget, starting with the one that has
// waited longest (spec replica-8).
func (p mempool) batch(now protocols.Time) []Command {
	var waiting []*Command
	for author, q := range p {
		if cmd := p.proposable(author); cmd != nil && q.budget.Left(now) >= p.cost(cmd) {
			waiting = append(waiting, cmd)
		}
	}
	slices.SortStableFunc(waiting, func(a, b *Command) int { return cmp.Compare(p[a.Author].since, p[b.Author].since) })

	var batch []Command
	space := consensus.MaxEntry - entryOverhead
	for _, cmd := range waiting {
		size := cmd.size()
		if size <= space {
			batch = append(batch, *cmd)
			space -= size
		}
	}
	return batch
}

// readyAt returns the earliest time at which some command will have waited out its delay and be within its author's
// budget. It returns protocols.Never if there's nothing to propose.
func (p mempool) readyAt(delay func(*Command) protocols.Time) protocols.Time {
	earliest := protocols.Never
	for author, q := range p {
		if cmd := p.proposable(author); cmd != nil {
			ready := max(q.since+delay(cmd), q.budget.When(p.cost(cmd)))
			earliest = min(earliest, ready)
		}
	}
	return earliest
}

// cost returns the number of bytes that a command is charged against its author's budget.
//
// Even the smallest entry takes 2n(n-1) messages, so the minimum charge grows with n². One member can trigger 64
// entries per second in a committee of 4, and one per second in a committee of 32 or more.
func (p mempool) cost(cmd *Command) int64 {
	least := min(pairCost*len(p)*len(p), authorRate)
	if slices.ContainsFunc(cmd.Ops, func(op Op) bool { return op.Kind == OpRelay }) {
		least = relayCost
	}
	return int64(max(cmd.size(), least))
}
