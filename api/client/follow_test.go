package client

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// scripted is a member that answers each call of StreamEvents in its own way.
type scripted struct {
	frostfedv1connect.UnimplementedMemberServiceHandler
	cursors []string // that were asked for
	answers []func(send func(cursor string)) error
}

func (s *scripted) StreamEvents(_ context.Context, r *connect.Request[v1.StreamEventsRequest], stream *connect.ServerStream[v1.StreamEventsResponse]) error {
	s.cursors = append(s.cursors, r.Msg.Since)
	return s.answers[len(s.cursors)-1](func(cursor string) { _ = stream.Send(&v1.StreamEventsResponse{Cursor: cursor}) })
}

// TestFollow wants each event once, whatever becomes of the member, and again what could not be dealt with.
func TestFollow(t *testing.T) {
	retry = 0
	member := &scripted{answers: []func(func(string)) error{
		func(send func(string)) error { send("a"); send("b"); panic(http.ErrAbortHandler) }, // it is killed
		func(func(string)) error { return connect.NewError(connect.CodeUnavailable, errors.New("starting")) },
		func(send func(string)) error { send("c"); send("d"); return nil }, // handle calls it, and it is down
		func(send func(string)) error { send("c"); return nil },            // it stops, and says nothing
		func(func(string)) error { return connect.NewError(connect.CodeUnauthenticated, errors.New("expired")) },
	}}
	_, handler := frostfedv1connect.NewMemberServiceHandler(member)
	server := httptest.NewServer(handler)
	defer server.Close()
	c, err := Dial(Target{Address: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	var seen []string
	handle := func(e *v1.StreamEventsResponse) error {
		seen = append(seen, e.Cursor)
		if e.Cursor == "c" && len(member.cursors) == 3 {
			_, err := Socket(t.TempDir()+"/none").GetStatus(t.Context(), connect.NewRequest(&v1.GetStatusRequest{}))
			return err
		}
		return nil
	}
	err = Follow(t.Context(), c, "0", handle)
	if connect.CodeOf(err) != connect.CodeUnauthenticated || !slices.Equal(seen, []string{"a", "b", "c", "c"}) || !slices.Equal(member.cursors, []string{"0", "b", "b", "b", "c"}) {
		t.Errorf("%v; events %v after cursors %v", err, seen, member.cursors)
	}

	full := errors.New("disk full")
	member.cursors = nil
	if err := Follow(t.Context(), c, "", func(*v1.StreamEventsResponse) error { return full }); err != full {
		t.Errorf("it ends with %v, and not with the error of handle", err)
	}
}
