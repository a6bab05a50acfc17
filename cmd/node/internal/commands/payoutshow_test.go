package commands

import (
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/test/testutil/must"
)

func TestTheAmountOfAPayoutIncludesItsRest(t *testing.T) {
	order := &pb.PayoutOrder{RestAddress: "address"}
	payouts := map[string]*pb.Payout{
		"the rest":                    {},
		"0.00000005 BTC and the rest": {AmountSat: 5, QueuedSat: 5, Order: order},
		"0.00000070 BTC":              {Order: order, Parts: []*pb.Payout_Part{{AmountSat: 70}}},
		"0.00000075 BTC":              {AmountSat: 5, Parts: []*pb.Payout_Part{{AmountSat: 5}, {AmountSat: 70}}},
		"0.00000008 BTC":              {AmountSat: 8, QueuedSat: 3, Parts: []*pb.Payout_Part{{AmountSat: 5}}},
	}
	for want, p := range payouts {
		responses{"GetPayout": p}.execute(t, "", "payout show a").want(t, cli.ExitOK, "^amount +"+want+"$")
	}
}

func TestAPayoutIsPayingOnlyUntilItsCancellationConfirms(t *testing.T) {
	states := map[pb.Cancellation]string{
		pb.Cancellation_CANCELLATION_UNSPECIFIED: "paying",
		pb.Cancellation_CANCELLATION_PENDING:     "paying, being canceled",
		pb.Cancellation_CANCELLATION_SUCCEEDED:   "replaced, cancellation confirmed",
		pb.Cancellation_CANCELLATION_FAILED:      "paying, canceled TOO LATE",
		pb.Cancellation_CANCELLATION_PARTIAL:     "paying, canceled in time for ONLY SOME ROWS",
	}
	for cancellation, want := range states {
		p := &pb.Payout{State: pb.Payout_STATE_PAYING, Cancellation: cancellation}
		responses{"GetPayout": p}.execute(t, "", "payout show a").want(t, cli.ExitOK, "^state +"+want)
	}
}

// A payout that's waiting to enter the log can still be paid, so only a log that advances proves that there's none.
func TestAPayoutIsOnlyNotFoundIfTheLogAdvances(t *testing.T) {
	committed := &pb.CheckHealthResponse{Latency: durationpb.New(1)}
	tests := []struct {
		name    string
		health  *pb.CheckHealthResponse
		arrives bool // whether the payout enters the log ahead of the no-op
		want    cli.Reason
	}{
		{name: "stalled log", health: new(pb.CheckHealthResponse), want: "REASON_NOT_READY"},
		{name: "advancing log", health: committed, want: cli.ReasonNotFound},
		{name: "healthy spare", health: &pb.CheckHealthResponse{Healthy: true}, want: cli.ReasonNotFound},
		{name: "late payout", health: committed, arrives: true},
	}
	for _, test := range tests {
		for _, line := range []string{"show a", "show a --wait", "cancel a", "bump a --fee-rate 9"} {
			t.Run(test.name+"/"+line, func(t *testing.T) {
				r := responses{"CheckHealth": test.health, "GetPayout": &pb.Payout{State: pb.Payout_STATE_PAID}}
				var hasArrived atomic.Bool
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
					method := path.Base(req.URL.Path)
					if method == "CheckHealth" {
						hasArrived.Store(test.arrives)
					}
					if method == "GetPayout" && !hasArrived.Load() {
						writeMemberError(w, req, pb.ErrorInfo_REASON_NOT_FOUND)
						return
					}
					w.Header().Set("Content-Type", "application/proto")
					_, _ = w.Write(must.Get(proto.Marshal(r[method]))) // the command reports a broken connection
				}))
				defer server.Close()

				o := execute(t, "", "", strings.Fields("payout "+line+" --json --api "+server.URL)...)

				if test.arrives {
					if strings.Contains(o.stdout, string(cli.ReasonNotFound)) {
						t.Errorf("got %s, want the payout to be found", o.stdout)
					}
				} else if got := o.failure(t); got.Reason != test.want {
					t.Errorf("got %+v, want %s", got, test.want)
				}
			})
		}
	}
}
