package poolstate_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A tableExchange is a world in which member 0, the source, supports a table that member 1, the reviewer, wants.
type tableExchange struct {
	*world
	source, reviewer *poolstate.TableService
	disputed         wire.OutPoint
	id               module.Hash
}

func newTableExchange(t testing.TB, s setup, table pool.BalanceTable) *tableExchange {
	w := newWorld(t, s)
	x := &tableExchange{
		world:    w,
		source:   poolstate.NewTableService(w.Members[0].App.reactor),
		reviewer: poolstate.NewTableService(w.Members[1].App.reactor),
		disputed: w.reward(btc, weights{"mallory": 1}),
	}
	w.correct(x.disputed, table, 0)
	x.id = w.pool().Rewards()[0].Reports[0].BalanceTable
	return x
}

func (x *tableExchange) request() []byte {
	return must.Get(x.reviewer.Fetch(x.disputed, x.id)).Send[0].Body
}

// ask sends the source a request, and returns its answers.
func (x *tableExchange) ask(from module.MemberID, request []byte) []protocols.Envelope {
	local := x.Members[0].Local(poolstate.Name)
	x.source.Handle(local, module.Message{From: from, Body: request})
	out, _, _ := x.source.Advance(local)
	return out.Send
}

// answer sends the reviewer a message from the source.
func (x *tableExchange) answer(body []byte) module.Effects {
	return x.reviewer.Handle(x.Members[1].Local(poolstate.Name), module.Message{From: x.Members[0].ID, Body: body})
}

// TestReportedTableIsDownloadedByItsHash checks rule pool-6. Each chunk is preceded by a forgery, and sent twice.
func TestReportedTableIsDownloadedByItsHash(t *testing.T) {
	poolstate.ShrinkChunks(t)
	table := weights{"ann": 2e7, "ben": 2e7, "cay": 2e7, "dan": 2e7, "eve": 2e7}.table()
	x := newTableExchange(t, setup{}, table)

	for range 3 {
		if _, isDone, _ := x.reviewer.Result(x.id); isDone {
			t.Fatal("the download ended before the last chunk")
		}
		chunk := x.ask(x.Members[1].ID, x.request())[0].Body
		forged := slices.Clone(chunk)
		forged[len(forged)-5] ^= 1
		x.answer(forged)
		x.answer(chunk)
		x.answer(chunk)
	}

	rows, isDone, err := x.reviewer.Result(x.id)
	if !isDone || err != nil {
		t.Fatalf("Result = %v, %v; want a complete table", isDone, err)
	}
	x.correct(x.disputed, rows, 1, 2)
	x.wantBalance("eve", poolstate.Balance{Provisional: 2e7})
}

// TestReportedTableMustBeValidAndWithinTheLimit checks rule pool-6 against a faulty member's tables.
func TestReportedTableMustBeValidAndWithinTheLimit(t *testing.T) {
	ann := weights{"ann": 1}.table()
	cases := map[string]struct {
		chunks []pool.BalanceTable
		want   error
	}{
		"at the limit":     {[]pool.BalanceTable{equalMiners(3).table()}, nil},
		"above the limit":  {[]pool.BalanceTable{equalMiners(3).table(), ann}, poolstate.ErrLimit},
		"an account twice": {[]pool.BalanceTable{ann, ann}, pool.ErrBalanceTable},
		"an empty chunk":   {[]pool.BalanceTable{nil}, pool.ErrBalanceTable},
	}
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			x := newTableExchange(t, setup{maxAccounts: 3}, weights{"ann": 1e8}.table())
			id, answers := poolstate.TableAnswers(test.chunks...)
			x.Members[3].App.reactor.Support(x.disputed, id)
			x.Settle()

			must.Get(x.reviewer.Fetch(x.disputed, id))
			for _, answer := range answers {
				x.answer(answer)
			}

			if _, isDone, err := x.reviewer.Result(id); !isDone || !errors.Is(err, test.want) {
				t.Errorf("Result = %v, %v; want it to end with %v", isDone, err, test.want)
			}
		})
	}
}

func TestOnlyReportedTablesAreDownloaded(t *testing.T) {
	x := newTableExchange(t, setup{}, nil)
	for _, id := range []module.Hash{{}, {1}} {
		if _, err := x.reviewer.Fetch(x.disputed, id); !errors.Is(err, poolstate.ErrUnknownTable) {
			t.Errorf("Fetch(%v) = %v, want ErrUnknownTable", id, err)
		}
	}
}

func TestEachMemberHasItsOwnBudgetForTables(t *testing.T) {
	x := newTableExchange(t, setup{}, weights{"ann": 1e8}.table())
	request := x.request()
	if answers := x.ask("stranger", request); len(answers) > 0 {
		t.Errorf("a stranger got %d answers, want none", len(answers))
	}

	var sent int
	for range 20_000 {
		for _, answer := range x.ask(x.Members[1].ID, request) {
			sent += len(answer.Body) - 1
		}
	}
	if sent < 1<<20 || sent > 1<<20+100 {
		t.Errorf("a flood of requests got %d bytes, want about 1 MiB", sent)
	}
	if answers := x.ask(x.Members[2].ID, request); len(answers) != 1 || answers[0].To != x.Members[2].ID {
		t.Errorf("the answers to another member's request = %v, want one for that member", answers)
	}

	x.Run(1000)
	if out, _, _ := x.source.Advance(x.Members[0].Local(poolstate.Name)); len(out.Send) != 1 {
		t.Errorf("a second later, %d answers were sent, want the delayed one", len(out.Send))
	}
}

func TestTableMessagesKeepTheirEncoding(t *testing.T) {
	id, answers := poolstate.TableAnswers(weights{"ann": 1}.table())
	t.Run("tables", func(t *testing.T) {
		wireformat.CheckGolden(t, [][]byte{poolstate.TableRequest(id), answers[0]}, protocols.Module)
	})
}

// FuzzTableMessage checks that only malformed messages are faults, and that only the right chunk ends a download.
func FuzzTableMessage(f *testing.F) {
	x := newTableExchange(f, setup{}, weights{"ann": 1e8}.table())
	request := x.request()
	chunk := x.ask(x.Members[1].ID, request)[0].Body
	for _, seed := range [][]byte{request, request[:32], chunk, chunk[:40], {}, {2}} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		x.reviewer = poolstate.NewTableService(x.Members[1].App.reactor)
		x.request()

		faults := x.answer(body).Faults

		isWellFormed := len(body) > 0 && (body[0] == 1 || (body[0] == 0 && len(body) == len(request)))
		if isWellFormed != (len(faults) == 0) {
			t.Errorf("%x caused the faults %v", body, faults)
		}
		if _, isDone, _ := x.reviewer.Result(x.id); isDone != slices.Equal(body, chunk) {
			t.Errorf("after %x, the download has ended = %v", body, isDone)
		}
	})
}
