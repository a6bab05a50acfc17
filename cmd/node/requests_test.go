package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/frostfed/frostfed/api/v1"
)

// An operator sees what a request pays before consenting to it, and a list of thousands does not hide the rest.
func TestRequestShowsPayees(t *testing.T) {
	r := &v1.Request{Id: "5e884898", Born: 812, Proposed: timestamppb.New(time.Unix(1_766_000_000, 0)), FeeRate: 1.5, Inputs: []string{"ab12:0"}}
	for i := range maxPayees + 2 {
		r.Payees = append(r.Payees, &v1.Payee{Address: fmt.Sprintf("address-%d", i), Amount: 250_000, Label: "rig"})
	}
	var b strings.Builder
	printRequest(&b, r)
	for _, want := range []string{"address-99  " + amount(250_000) + "  rig\n", "and 2 more;", "proposed  2025-12-1", " at block 812\n", "1.5 sat/vB\n", "input 0   ab12:0\n"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is missing:\n%s", want, b.String())
		}
	}
	if strings.Contains(b.String(), "address-100") {
		t.Error("it shows all")
	}
}

// A script must not take the payment of another list or transaction for its own.
func TestWaitMissesItsVersion(t *testing.T) {
	w := waitFlags{until: untilSigned, timeout: time.Minute}
	list, tx := &v1.WaitRequestRequest{ListId: "mine"}, &v1.WaitRequestRequest{Txid: "mine"}
	for _, c := range []struct {
		want  *v1.WaitRequestRequest
		state v1.RequestState
		text  string
	}{
		{list, v1.RequestState_REQUEST_STATE_CONFIRMED, "paid already"},
		{list, v1.RequestState_REQUEST_STATE_SIGNED, "signed in another version"},
		{list, v1.RequestState_REQUEST_STATE_WITHDRAWN, "since a restore"},
		{tx, v1.RequestState_REQUEST_STATE_CONFIRMED, "other in place of mine"},
		{tx, v1.RequestState_REQUEST_STATE_SIGNED, "signed in another version"},
	} {
		if err := w.missed(c.want, &v1.Request{Id: "5e884898", Kind: v1.RequestKind_REQUEST_KIND_PAYOUT, State: c.state, ListId: "other", Txid: "other"}); !strings.Contains(err.Error(), c.text) {
			t.Errorf("%v, %v: %v", c.want, c.state, err)
		}
	}
}
