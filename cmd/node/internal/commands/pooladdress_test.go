package commands

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// newMirror serves a statement from a copy of f. change, if not nil, is applied to the copy first.
func newMirror(t *testing.T, f pooltest.Federation, change func(*pooltest.Federation)) string {
	f.Dir = watchtower.Dir(t.TempDir())
	if change != nil {
		change(&f)
	}
	f.Publish()
	_, url := newGateway(t, f.Dir)
	return url
}

func addressArgs(f *pooltest.Federation, mirrors ...string) []string {
	args := []string{"pool", "address", "--federation", f.ID.String(), "--known-address", f.Key.Address()}
	for _, mirror := range mirrors {
		args = append(args, "--mirror", mirror)
	}
	return args
}

// TestPoolAddressNeedsMostOfTheMirrors checks rule pool-19 with signed files. TestMajorityOfEveryList has the rest.
func TestPoolAddressNeedsMostOfTheMirrors(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	formerMembers := *f
	f.Rotate("second")
	forge := func(f *pooltest.Federation) { f.Rotate("forged") }
	age := func(f *pooltest.Federation) { f.Time = time.Now().Add(-48 * time.Hour) }
	hang := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer hang.Close()

	alice, bob := newMirror(t, *f, nil), newMirror(t, *f, nil)
	stale, thief := newMirror(t, *f, age), newMirror(t, *f, forge)
	former1, former2 := newMirror(t, formerMembers, forge), newMirror(t, formerMembers, forge)
	liar := newMirror(t, *f, func(f *pooltest.Federation) {
		f.Key = "impostor"
		forge(f)
	})
	const down = "http://user:secret@127.0.0.1:1"

	address := "^" + f.Key.Address() + "$"
	tests := map[string]struct {
		mirrors []string
		code    int
		want    string
	}{
		"one mirror":      {[]string{alice}, cli.ExitOK, address},
		"one stale":       {[]string{stale}, cli.ExitNotReady, "over two days old"},
		"a thief":         {[]string{thief, alice, bob}, cli.ExitOK, address},
		"a slow mirror":   {[]string{hang.URL, alice, bob}, cli.ExitOK, address},
		"a tie":           {[]string{thief, alice}, cli.ExitNotReady, `(localhost:\d+: says bcrt1p\w+\n.*){2}`},
		"others offline":  {[]string{thief, down, stale}, cli.ExitNotReady, "localhost:1: .*refused"},
		"a former quorum": {[]string{former1, former2, alice}, cli.ExitError, "does not descend"},
		"a bad signature": {[]string{liar, alice}, cli.ExitError, "bad signature on the certificate"},
		"a duplicate":     {[]string{thief, alice, thief + "/"}, cli.ExitUsage, "mirrors 1 and 3 are both"},
		"an empty URL":    {[]string{""}, cli.ExitUsage, "set --mirror"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			got := execute(t, "", "", addressArgs(f, test.mirrors...)...).want(t, test.code, test.want)

			if test.code != cli.ExitOK && got.stdout != "" {
				t.Errorf("the command failed, but printed %q", got.stdout)
			}
			if test.code == cli.ExitOK && got.stderr != "" {
				t.Errorf("the command printed %q on stderr, which scripts would take for a warning", got.stderr)
			}
			if strings.Contains(got.stderr, "secret") {
				t.Errorf("the error reveals a mirror's password: %s", got.stderr)
			}
		})
	}
}

func TestPoolAddressWarnsInTheSameWayFromBothSources(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	for warning, code := range map[string]int{"": cli.ExitOK, wallet.TheftWarning: cli.ExitError} {
		f.TheftWarning = warning != ""
		args := addressArgs(f, newMirror(t, *f, nil))
		member := responses{"GetPool": &pb.Pool{Address: f.Key.Address(), AddressWarning: warning}}

		for _, format := range []string{"--json=false", "--json"} {
			want := member.execute(t, "", "pool address "+format).want(t, code, warning)
			got := execute(t, "", "", append(args, format)...).want(t, code)
			if hasAddress := strings.Contains(got.stdout, f.Key.Address()); hasAddress != (warning == "") {
				t.Errorf("%s printed %q; want an address unless there is a warning", format, got.stdout)
			}
			if got.stdout != want.stdout || got.stderr != want.stderr {
				t.Errorf("%s: mirrors gave %q and %q, but a member gave %q and %q",
					format, got.stdout, got.stderr, want.stdout, want.stderr)
			}
		}
	}

	// The warning doesn't depend on having an address.
	f.TheftWarning = true
	const inJSON = `^\{.*"addressWarning":"[^"]*may be stolen`
	rotated := newMirror(t, *f, func(f *pooltest.Federation) { f.Rotate("second") })
	execute(t, "", "", append(addressArgs(f, newMirror(t, *f, nil), rotated), "--json")...).
		want(t, cli.ExitNotReady, inJSON, "^frostfed: warning: ")
	why := &pb.Pool_NoAddress{Reason: pb.ErrorInfo_REASON_NOT_READY, Description: "the cause", Hint: "the next step"}
	member := responses{"GetPool": &pb.Pool{NoAddress: why, AddressWarning: wallet.TheftWarning}}
	member.execute(t, "", "pool address --json").want(t, cli.ExitNotReady, inJSON, "^frostfed: warning: ")
}
