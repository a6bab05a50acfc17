package ledger

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// WaitRows is the wait reason reported while this member needs ledger rows from its peers.
const WaitRows = "ledger_rows"

// FaultMessage is the fault reported for a peer that sends a malformed message or rows that don't match the ledger
// hash.
const FaultMessage = "bad_ledger_message"

const (
	// minTimeout and maxTimeout bound how long to wait for an answer before also asking another member, in
	// milliseconds. minTimeout is also the backoff for a member that didn't send usable rows.
	minTimeout protocols.Time = 2000
	maxTimeout protocols.Time = 30_000

	// serveRate limits how many bytes per second one peer can make us read and send, after an initial serveBurst. It's
	// a quarter of package acked's per-peer rate, which leaves the rest for votes and signatures.
	serveRate  = 64_000
	serveBurst = 1 << 20
)

// A message is a request for the rows leading up to a head, or the answer to one. An answer may be empty.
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

// A Fetcher fills the gap in a journal and serves requests from other members' fetchers (spec wallet-23). It implements
// [module.Service].
//
// After restarting or loading a snapshot, a member knows the ledger's head but hasn't verified the rows before it. The
// fetcher works backward from that head, one chunk at a time. It checks the local file first, and asks other members
// for anything that's missing or damaged. Each chunk must hash to an already verified head, so peers don't have to be
// trusted.
//
// All disk access happens in jobs outside the event loop, with at most one fetching and one serving at a time.
type Fetcher struct {
	journal *Journal
	mayRead func(module.Committee, module.MemberID) bool

	// peers has an entry for every peer seen since this process started.
	peers map[module.MemberID]*peer

	isFetching, isServing bool // whether the corresponding job is running

	// notFound is the last head that a scan couldn't find in the file. It's zero while the journal is complete.
	notFound wallet.Head

	// source is the member we're currently waiting on, or nil.
	source *peer

	// err is the error from writing the last rows received from a peer, or nil.
	err error
}

// A peer tracks the requests to and from one other node.
type peer struct {
	id   module.MemberID
	isUp bool

	// ourRequest is the head whose rows we've requested from the peer, or zero. answer holds the peer's rows until a
	// job takes them, which clears both fields. We don't send another request until then, or before notBefore.
	ourRequest wallet.Head
	answer     []byte
	notBefore  protocols.Time

	// askedAt is when the last request was sent, and latency is how long the last rows took to arrive.
	askedAt, latency protocols.Time

	// totalWait is how long the fetcher has waited for this peer since the journal was last complete.
	totalWait protocols.Time

	// theirRequest is the peer's unanswered request, or zero. A new request replaces it.
	theirRequest wallet.Head
	budget       protocols.Bucket // in bytes
}

// timeout returns how long to wait for p before also asking another peer. It adapts to p's latency because a fixed
// timeout would always expire on a slow link, which would then have to carry a copy of each chunk from every member.
func (p *peer) timeout() protocols.Time { return min(max(2*p.latency, minTimeout), maxTimeout) }

// Job results.
type (
	scanResult struct{ notFound wallet.Head }
	fillResult struct {
		from *peer
		err  error
	}
	serveResult struct {
		to     module.MemberID
		answer message
	}
)

// NewFetcher returns a Fetcher for journal. mayRead reports whether a peer may read the ledger, given the current
// committee.
func NewFetcher(journal *Journal, mayRead func(module.Committee, module.MemberID) bool) *Fetcher {
	return &Fetcher{journal: journal, mayRead: mayRead, peers: make(map[module.MemberID]*peer)}
}

// Start implements [module.Service]. It does nothing, since a Fetcher doesn't persist any records.
func (f *Fetcher) Start([]protocols.Record) error { return nil }

func (f *Fetcher) peer(id module.MemberID) *peer {
	if f.peers[id] == nil {
		f.peers[id] = &peer{id: id, budget: protocols.Bucket{Rate: serveRate, Burst: serveBurst}}
	}
	return f.peers[id]
}

// Handle implements [module.Service].
func (f *Fetcher) Handle(local module.Local, input module.Input) module.Effects {
	var out module.Effects
	switch input := input.(type) {
	case module.PeerUp:
		p := f.peer(input.Peer)
		p.isUp = true
		p.ourRequest = wallet.Head{}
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

// receive handles a request or an answer. Answers are accepted even after the timeout, and even if another peer has
// since sent some of the same rows. Otherwise, on a slow link, a faulty member could invalidate every honest answer by
// sending a single row first.
func (f *Fetcher) receive(now protocols.Time, p *peer, body []byte, out *module.Effects) {
	var m message
	if !codec.Read(body, m.layout) {
		out.Blame(p.id, FaultMessage, "malformed message")
		return
	}

	switch {
	case !m.isAnswer:
		p.theirRequest = m.end
	case m.end != p.ourRequest || p.answer != nil:
		// Ignore unsolicited and duplicate answers.
	case len(m.rows) == 0:
		p.ourRequest = wallet.Head{}
		p.notBefore = now + minTimeout
	default:
		p.answer = m.rows
		p.latency = now - p.askedAt
	}
}

func (f *Fetcher) startFetching(out *module.Effects, run func() any) {
	f.isFetching = true
	out.Work = append(out.Work, protocols.Job{ID: "fetch", Run: run})
}

// finish handles a job's result.
func (f *Fetcher) finish(now protocols.Time, result any, out *module.Effects) {
	switch r := result.(type) {
	case scanResult:
		f.isFetching = false
		if r.notFound.Rows > 0 {
			f.notFound = r.notFound
		}
	case fillResult:
		f.isFetching = false
		if r.err != nil {
			r.from.notBefore = now + minTimeout
		}
		if errors.Is(r.err, errForged) {
			out.Blame(r.from.id, FaultMessage, "rows that do not match the ledger's hash")
		} else {
			f.err = r.err
		}
	case serveResult:
		f.isServing = false
		r.answer.sendTo(r.to, out)
	}
}

// Advance requests the next missing rows and serves the next peer request.
func (f *Fetcher) Advance(local module.Local) (out module.Effects, changed bool, deadline protocols.Time) {
	fetchDeadline := f.fetch(local, &out)
	serveDeadline := f.serve(local, &out)
	return out, false, min(fetchDeadline, serveDeadline)
}

// fetch takes the next step toward a complete journal. In order of preference, it stores a received answer, scans the
// file for the missing rows, or asks a peer for them.
func (f *Fetcher) fetch(local module.Local, out *module.Effects) (deadline protocols.Time) {
	for _, p := range f.peers {
		if p.answer != nil && !f.isFetching {
			end, data := p.ourRequest, p.answer
			p.ourRequest = wallet.Head{}
			p.answer = nil
			f.startFetching(out, func() any { return fillResult{p, f.journal.fill(end, data)} })
		}
	}

	gap, rows := f.journal.missing()
	switch {
	case f.isFetching:
		// Only one fetch job runs at a time.
	case rows == 0:
		f.notFound = wallet.Head{}
		f.source = nil
		for _, p := range f.peers {
			p.totalWait = 0
		}
	case gap != f.notFound:
		f.startFetching(out, func() any { return scanResult{f.journal.scan()} })
	default:
		return f.ask(local, out)
	}
	return protocols.Never
}

// ask requests the missing rows, unless an earlier request for them hasn't timed out yet. It picks the member with the
// lowest total wait, so slow or unresponsive members are asked less often.
func (f *Fetcher) ask(local module.Local, out *module.Effects) (deadline protocols.Time) {
	now := local.Now()
	if p := f.source; p != nil {
		if p.isUp && p.ourRequest == f.notFound && now < p.askedAt+p.timeout() {
			return p.askedAt + p.timeout()
		}
		p.totalWait += 1 + now - p.askedAt
	}

	f.source = nil
	deadline = protocols.Never
	for _, id := range local.Committee().Members {
		p := f.peers[id]
		switch {
		case p == nil || !p.isUp || p.ourRequest.Rows > 0:
			// The member is unreachable or hasn't answered our last request.
		case now < p.notBefore:
			deadline = min(deadline, p.notBefore)
		case f.source == nil || p.totalWait < f.source.totalWait:
			f.source = p
		}
	}
	if f.source == nil {
		return deadline
	}

	f.source.ourRequest = f.notFound
	f.source.askedAt = now
	request := message{end: f.notFound}
	request.sendTo(f.source.id, out)
	return now + f.source.timeout()
}

// serve answers the peer with the most budget left. Each request is charged for a full chunk, because we may read that
// much from disk even if the answer is empty.
func (f *Fetcher) serve(local module.Local, out *module.Effects) (deadline protocols.Time) {
	now := local.Now()
	var next *peer
	for _, p := range f.peers {
		if p.theirRequest.Rows > 0 && (next == nil || p.budget.Left(now) > next.budget.Left(now)) {
			next = p
		}
	}

	if next == nil || f.isServing {
		return protocols.Never
	}
	if !next.budget.Take(now, chunkSize) {
		return next.budget.When(chunkSize)
	}

	// Peers that may not read the ledger get an empty answer.
	result := serveResult{to: next.id, answer: message{isAnswer: true, end: next.theirRequest}}
	mayRead := f.mayRead(local.Committee(), next.id)
	f.isServing = true
	next.theirRequest = wallet.Head{}
	out.Work = append(out.Work, protocols.Job{ID: "serve", Run: func() any {
		if mayRead {
			result.answer.rows = f.journal.read(result.answer.end).data
		}
		return result
	}})
	return protocols.Never
}

// Waits reports a wait reason while the file is missing rows.
func (f *Fetcher) Waits(local module.Local) []module.Wait {
	_, rows := f.journal.missing()
	if rows == 0 || f.notFound.Rows == 0 {
		return nil
	}
	if f.err != nil {
		until := fmt.Sprintf("this member can %v", f.err)
		return []module.Wait{{Reason: WaitRows, Until: until, Members: []module.MemberID{local.Self()}}}
	}

	isSelf := func(id module.MemberID) bool { return id == local.Self() }
	return []module.Wait{{
		Reason:  WaitRows,
		Until:   fmt.Sprintf("another member sends the missing ledger rows (at most %d)", rows),
		Members: slices.DeleteFunc(slices.Clone(local.Committee().Members), isSelf),
	}}
}
