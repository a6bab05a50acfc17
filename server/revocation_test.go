package server_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// TestRevocationTakesBackEachKindOfApproval checks rule signer-18 end to end, from the listener to the signer.
func TestRevocationTakesBackEachKindOfApproval(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "") // t.TempDir's path is too long for a socket
	must.Do(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // a leftover directory isn't a server failure
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithDir(dir),
		frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Validator = nil }),
		frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true }))
	c.EnsureKey("k")

	ctx := t.Context()
	socket := filepath.Join(c.Config("member1").Dir, client.SocketName)
	operator, err := client.New(client.Target{Address: socket})
	must.Do(t, err)
	token, err := operator.CreateToken(ctx, &pb.CreateTokenRequest{
		Name:        "shop",
		AccessLevel: pb.AccessLevel_ACCESS_LEVEL_APPROVE,
		Ttl:         durationpb.New(time.Hour),
	})
	must.Do(t, err)
	shop, err := client.New(client.Target{Address: socket, Token: token.Secret})
	must.Do(t, err)

	open := func(caller *client.Client, text string, approve bool) string {
		payload := &pb.SigningRequest_Bip322_{Bip322: &pb.SigningRequest_Bip322{Message: []byte(text)}}
		r, err := caller.CreateSigningRequest(ctx, &pb.CreateSigningRequestRequest{
			SigningRequest: &pb.SigningRequest{Key: "keys/k", Payload: payload},
			Approve:        approve,
		})
		must.Do(t, err)
		return r.Name
	}
	created := open(shop, "a", true)   // the shop approves it immediately
	answered := open(shop, "b", false) // the shop approves it later
	kept := open(operator, "c", true)  // approved without the token

	wantApproved := func(when string, approved ...string) {
		t.Helper()
		for _, name := range []string{created, answered, kept} {
			r, err := operator.GetSigningRequest(ctx, &pb.GetSigningRequestRequest{Name: name})
			must.Do(t, err)
			if want := slices.Contains(approved, name); r.OperatorApproved != want {
				t.Errorf("%s, {%v}: approved = %t, want %t", when, r.GetBip322(), r.OperatorApproved, want)
			}
		}
	}
	answer := func(a pb.Verdict_Answer) error {
		_, err := shop.AnswerSigningRequest(ctx, &pb.AnswerSigningRequestRequest{Name: answered, Answer: a})
		return err
	}

	for _, a := range []pb.Verdict_Answer{pb.Verdict_ANSWER_UNSPECIFIED, pb.Verdict_ANSWER_RETRY_LATER, 99} {
		if err := answer(a); connect.CodeOf(err) != connect.CodeInvalidArgument {
			t.Errorf("the answer %v: %v, want an invalid argument", a, err)
		}
	}
	wantApproved("after invalid answers", created, kept)

	must.Do(t, answer(pb.Verdict_ANSWER_APPROVE))
	wantApproved("after the answer", created, answered, kept)

	_, err = operator.RevokeToken(ctx, &pb.RevokeTokenRequest{Name: "shop"})
	must.Do(t, err)
	wantApproved("after the revocation", kept)

	// An override only lifts a refusal. If the flag were lost, the call would approve.
	_, err = operator.AnswerSigningRequest(ctx, &pb.AnswerSigningRequestRequest{
		Name:           answered,
		Answer:         pb.Verdict_ANSWER_APPROVE,
		OverridePolicy: true,
	})
	must.Do(t, err)
	wantApproved("after an override", kept)
}
