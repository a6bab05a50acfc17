package ledger

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// WaitRows is the reason of the wait of a member that needs rows of the ledger from other members.
const WaitRows = "ledger_rows"

// FaultMessage is the fault of a peer whose message is malformed, or holds rows that do not match the ledger's hash.
const FaultMessage = "bad_ledger_message"

const (
	// patience is the least time that a member waits for an answer before it also asks the next member, and how long it
	// leaves a member alone that had no rows. maxPatience is the longest such wait. In milliseconds.
	patience    protocols.Time = 2000
	maxPatience protocols.Time = 30_000

	// serveRate bounds the bytes that one peer can make a member read and send in a second, after the first serveBurst.
	// It is a quarter of what package acked sends to a peer, so votes and signatures keep the rest.
	serveRate  = 64_000
	serveBurst = 1 << 20
)

// A message asks for the rows that lead up to a head, or answers that question. An answer may have no rows.
type message struct {
	isAnswer bool
	end      wallet.Head
	rows     []byte
}

func (m *message) layout(c *codec.Codec) {
	c.Bool(&m.isAnswer)
	m.end.Layout(c)
	c.Rest(&m.rows)
	c.Check(m.end.Rows > 0 && len(m.rows) <= chunkSize && (m.isAnswer || len(m.rows) == 0))
}

func (m *message) sendTo(id module.MemberID, out *module.Effects) {
	out.Send = append(out.Send, protocols.Envelope{To: id, Body: codec.Write(m.layout)})
}

// A Fetcher completes a journal from its file and from other members, and serves their fetchers (W23). It implements
// [module.Service] and [module.Waiter]. Only its jobs use the disk: one job that fetches, and one that serves.
type Fetcher struct {
	journal *Journal
	mayRead func(module.MemberID) bool

	// peers has an element for each node that has been a peer of this process.
	peers map[module.MemberID]*peer

	isFetching, isServing bool // whether that job runs

	// lacking is the last head that a scan has not found in the file. It is zero while the journal is complete.
	lacking wallet.Head

	// source is the member whose turn it is, or nil.
	source *peer

	// err is why the last rows from a peer could not be written, or nil.
	err error
}

type peer struct {
	id   module.MemberID
	isUp bool

	// asked is this member's open question, or zero. answer holds the peer's rows until a job takes them, which closes
	// the question. The next question waits for that, and for notBefore.
	asked     wallet.Head
	answer    []byte
	notBefore protocols.Time

	// askedAt is when the last question was sent, and took is how long the last rows needed to arrive.
	askedAt, took protocols.Time

	// waited is the length of all the peer's turns since the journal was last complete.
	waited protocols.Time

	// wanted is the peer's unanswered question, or zero. A new question replaces it.
	wanted wallet.Head
	budget protocols.Bucket // in bytes
}

// turn returns how long this member waits for the peer before it also asks another. The time grows with that of the
// peer's last answer. A fixed time would always expire on a slow link, which would then carry each chunk once from
// every member.
func (p *peer) turn() protocols.Time { return min(max(2*p.took, patience), maxPatience) }

// The results of jobs.
type (
	scanned struct{ lacking wallet.Head }
	filled  struct {
		from *peer
		err  error
	}
	served struct {
		to     module.MemberID
		answer message
	}
)

// NewFetcher returns the fetcher of a journal. mayRead reports whether a peer is entitled to the ledger at present.
func NewFetcher(journal *Journal, mayRead func(module.MemberID) bool) *Fetcher {
	return &Fetcher{journal: journal, mayRead: mayRead, peers: make(map[module.MemberID]*peer)}
}

// Start does nothing, because a fetcher has no records.
func (f *Fetcher) Start([]protocols.Record) error { return nil }

func (f *Fetcher) peer(id module.MemberID) *peer {
	if f.peers[id] == nil {
		f.peers[id] = &peer{id: id, budget: protocols.Bucket{Rate: serveRate, Burst: serveBurst}}
	}
	return f.peers[id]
}

// Handle processes an input.
func (f *Fetcher) Handle(local module.Local, input module.Input) module.Effects {
	var out module.Effects
	switch input := input.(type) {
	case module.PeerUp:
		p := f.peer(input.Peer)
		p.isUp = true
		p.asked = wallet.Head{}
		p.answer = nil
	case module.PeerDown:
		f.peer(input.Peer).isUp = false
	case module.Message:
		f.receive(local.Now(), f.peer(input.From), input.Body, &out)
	case module.JobDone:
		f.finish(local.Now(), input.Result, &out)
	}
	return out
}

// receive takes a message. An answer counts even if it is late and partly known. Otherwise a faulty member could
// void each answer on a slow link by sending one row first.
func (f *Fetcher) receive(now protocols.Time, p *peer, body []byte, out *module.Effects) {
	var m message
	if !codec.Read(body, m.layout) {
		out.Blame(p.id, FaultMessage, "malformed message")
		return
	}

	switch {
	case !m.isAnswer:
		p.wanted = m.end
	case m.end != p.asked || p.answer != nil:
		// This member has no such open question, or has the answer already.
	case len(m.rows) == 0:
		p.asked = wallet.Head{}
		p.notBefore = now + patience
	default:
		p.answer = m.rows
		p.took = now - p.askedAt
	}
}

func (f *Fetcher) startFetching(out *module.Effects, run func() any) {
	f.isFetching = true
	out.Work = append(out.Work, protocols.Job{ID: "fetch", Run: run})
}

// finish takes the result of a job.
func (f *Fetcher) finish(now protocols.Time, result any, out *module.Effects) {
	switch r := result.(type) {
	case scanned:
		f.isFetching = false
		if r.lacking.Rows > 0 {
			f.lacking = r.lacking
		}
	case filled:
		f.isFetching = false
		if r.err != nil {
			r.from.notBefore = now + patience
		}
		if errors.Is(r.err, errForged) {
			out.Blame(r.from.id, FaultMessage, "rows that do not match the ledger's hash")
		} else {
			f.err = r.err
		}
	case served:
		f.isServing = false
		r.answer.sendTo(r.to, out)
	}
}

// Advance asks for the next missing rows, and answers the next question.
func (f *Fetcher) Advance(local module.Local) (out module.Effects, changed bool, deadline protocols.Time) {
	fetchDeadline := f.fetch(local, &out)
	serveDeadline := f.serve(local.Now(), &out)
	return out, false, min(fetchDeadline, serveDeadline)
}

// fetch takes the next step towards a complete journal: it stores an answer that has arrived, or else looks for the
// missing rows in the file, or else asks a peer for them.
func (f *Fetcher) fetch(local module.Local, out *module.Effects) (deadline protocols.Time) {
	for _, p := range f.peers {
		if p.answer != nil && !f.isFetching {
			end, data := p.asked, p.answer
			p.asked = wallet.Head{}
			p.answer = nil
			f.startFetching(out, func() any { return filled{p, f.journal.fill(end, data)} })
		}
	}

	gap, rows := f.journal.missing()
	switch {
	case f.isFetching:
		// Only one job fetches at a time.
	case rows == 0:
		f.lacking = wallet.Head{}
		f.source = nil
		for _, p := range f.peers {
			p.waited = 0
		}
	case gap != f.lacking:
		f.startFetching(out, func() any { return scanned{f.journal.scan()} })
	default:
		return f.ask(local, out)
	}
	return protocols.Never
}

// ask gives the next turn to the member whose turns have taken the least time. So a member that is silent, or sends few
// rows slowly, wastes only its own share of the time.
func (f *Fetcher) ask(local module.Local, out *module.Effects) (deadline protocols.Time) {
	now := local.Now()
	if p := f.source; p != nil {
		if p.isUp && p.asked == f.lacking && now < p.askedAt+p.turn() {
			return p.askedAt + p.turn()
		}
		p.waited += 1 + now - p.askedAt
	}

	f.source = nil
	deadline = protocols.Never
	for _, id := range local.Committee().Members {
		p := f.peers[id]
		switch {
		case p == nil || !p.isUp || p.asked.Rows > 0:
			// The member cannot be reached, or has not answered its last question.
		case now < p.notBefore:
			deadline = min(deadline, p.notBefore)
		case f.source == nil || p.waited < f.source.waited:
			f.source = p
		}
	}
	if f.source == nil {
		return deadline
	}

	f.source.asked = f.lacking
	f.source.askedAt = now
	question := message{end: f.lacking}
	question.sendTo(f.source.id, out)
	return now + f.source.turn()
}

// serve answers the peer that has used the least of its budget. Every question costs a whole chunk, which is what it
// makes this member read.
func (f *Fetcher) serve(now protocols.Time, out *module.Effects) (deadline protocols.Time) {
	var next *peer
	for _, p := range f.peers {
		if p.wanted.Rows > 0 && (next == nil || p.budget.Left(now) > next.budget.Left(now)) {
			next = p
		}
	}

	if next == nil || f.isServing {
		return protocols.Never
	}
	if !next.budget.Take(now, chunkSize) {
		return next.budget.When(chunkSize)
	}

	// A peer that is not entitled to the ledger gets an answer without rows.
	result := served{to: next.id, answer: message{isAnswer: true, end: next.wanted}}
	mayRead := f.mayRead(next.id)
	f.isServing = true
	next.wanted = wallet.Head{}
	out.Work = append(out.Work, protocols.Job{ID: "serve", Run: func() any {
		if mayRead {
			result.answer.rows = f.journal.read(result.answer.end).data
		}
		return result
	}})
	return protocols.Never
}

// Waits returns a wait while the file lacks rows.
func (f *Fetcher) Waits(local module.Local) []module.Wait {
	_, rows := f.journal.missing()
	if rows == 0 || f.lacking.Rows == 0 {
		return nil
	}
	if f.err != nil {
		until := fmt.Sprintf("this member can %v", f.err)
		return []module.Wait{{Reason: WaitRows, Until: until, Members: []module.MemberID{local.Self()}}}
	}

	isSelf := func(id module.MemberID) bool { return id == local.Self() }
	return []module.Wait{{
		Reason:  WaitRows,
		Until:   fmt.Sprintf("any other member sends the ledger's missing rows, at most %d", rows),
		Members: slices.DeleteFunc(slices.Clone(local.Committee().Members), isSelf),
	}}
}
