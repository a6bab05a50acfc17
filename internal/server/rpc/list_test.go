package rpc

import (
	"errors"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

var proposalFields = []string{"state", "module", "author.name"}

func TestFilterSelectsByEquality(t *testing.T) {
	p := &pb.Proposal{State: pb.Proposal_STATE_OPEN, Module: `a AND "b"`}
	for text, want := range map[string]bool{
		``:                     true,
		` state=STATE_OPEN `:   true,
		`state = STATE_FAILED`: false,
		`author.name = ""`:     true,
		`author.name = a`:      false,
		`module = "a AND \"b\"" AND state = STATE_OPEN`:   true,
		`module = "a AND \"b\"" AND state = STATE_FAILED`: false,
	} {
		f, err := ParseFilter(text, p.ProtoReflect().Descriptor(), proposalFields...)
		if err != nil || f.Matches(p) != want {
			t.Errorf("filter %s matched = %t, %v; want %t", text, f.Matches(p), err, want)
		}
	}
}

func TestUnsupportedFilterIsRefused(t *testing.T) {
	for _, text := range []string{
		`state`, `state = OPEN`, `state = STATE_UNSPECIFIED`, `state != STATE_OPEN`, `failure = x`, `module = "a`,
		`module = a AND`, `module = a OR module = b`, `module = a AND module = b`, `module = a state = STATE_OPEN`,
	} {
		_, err := ParseFilter(text, new(pb.Proposal).ProtoReflect().Descriptor(), proposalFields...)
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("parseFilter(%s) = %v, want an invalid argument", text, err)
		}
	}
}

func TestLargeItemsEndAPageEarly(t *testing.T) {
	p, err := NewPage[*pb.Evidence](&pb.ListEvidenceRequest{}, "")
	if err != nil {
		t.Fatal(err)
	}
	for i := uint64(0); p.Add(PositionCursor(i), &pb.Evidence{Pem: make([]byte, maxPageBytes/2)}); i++ {
	}
	next, err := NewPage[*pb.Evidence](&pb.ListEvidenceRequest{PageToken: p.Next}, "")
	if err != nil || len(p.Items) != 2 || next.From != "2" {
		t.Errorf("the page has %d items and the token %q, %v; want 2 and a token for item 2", len(p.Items), p.Next, err)
	}
}

func TestItemsThatGrewEndAPageEarly(t *testing.T) {
	p, err := NewPage[*pb.Evidence](&pb.ListEvidenceRequest{}, "")
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(3) {
		p.Add(PositionCursor(i), new(pb.Evidence))
		p.Items[i].Pem = make([]byte, maxPageBytes/2)
	}

	p.Trim()
	next, err := NewPage[*pb.Evidence](&pb.ListEvidenceRequest{PageToken: p.Next}, "")
	if err != nil || len(p.Items) != 2 || next.From != "2" {
		t.Errorf("the page has %d items and the token %q, %v; want 2 and a token for item 2", len(p.Items), p.Next, err)
	}
}

func TestLookAlikesOnlyWritesTheWarningsThatItShows(t *testing.T) {
	var lookAlikes LookAlikes
	var written int
	for range 512 {
		lookAlikes.Add(func() string {
			written++
			return "a warning"
		})
	}
	if got := len(lookAlikes.Warnings()); written != maxLookAlikes || got != maxLookAlikes+1 {
		t.Errorf("wrote %d warnings and returned %d, want %d and a count of the rest", written, got, maxLookAlikes)
	}
}

// FuzzPage checks that every filter and page token is either accepted or rejected as invalid.
func FuzzPage(f *testing.F) {
	f.Add(`state = STATE_OPEN AND author.name = "a"`, "AAAA")
	f.Fuzz(func(t *testing.T, filter, token string) {
		request := &pb.ListProposalsRequest{Filter: filter, PageToken: token}
		p, err := NewPage[*pb.Proposal](request, NoScope, proposalFields...)
		if err == nil {
			p.Add("1", new(pb.Proposal))
		} else if !errors.Is(err, ErrInvalid) {
			t.Errorf("newPage = %v, want success or an invalid argument", err)
		}
	})
}
