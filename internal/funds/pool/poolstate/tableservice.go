package poolstate

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TableServiceName is the name of the [TableService] within the pool module.
const TableServiceName = "tables"

// FaultTableMessage is the fault reported for a peer that sends a malformed message to the [TableService].
const FaultTableMessage = "bad_table_message"

// serveRate limits how many bytes per second one member can make us send, after an initial serveBurst. It's a quarter
// of package acked's per-peer rate, which leaves the rest for votes and signatures.
const (
	serveRate  = 64_000
	serveBurst = 1 << 20
)

// ErrUnknownTable is returned for a table that's neither a reward's current one nor supported by any member.
var ErrUnknownTable = errors.New("no member supports that balance table for this reward")

// A tableMessage contains either the ID of a chunk that the sender wants, or a chunk that it was asked for.
type tableMessage struct {
	isAnswer bool
	data     []byte
}

func (m *tableMessage) layout(c *codec.Codec) {
	c.Bool(&m.isAnswer)
	c.Rest(&m.data)
	c.Check(m.isAnswer || len(m.data) == len(noTable))
}

func (m *tableMessage) sendTo(id module.MemberID, out *module.Effects) {
	out.Send = append(out.Send, protocols.Envelope{To: id, Body: codec.Write(m.layout)})
}

// A TableService downloads a table that other members have reported, so that the operator can review it before it's in
// the log (spec pool-6). Each chunk is identified by its hash, so the senders don't have to be trusted.
//
// A faulty member can report any number of huge tables. The service therefore only downloads a table when the operator
// asks for it, keeps only the latest one, and stops at [ReactorConfig.MaxAccounts].
type TableService struct {
	reactor  *Reactor
	download download
	clients  map[module.MemberID]*tableClient
}

// A download is the table that the operator last asked for.
type download struct {
	table   module.Hash
	sources []module.MemberID
	next    module.Hash // the first missing chunk, or noTable once the download has ended
	rows    pool.BalanceTable
	err     error
}

// A tableClient is a member that has asked us for a chunk.
type tableClient struct {
	request module.Hash      // noTable once it's been answered; a new request replaces it
	budget  protocols.Bucket // in bytes
}

// NewTableService returns a service that sends the tables that r supports.
func NewTableService(r *Reactor) *TableService {
	return &TableService{reactor: r, clients: make(map[module.MemberID]*tableClient)}
}

// Start implements [module.Service].
func (s *TableService) Start([]protocols.Record) error { return nil }

// Fetch starts or resumes the download of one of a reward's tables. Errors wrap ErrFinal, ErrLimit or ErrUnknownTable.
func (s *TableService) Fetch(reward wire.OutPoint, table module.Hash) (module.Effects, error) {
	w, err := s.reactor.state.openReward(reward)
	if err != nil {
		return module.Effects{}, err
	}
	var sources []module.MemberID
	for _, report := range w.reports {
		if report.BalanceTable == table {
			sources = append(sources, report.Member)
		}
	}
	if table == noTable || (len(sources) == 0 && table != w.table) {
		return module.Effects{}, ErrUnknownTable
	}

	if s.download.table != table {
		s.download = download{table: table, next: table}
	}
	s.download.sources = sources
	return s.askForNext(), nil
}

// Result returns the rows of a table that have arrived so far, and whether its download has ended. The caller must not
// modify them. Errors wrap ErrLimit or pool.ErrBalanceTable.
func (s *TableService) Result(table module.Hash) (rows pool.BalanceTable, isDone bool, err error) {
	if s.download.table != table {
		return nil, false, nil
	}
	return s.download.rows, s.download.next == noTable, s.download.err
}

// askForNext adds any chunks that this member already has, and asks every source for the first one that it doesn't.
func (s *TableService) askForNext() (out module.Effects) {
	d := &s.download
	for d.next != noTable {
		encoded, ok := s.localChunk(d.next)
		if !ok {
			request := tableMessage{data: d.next[:]}
			for _, id := range d.sources {
				request.sendTo(id, &out)
			}
			break
		}
		d.add(encoded, s.reactor.cfg.MaxAccounts)
	}
	return out
}

// add appends a chunk whose ID is d.next. The download ends with the last chunk or the first error.
func (d *download) add(encoded []byte, maxAccounts int) {
	c, err := decodeChunk(encoded)
	switch {
	case err != nil:
		*d = download{table: d.table, err: err}
	case len(d.rows)+len(c.rows) > maxAccounts:
		err := fmt.Errorf("%w: table has more than this member's maximum of %d accounts", ErrLimit, maxAccounts)
		*d = download{table: d.table, err: err}
	default:
		d.rows = append(d.rows, c.rows...)
		d.next = c.next
		if d.next == noTable {
			d.err = d.rows.Validate()
		}
	}
}

// localChunk returns a chunk of a table that's in the state, or that this member supports.
func (s *TableService) localChunk(id module.Hash) ([]byte, bool) {
	if c, ok := s.reactor.state.tables.Get(string(id[:])); ok {
		return c.encode(), true
	}
	for _, c := range s.reactor.candidates {
		if c.answer != nil && c.answer.observations[id] != nil {
			return decode(c.answer.observations[id]).(*credit).chunk, true
		}
	}
	return nil, false
}

// Handle implements [module.Service]. It ignores unwanted chunks, because every source answers each request.
func (s *TableService) Handle(local module.Local, input module.Input) (out module.Effects) {
	received, ok := input.(module.Message)
	if !ok || !local.Committee().Has(received.From) {
		return out
	}

	var m tableMessage
	switch {
	case !codec.Read(received.Body, m.layout):
		out.Blame(received.From, FaultTableMessage, "malformed message")
	case !m.isAnswer:
		if s.clients[received.From] == nil {
			s.clients[received.From] = &tableClient{budget: protocols.Bucket{Rate: serveRate, Burst: serveBurst}}
		}
		s.clients[received.From].request = module.Hash(m.data)
	case chunkID(m.data) == s.download.next:
		s.download.add(m.data, s.reactor.cfg.MaxAccounts)
		out = s.askForNext()
	}
	return out
}

// Advance implements [module.Service]. It answers the members' requests as their budgets allow.
func (s *TableService) Advance(local module.Local) (out module.Effects, changed bool, deadline protocols.Time) {
	deadline = protocols.Never
	for _, id := range local.Committee().Members {
		client := s.clients[id]
		if client == nil || client.request == noTable {
			continue
		}
		if client.budget.Left(local.Now()) < 1 {
			deadline = min(deadline, client.budget.When(1))
			continue
		}

		if encoded, ok := s.localChunk(client.request); ok {
			client.budget.Spend(local.Now(), int64(len(encoded)))
			answer := tableMessage{isAnswer: true, data: encoded}
			answer.sendTo(id, &out)
		}
		client.request = noTable
	}
	return out, false, deadline
}
