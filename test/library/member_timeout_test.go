package library

import (
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestMemberTimeoutCannotBeDisabled(t *testing.T) {
	configs, cards := libtest.InitMembers(t, "alice", "bob")
	alice, bob := configs[0], configs[1]
	method := frostfed.ByCards{Name: "test", Cards: cards}
	must.Succeed(t, "CreateFederation", frostfed.CreateFederation(libtest.Context(t), alice, method))

	for _, timeout := range []time.Duration{-time.Nanosecond, 3 * time.Nanosecond, 31 * 24 * time.Hour} {
		alice.MemberTimeout = timeout
		bob.MemberTimeout = timeout
		_, err := frostfed.Open(libtest.Context(t), alice)
		results := map[string]error{
			"Open":             err,
			"CreateFederation": frostfed.CreateFederation(libtest.Context(t), bob, method),
		}
		for call, err := range results {
			if err == nil || !strings.Contains(err.Error(), "MemberTimeout") {
				t.Errorf("%s with %v = %v, want an error about MemberTimeout", call, timeout, err)
			}
		}
	}
}
