package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
)

func secretRequest(key string) *pb.SigningRequest {
	secret := []byte("secret")
	return &pb.SigningRequest{
		Key:      key,
		Context:  secret,
		Result:   secret,
		Verdicts: []*pb.Verdict{{}, {Explanation: "secret"}, {}},
		Payload:  &pb.SigningRequest_Rfc9591_{Rfc9591: &pb.SigningRequest_Rfc9591{Message: secret}},
		Winner:   &pb.SigningRequest{Context: secret},
		Decoded:  &pb.DecodedPayload{PublicKey: secret},
		Preview:  &pb.Preview{Warnings: []string{"secret"}},
	}
}

func (*fakeMember) GetSigningRequest(_ context.Context, r *pb.GetSigningRequestRequest) (*pb.SigningRequest, error) {
	if r.Name == "" {
		return nil, connect.NewError(connect.CodeNotFound, nil)
	}
	s := secretRequest("keys/ca")
	owner, state, _ := strings.Cut(r.Name, " ")
	s.RequestId, s.OperatorApproved = "token/"+owner+"/1", state == "approved"
	return s, nil
}

func (*fakeMember) ListSigningRequests(
	context.Context, *pb.ListSigningRequestsRequest,
) (*pb.ListSigningRequestsResponse, error) {
	return &pb.ListSigningRequestsResponse{
		SigningRequests: []*pb.SigningRequest{secretRequest("keys/ca"), {Key: "keys/shop"}, secretRequest("keys/ca")},
		Approvals:       []*pb.SigningApproval{{Key: "keys/ca", Digest: "secret"}},
		Refusals:        []*pb.SigningApproval{{Key: "keys/ca", Digest: "secret"}},
	}, nil
}

func (*fakeMember) StreamSigningRequests(
	_ context.Context, _ *pb.StreamSigningRequestsRequest, stream *connect.ServerStream[pb.SigningRequest],
) error {
	return errors.Join(stream.Send(nil), stream.Send(secretRequest("keys/ca")), stream.Send(secretRequest("keys/shop")))
}

// TestOnlyUsersOfAKeySeeItsRequests checks rule signer-18.
func TestOnlyUsersOfAKeySeeItsRequests(t *testing.T) {
	f := start(t)
	shop := f.token("shop", approve, "keys/shop")
	for token, want := range map[string]bool{
		f.token("reader", read): false, shop: false, f.token("ca", propose, "keys/ca"): true,
	} {
		one, getErr := f.remote(token).GetSigningRequest(t.Context(), &pb.GetSigningRequestRequest{Name: "r"})
		all, listErr := f.remote(token).ListSigningRequests(t.Context(), new(pb.ListSigningRequestsRequest))
		wantOK(t, "reading", errors.Join(getErr, listErr))
		if text := fmt.Sprint(one, all); strings.Contains(text, "secret") != want || one.Key != "keys/ca" {
			t.Errorf("a token read %s; want content = %v", text, want)
		}
	}

	c := f.remote(shop)
	stream, err := c.StreamSigningRequests(t.Context(), new(pb.StreamSigningRequestsRequest))
	wantOK(t, "watching", err)
	defer stream.Close()
	if !stream.Receive() || stream.Msg().Key != "keys/shop" {
		t.Errorf("the stream begins with {%v}, %v; want the token's own key", stream.Msg(), stream.Err())
	}
}

func TestInProcessStreamIncludesAllKeys(t *testing.T) {
	_, handlers := newFixture(t, Config{})
	stream, err := handlers.Member.StreamSigningRequests(t.Context(), new(pb.StreamSigningRequestsRequest))
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()

	var keys []string
	for stream.Receive() {
		keys = append(keys, stream.Msg().Key)
	}
	if want := []string{"keys/ca", "keys/shop"}; !slices.Equal(keys, want) {
		t.Errorf("the stream had requests for %q (err = %v), want %q", keys, stream.Err(), want)
	}
}

func TestATokenWithKeysCannotUseUpOthersRequestIDs(t *testing.T) {
	for access := propose; access <= admin; access++ {
		c := caller{grant: &grant{Name: "ca", AccessLevel: access, SigningKeys: []string{"keys/ca"}}}
		r := &pb.CreateSigningRequestRequest{RequestId: "token/shop/7", SigningRequest: secretRequest("keys/ca")}
		wantOK(t, "a request for the token's key", guard{}.restrict(t.Context(), c, r))
		if want := "token/ca/token/shop/7"; r.RequestId != want {
			t.Errorf("%v: request_id = %q, want %q", access, r.RequestId, want)
		}
	}
}

func TestATokenUsesExactlyTheKeysThatItNames(t *testing.T) {
	named := []string{"keys/ca", "keys/shop", "keys/orders/1"}
	f := start(t)
	token := f.token("shop", approve, named...)
	c := f.restart().remote(token)
	for _, name := range named {
		for _, key := range []string{name, name + "0", name + "/2", name[:len(name)-1], strings.ToUpper(name), ""} {
			want := connect.CodePermissionDenied
			if key == name {
				want = connect.CodeUnimplemented // the call has reached the member
			}
			request := &pb.CreateSigningRequestRequest{SigningRequest: secretRequest(key)}
			if _, err := c.CreateSigningRequest(t.Context(), request); connect.CodeOf(err) != want {
				t.Errorf("a request for %q: %v, want %v", key, err, want)
			}
		}
	}
}
