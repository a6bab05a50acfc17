package api

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/proto"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/protocols"
)

var decisions = []federation.Decision{
	federation.Submit{}, federation.AskExternal{}, federation.Rescan{From: 7}, federation.PeerChanged{Connected: true},
	federation.PeerStalled{Stalled: true}, federation.KeyProposed{Label: "main"}, federation.KeyProgress{Have: 1, Need: 2},
	federation.KeyFailed{Reason: "bad share"}, federation.KeyReady{Acks: 3}, federation.PayoutListAdded{Payees: 4},
	federation.RequestProposed{Kind: federation.KindPayout}, federation.RequestJudged{}, federation.SigningProgress{Session: 5},
	federation.SigningFailed{Reason: "too few"}, federation.RequestSigned{Signatures: [][]byte{make([]byte, 64), make([]byte, 65)}},
	federation.RequestConfirmed{Height: 6}, federation.RequestUndone{Height: 6}, federation.CoinReceived{Amount: 8}, federation.TipChanged{Reorg: true}, federation.LogOlder{Position: 9},
	federation.LogBroken{Err: errors.New("two entries")}, federation.AddressesReserved{Count: 5},
	federation.EvidenceFound{Kind: "bad_share"},
	federation.SubmitTx{Tx: wire.NewMsgTx(2)}, federation.FindOutputs{}, federation.MembersChanged{}, federation.EraseHostKey{Number: 1},
	federation.EpochActive{N: 5}, federation.EpochUndone{Epoch: 1}, federation.EpochUnknown{Epoch: 2}, federation.EpochClosed{Epoch: 3},
	federation.CoinLost{Amount: 1}, federation.Invited{Epoch: 4}, federation.PassedOver{Epoch: 5},
	federation.ProposalChanged{Proposal: membership.ProposalView{Proposal: &membership.Proposal{Kind: membership.Refresh}}},
}

// TestNoDecisionIsLeftOut reads in the source of federation which decisions there
// are, so that a new one cannot be forgotten here.
func TestNoDecisionIsLeftOut(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../federation/decision.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Name.Name == "decision" {
			count++
		}
	}
	if count == 0 || count != len(decisions) {
		t.Errorf("federation has %d decisions, this test knows %d", count, len(decisions))
	}
	s := &service{Deps: Deps{Daemon: new(daemon.Daemon), Charter: &membership.Charter{}}}
	var seen []string
	for _, d := range decisions {
		e := s.event(daemon.Event{Decision: d})
		field := e.ProtoReflect().WhichOneof(e.ProtoReflect().Descriptor().Oneofs().ByName("event"))
		if field == nil || slices.Contains(seen, string(field.Name())) {
			t.Errorf("%T becomes %v", d, e)
			continue
		}
		seen = append(seen, string(field.Name()))
	}
}

func TestFaultAndSubmittedEvents(t *testing.T) {
	s := &service{Deps: Deps{Daemon: new(daemon.Daemon), Charter: &membership.Charter{}}}
	fault := s.event(daemon.Event{Fault: &protocols.Fault{Culprit: "\x00\x01a", Kind: "malformed", Detail: "short", Proof: []byte{1}}}).GetFault()
	want := &v1.Fault{Culprit: &v1.Member{PeerId: s.member("\x00\x01a").PeerId}, Kind: "malformed", Detail: "short", Proof: true}
	if !proto.Equal(fault, want) || fault.Culprit.PeerId == "" {
		t.Errorf("got %v, want %v", fault, want)
	}
	submitted := s.event(daemon.Event{Submitted: &daemon.Submitted{Err: errors.New("mempool full")}}).GetSubmitted()
	if submitted.Error != "mempool full" || submitted.Txid != "" {
		t.Errorf("got %v", submitted)
	}
}

func TestEveryStateAndKindHasAName(t *testing.T) {
	states := []federation.State{federation.StateWaiting, federation.StateRefused, federation.StateApproved, federation.StateSigned,
		federation.StateConfirmed, federation.StateWithdrawn, federation.StateExpired, federation.StateReplaced}
	for i, s := range states {
		if got := requestState(s); got != v1.RequestState(i+1) {
			t.Errorf("%s becomes %v", s, got)
		}
	}
	for i, k := range []federation.Kind{federation.KindPayout, federation.KindTransaction, federation.KindMessage} {
		if got := requestKind(k); got != v1.RequestKind(i+1) {
			t.Errorf("%v becomes %v", k, got)
		}
	}
	if requestState("") != 0 || requestKind(0) != 0 || len(v1.RequestState_name) != len(states)+1 {
		t.Error("a state or kind is missing")
	}
}

// since opens the stream with a cursor and returns its first message, and a function that returns the next event that match accepts.
func (m *member) since(cursor string) (opened *v1.StreamEventsResponse, next func(match func(*v1.StreamEventsResponse) bool) *v1.StreamEventsResponse) {
	m.t.Helper()
	ctx, cancel := context.WithCancel(m.t.Context())
	stream, err := m.client.StreamEvents(ctx, ask(&v1.StreamEventsRequest{Since: cursor}))
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() {
		cancel()
		_ = stream.Close() // reports the cancellation
	})
	if !stream.Receive() || stream.Msg().GetOpened() == nil {
		m.t.Fatalf("the stream opens with %v, %v", stream.Msg(), stream.Err())
	}
	return stream.Msg(), func(match func(*v1.StreamEventsResponse) bool) *v1.StreamEventsResponse {
		m.t.Helper()
		for stream.Receive() {
			if match(stream.Msg()) {
				return stream.Msg()
			}
		}
		m.t.Fatalf("the stream ended: %v", stream.Err())
		return nil
	}
}

// recent returns the first of the newest events.
func (m *member) recent(count uint32) *v1.StreamEventsResponse {
	m.t.Helper()
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()
	stream, err := m.client.StreamEvents(ctx, ask(&v1.StreamEventsRequest{Recent: count}))
	if err != nil || !stream.Receive() || stream.Msg().GetOpened() == nil || !stream.Receive() {
		m.t.Fatalf("the newest %d events: %v, %v", count, err, stream.Err())
	}
	return stream.Msg()
}

func anyEvent(*v1.StreamEventsResponse) bool { return true }

func TestEventsSinceCursor(t *testing.T) {
	m := newMember(t, nil)
	first, _ := m.since("")
	if first.GetOpened().Resumed || len(first.Cursor) != 2*len(store.Cursor{}) {
		t.Fatalf("got %v", first)
	}
	m.fund(m.newKey("main"))
	opened, next := m.since(first.Cursor)
	if !opened.GetOpened().Resumed || opened.Cursor != first.Cursor {
		t.Errorf("got %v", opened)
	}
	ready := next(anyEvent)
	if ready.GetKeyReady().GetLabel() != "main" || ready.Time.AsTime().Before(first.Time.AsTime()) {
		t.Errorf("the first event since is %v", ready)
	}
	_, next = m.since(ready.Cursor)
	if e := next(anyEvent); e.GetCoinReceived() == nil {
		t.Errorf("the second event since is %v", e)
	}
	m.newKey("second") // it is sent once, although it is both in the database and news
	if e := next(func(e *v1.StreamEventsResponse) bool { return e.GetKeyReady() != nil || e.GetCoinReceived() != nil }); e.GetKeyReady().GetLabel() != "second" {
		t.Errorf("then comes %v", e)
	}

	if e := m.recent(1); e.GetKeyReady().GetLabel() != "second" {
		t.Errorf("the newest event is %v", e)
	}
	if e := m.recent(2); e.GetCoinReceived() == nil {
		t.Errorf("the one before it is %v", e)
	}
	if e := m.recent(1e9); e == nil || ready.Cursor < e.Cursor {
		t.Errorf("all events begin with %v", e)
	}

	gone := "00" + first.Cursor[2:len(first.Cursor)-2] + "00"
	opened, next = m.since(gone)
	if e := next(anyEvent); opened.GetOpened().Resumed || e.Cursor != ready.Cursor {
		t.Errorf("after a cursor of another database: %v, then %v", opened, e)
	}
	for _, bad := range []string{"x", first.Cursor + "00", first.Cursor[2:]} {
		stream, err := m.client.StreamEvents(t.Context(), ask(&v1.StreamEventsRequest{Since: bad}))
		if err != nil || stream.Receive() {
			t.Fatalf("%q is taken: %v", bad, err)
		}
		wantCode(t, stream.Err(), connect.CodeInvalidArgument, ExitUsage)
		stream.Close()
	}
}

// A reader that takes nothing for a while loses news that are not kept, and none that are.
func TestSlowReader(t *testing.T) {
	m := newMember(t, nil)
	first, _ := m.since("")
	m.newKey("main")
	read, waiting, goOn := m.deps.Events, make(chan struct{}), make(chan struct{})
	var calls atomic.Int32
	m.api.service.Events = func(after store.Cursor) ([]store.Event, error) {
		if calls.Add(1) == 2 { // after the stream is open
			close(waiting)
			<-goOn
		}
		return read(after)
	}
	stream, err := m.client.StreamEvents(t.Context(), ask(&v1.StreamEventsRequest{Since: first.Cursor}))
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	<-waiting
	m.mine(1100) // more than are held for a reader
	m.newKey("second")
	close(goOn)
	lost := int64(0)
	for label := ""; label != "second" && stream.Receive(); {
		if e := stream.Msg(); e.GetKeyReady() != nil {
			label = e.GetKeyReady().Label
		} else {
			lost += e.GetLost().GetCount()
		}
	}
	if stream.Err() != nil || lost == 0 {
		t.Errorf("%d were lost, %v", lost, stream.Err())
	}
}
