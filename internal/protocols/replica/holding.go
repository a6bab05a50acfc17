package replica

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A leader has to upload a command to every follower that doesn't have it (spec consensus-15). An author could exploit
// this to saturate every leader's uplink, by sending each member a different large command. To prevent that, members
// tell each other which large command they hold from each author, and only propose one when a quorum holds the same
// version (spec replica-8).

// minHoldTime is the minimum time that a member holds one version of a command. It has to be able to switch eventually,
// because an honest author that restarts can leave members holding different versions.
const minHoldTime = 5 * second

// A holding tracks the large versions of one author's next command.
type holding struct {
	cmd   *Command       // version that this member holds, or nil
	until protocols.Time // earliest time another version may replace cmd

	// current is the encoding of cmd. previous is the version before it, which an in-flight proposal may still refer
	// to.
	current, previous encodedCommand

	// holders is the number of members that hold cmd. countHolders updates it whenever cmd or a notice changes.
	holders int
}

// A holdNotice announces which of an author's commands the sender holds.
type holdNotice struct {
	author int
	hash   [32]byte // consensus.HashPart of the command
}

func (h *holdNotice) layout(c *codec.Codec) {
	codec.Int(c, 1, &h.author)
	c.Fixed(h.hash[:])
}

func (cmd *Command) isLarge() bool { return sizeOf(cmd.Ops) > largeMessage }

// proposable returns the author's command that this member would include in the next entry, or nil.
func (p mempool) proposable(author int) *Command {
	q := &p[author]
	if !q.hasNext() {
		return nil
	}
	if !q.cmd.isLarge() {
		return q.cmd
	}
	if q.held.holders < protocols.Threshold(len(p)) {
		return nil
	}
	return q.held.cmd
}

// countHolders counts the members that hold the same command from author as we do. The count is cached, because
// otherwise every Tick would scan n² notices when all members have large commands.
func (p mempool) countHolders(author int) {
	q := &p[author]
	q.held.holders = 1 // the author
	for member, hash := range q.notices {
		if member != author && hash == q.held.current.hash {
			q.held.holders++
		}
	}
}

// holdCommands picks which version of each new large command to hold, and announces its hash to the other members. It
// returns when it must be called again.
func (r *Replica) holdCommands(now protocols.Time, out *Effects) protocols.Time {
	deadline := protocols.Never
	for author := range r.mempool {
		q := &r.mempool[author]
		if !q.hasNext() || q.cmd == q.held.cmd || !q.cmd.isLarge() {
			continue
		}
		if now < q.held.until {
			deadline = min(deadline, q.held.until)
			continue
		}

		data := codec.Write(q.cmd.layout)
		current := encodedCommand{seq: q.cmd.Seq, hash: consensus.HashPart(data), data: data}
		q.held = holding{cmd: q.cmd, until: now + minHoldTime, current: current, previous: q.held.current}
		q.notices[r.seat.self] = current.hash
		r.mempool.countHolders(author)
		r.sendNotice(author, out, r.peers.reachable(r.seat.committee.Has)...)
	}
	return deadline
}

// sendNotice tells members which command we hold from another author, if any.
func (r *Replica) sendNotice(author int, out *Effects, to ...module.MemberID) {
	if held := &r.mempool[author].held; held.cmd != nil && author != r.seat.self {
		notice := holdNotice{author: author, hash: held.current.hash}
		r.seat.message(msgHold, codec.Write(notice.layout)).send(out, to...)
	}
}

func (r *Replica) handleNotice(from module.MemberID, body []byte, out *Effects) {
	var notice holdNotice
	if !codec.Read(body, notice.layout) || notice.author >= len(r.mempool) {
		out.Blame(from, FaultBadMessage, "malformed notice")
		return
	}

	sender := slices.Index(r.seat.committee.Members, from)
	r.mempool[notice.author].notices[sender] = notice.hash
	r.mempool.countHolders(notice.author)
}
