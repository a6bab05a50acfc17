package server

import (
	"errors"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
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
		f, err := parseFilter(text, p.ProtoReflect().Descriptor(), proposalFields...)
		if err != nil || f.matches(p) != want {
			t.Errorf("the filter %s matches: %t, %v; want %t", text, f.matches(p), err, want)
		}
	}
}

func TestUnsupportedFilterIsRefused(t *testing.T) {
	for _, text := range []string{
		`state`, `state = OPEN`, `state = STATE_UNSPECIFIED`, `state != STATE_OPEN`, `failure = x`, `module = "a`,
		`module = a AND`, `module = a OR module = b`, `module = a AND module = b`, `module = a state = STATE_OPEN`,
	} {
		_, err := parseFilter(text, new(pb.Proposal).ProtoReflect().Descriptor(), proposalFields...)
		if !errors.Is(err, errInvalid) {
			t.Errorf("parseFilter(%s) = %v, want an invalid argument", text, err)
		}
	}
}

func TestLargeItemsEndAPageEarly(t *testing.T) {
	p, err := newPage[*pb.Evidence](&pb.ListEvidenceRequest{}, "")
	if err != nil {
		t.Fatal(err)
	}
	for i := uint64(0); p.add(positionCursor(i), &pb.Evidence{Pem: make([]byte, maxPageBytes/2)}); i++ {
	}
	next, err := newPage[*pb.Evidence](&pb.ListEvidenceRequest{PageToken: p.next}, "")
	if err != nil || len(p.items) != 2 || next.from != "2" {
		t.Errorf("the page has %d items and the token %q, %v; want 2 and a token for item 2", len(p.items), p.next, err)
	}
}

// FuzzPage checks that any filter and any token are either accepted, or refused as invalid.
func FuzzPage(f *testing.F) {
	f.Add(`state = STATE_OPEN AND author.name = "a"`, "AAAA")
	f.Fuzz(func(t *testing.T, filter, token string) {
		request := &pb.ListProposalsRequest{Filter: filter, PageToken: token}
		p, err := newPage[*pb.Proposal](request, noScope, proposalFields...)
		if err == nil {
			p.add("1", new(pb.Proposal))
		} else if !errors.Is(err, errInvalid) {
			t.Errorf("newPage = %v, want success or an invalid argument", err)
		}
	})
}

func FuzzMoneyFields(f *testing.F) {
	r := roster{network: bitcoin.Regtest}
	f.Fuzz(func(t *testing.T, text, address string, amount int64) {
		_, txidErr := parseTxID(text)
		_, outPointErr := parseOutPoint(text)
		_, keyErr := parseTreasuryKey([]byte(text))
		_, cardErr := parseCard(text)
		_, listErr := r.parseList("id", &pb.Order{
			Payees: []*pb.Payee{{Address: address, AmountSat: amount}}, RestAddress: text,
		})
		for _, err := range []error{txidErr, outPointErr, keyErr, cardErr, listErr} {
			if err != nil && !errors.Is(err, errInvalid) {
				t.Errorf("error = %v, want success or an invalid argument", err)
			}
		}
	})
}
