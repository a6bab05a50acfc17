package api

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/store"
)

// The copy of a running member is a database that can be restored.
func TestCopyState(t *testing.T) {
	m := newMemberWith(t, nil, nil)
	stream, err := m.client.CopyState(t.Context(), connect.NewRequest(&v1.CopyStateRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	f, err := os.OpenFile(filepath.Join(dir, store.File), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	for stream.Receive() {
		if part := stream.Msg().Part; len(part) == 0 || len(part) > copyPart {
			t.Errorf("a part of %d bytes", len(part))
		}
		if _, err := f.Write(stream.Msg().Part); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(stream.Err(), stream.Close(), f.Close()); err != nil {
		t.Fatal(err)
	}
	got, err := store.Read(dir)
	if err != nil || string(got.Owner) != "alice" {
		t.Errorf("got %q, %v", got.Owner, err)
	}
}

// A federation of one has nobody else to ask.
func TestProbeMembers(t *testing.T) {
	m := newMember(t, nil)
	res, err := m.client.ProbeMembers(t.Context(), connect.NewRequest(&v1.ProbeMembersRequest{}))
	if err != nil || len(res.Msg.Members) != 0 {
		t.Errorf("got %v, %v", res, err)
	}
}
