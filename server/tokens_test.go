package server_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpcreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// startWithToken returns a federation, a client for member1's operator, and the secret of member1's "reader" token.
func startWithToken(t *testing.T, lifetime time.Duration) (*frostfedtest.Cluster, *client.Client, string) {
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithServer(func(_ string, cfg *server.Config) {
		cfg.Socket = true
		cfg.Listen = "127.0.0.1:0"
	}))
	operator, err := client.New(client.Target{Dir: c.Config("member1").Dir})
	must.Do(t, err)

	request := &pb.CreateTokenRequest{
		Name:        "reader",
		AccessLevel: pb.AccessLevel_ACCESS_LEVEL_READ,
		Ttl:         durationpb.New(lifetime),
	}
	token, err := operator.CreateToken(t.Context(), request)
	must.Do(t, err)
	return c, operator, token.Secret
}

func TestReflectionNeedsOnlyReadAccess(t *testing.T) {
	t.Parallel()
	c, operator, secret := startWithToken(t, time.Hour)
	url, _ := c.Server("member1").URLs()
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	reflection := grpcreflect.NewClient(&http.Client{Transport: transport}, url, connect.WithGRPC())
	withToken := grpcreflect.WithRequestHeaders(http.Header{"Authorization": {"Bearer " + secret}})

	if _, err := reflection.NewStream(t.Context()).ListServices(); err == nil {
		t.Error("reflection worked without a token, want a refusal")
	}

	// Like grpcurl, this client waits for each response before sending the next query.
	stream := reflection.NewStream(t.Context(), withToken)
	if services, err := stream.ListServices(); len(services) != 3 {
		t.Fatalf("ListServices = %v, %v; want three services", services, err)
	}
	if _, err := stream.FileContainingSymbol(frostfedv1connect.MemberServiceName); err != nil {
		t.Errorf("the second query failed: %v", err)
	}

	// The request size limit applies to all of a stream's queries combined.
	greedy := reflection.NewStream(t.Context(), withToken)
	longName := strings.Repeat("a", 3<<10)
	var err error
	for range 6 {
		_, err = greedy.FileByFilename(longName)
	}
	if !grpcreflect.IsReflectionStreamBroken(err) {
		t.Errorf("error after 18 KiB of queries = %.200v, want a broken stream", err)
	}

	must.Get(operator.RevokeToken(t.Context(), &pb.RevokeTokenRequest{Name: "reader"}))
	kit.Eventually(t, "the stream ends with its token", func(context.Context) error {
		if _, err := stream.ListServices(); err == nil {
			return errors.New("it still answers")
		}
		return nil
	})
}

func TestStatusWarnsOfATokenUntilItIsRevoked(t *testing.T) {
	t.Parallel()
	_, operator, _ := startWithToken(t, 14*24*time.Hour+time.Nanosecond)
	warns := func() bool {
		status, err := operator.GetStatus(t.Context(), new(pb.GetStatusRequest))
		must.Do(t, err)
		return slices.ContainsFunc(status.Diagnoses, func(d *pb.Diagnosis) bool {
			return d.Kind == "token_expiry" && d.Reminder
		})
	}

	if !warns() {
		t.Error("the status doesn't warn about a token that expires in 14 days")
	}
	must.Get(operator.RevokeToken(t.Context(), &pb.RevokeTokenRequest{Name: "reader"}))
	if warns() {
		t.Error("the status still warns after the revocation")
	}
}

// A call that's cut short by a revocation must blame the token, and not report an internal error.
func TestRevokedCallGetsBadToken(t *testing.T) {
	t.Parallel()
	c, operator, secret := startWithToken(t, time.Hour)
	reader, err := client.New(client.Target{Dir: c.Config("member1").Dir, Token: secret})
	must.Do(t, err)
	events, err := reader.StreamEvents(t.Context(), new(pb.StreamEventsRequest))
	must.Do(t, err)
	defer events.Close()
	if !events.Receive() {
		t.Fatalf("the stream didn't start: %v", events.Err())
	}

	must.Get(operator.RevokeToken(t.Context(), &pb.RevokeTokenRequest{Name: "reader"}))
	for events.Receive() {
		t.Logf("event before the revocation: %v", events.Msg())
	}

	if got := client.ErrorInfo(events.Err()).GetReason(); got != pb.ErrorInfo_REASON_BAD_TOKEN {
		t.Errorf("the stream ended with %v (%v), want REASON_BAD_TOKEN", got, events.Err())
	}
}
