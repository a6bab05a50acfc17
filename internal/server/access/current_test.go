package access

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// namedKeys is a member whose signing requests are named after their keys. Only keys/majority is a majority key.
type namedKeys struct {
	frostfedv1connect.MemberServiceClient
}

func (namedKeys) GetKey(_ context.Context, r *pb.GetKeyRequest) (*pb.Key, error) {
	return &pb.Key{Majority: strings.HasSuffix(r.Name, "majority")}, nil
}

func (namedKeys) GetSigningRequest(_ context.Context, r *pb.GetSigningRequestRequest) (*pb.SigningRequest, error) {
	return &pb.SigningRequest{Key: r.Name}, nil
}

// TestOldTokensOnlyStopThingsUntilTheMemberIsCurrent checks rule keys-11.
func TestOldTokensOnlyStopThingsUntilTheMemberIsCurrent(t *testing.T) {
	earlier := start(t)
	oldToken := earlier.token("old", admin)
	must.Do(t, earlier.Close())

	var isCurrent, isSpare atomic.Bool
	f, handlers := newFixture(t, earlier.cfg)
	handlers.Member = namedKeys{handlers.Member}
	handlers.Ready = func(context.Context) (bool, error) {
		if !isCurrent.Load() && !isSpare.Load() {
			return false, errors.New("no quorum")
		}
		return isCurrent.Load(), nil
	}
	must.Do(t, f.Start(handlers))
	f.operator = f.dial(client.Target{Address: f.cfg.path(client.SocketName)})
	newToken := f.token("new", admin)

	tests := []struct {
		method, body string
		isHeld       bool
	}{
		{"GetStatus", `{}`, false},
		{"Pause", `{}`, false},
		{"RejectProposal", `{}`, false},
		{"Approve", `{"name": "cancel shop open"}`, false},
		{"CancelSigningRequest", `{"name": "keys/other"}`, false},
		{"AnswerSigningRequest", `{"name": "keys/other", "answer": "ANSWER_REFUSE"}`, false},
		{"AnswerSigningRequest", `{"name": "keys/majority", "answer": "ANSWER_APPROVE"}`, false},
		{"CreateSigningRequest", `{"signingRequest": {"key": "keys/majority"}}`, false},
		{"AnswerSigningRequest", `{"name": "keys/other", "answer": "ANSWER_APPROVE"}`, true},
		{"CreateSigningRequest", `{"signingRequest": {"key": "keys/other"}}`, true},
		{"Approve", `{"name": "a payout"}`, true},
		{"CreateProposal", `{}`, true},
		{"Resume", `{}`, true},
		{"ForceVoting", `{}`, true},
		{"Leave", `{}`, true},
	}
	isHeld := func(token, method, body string) bool {
		url := f.apiURL + "/" + frostfedv1connect.MemberServiceName + "/" + method
		_, response := f.post(url, body, "Authorization", "Bearer "+token)
		return strings.Contains(response, connect.CodeUnavailable.String())
	}

	isSpare.Store(true)
	if isHeld(oldToken, "Resume", `{}`) {
		t.Error("Resume was held on a spare, which can't become current")
	}
	isSpare.Store(false) // It has taken a seat.

	for _, test := range tests {
		if got := isHeld(oldToken, test.method, test.body); got != test.isHeld {
			t.Errorf("%s %s with an old token: held = %t, want %t", test.method, test.body, got, test.isHeld)
		}
		if isHeld(newToken, test.method, test.body) {
			t.Errorf("%s %s was held with a new token", test.method, test.body)
		}
	}

	isCurrent.Store(true)
	for _, test := range tests {
		if isHeld(oldToken, test.method, test.body) {
			t.Errorf("%s %s was held after the member had caught up", test.method, test.body)
		}
	}
}
