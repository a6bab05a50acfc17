package server_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/opaque"
	"github.com/frostfed/frostfed/internal/funds/service"
	"github.com/frostfed/frostfed/internal/member"
	inner "github.com/frostfed/frostfed/internal/server"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

func TestCheckThatCannotRunBecomesAWarning(t *testing.T) {
	t.Parallel()
	var alice *member.Member
	capture := frostfedtest.WithServer(func(name string, cfg *server.Config) {
		cfg.Funds = opaque.Wrap(func(m *member.Member) inner.Funds {
			if name == "alice" {
				alice = m
			}
			return service.New(m)
		})
	})
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithNames("alice", "bob"), frostfedtest.WithBitcoin(), capture)
	c.Server("alice")
	c.Stop("alice") // every query fails from now on

	checks := map[string]string{
		`"admitMember": {}`:                    "check for similar proposals",
		`"createKey": {}`:                      "check for similar proposals",
		`"upgradeModule": {}`:                  "check that it supports this version",
		`"createPayout": {}`:                   "check for duplicates",
		`"closeFederation": {}`:                "check whether the treasury and pool still hold funds",
		`"cancel": {"target": "payouts/a"}`:    "look up what this proposal changes",
		`"cancel": {"target": "payments/1"}`:   "look up what this proposal changes",
		`"bumpFee": {"payment": "payments/1"}`: "look up what this proposal changes",
		`"raiseAddressQuota": {}`:              "look up what this proposal changes",
	}
	for change, check := range checks {
		p := new(pb.Proposal)
		text := `{"state": "STATE_OPEN", "review": {}, ` + change + `}`
		must.Succeed(t, "parse the proposal", protojson.Unmarshal([]byte(text), p))

		inner.AddDetails(t.Context(), alice, service.New(alice), p)

		want := "This node couldn't " + check
		if got := p.Preview.GetWarnings(); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("%s: warnings = %q, want one that starts with %q", change, got, want)
		}
	}
}
