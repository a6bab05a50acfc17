package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/server"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A failure is the "error" field that a failed command prints with --json.
type failure struct {
	Reason                             cli.Reason
	Message, Hint, RequestID, Resource string
	ExitCode                           int
}

// failure checks that the command printed exactly one JSON object with a well-formed error, and returns that error.
func (o outcome) failure(t *testing.T) failure {
	t.Helper()
	var fields struct{ Error map[string]json.RawMessage }
	var object struct{ Error failure }
	text := []byte(o.stdout)
	if err := errors.Join(json.Unmarshal(text, &fields), json.Unmarshal(text, &object)); err != nil {
		t.Fatalf("%v: stdout = %q, want one JSON object: %v\n%s", o.args, o.stdout, err, o.stderr)
	}

	want := []string{"exitCode", "hint", "message", "reason", "requestId", "resource"}
	if got := slices.Sorted(maps.Keys(fields.Error)); !slices.Equal(got, want) {
		t.Fatalf("%v: the error in %s has the fields %v, want %v", o.args, o.stdout, got, want)
	}
	if strings.Count(o.stdout, "\n") != 1 {
		t.Errorf("%v: stdout = %q, want one line", o.args, o.stdout)
	}

	f := object.Error
	if code, ok := documentedReasons(t)[f.Reason]; !ok || o.code != code || f.ExitCode != code {
		t.Errorf("%v: exit code %d with %+v, want a documented reason and its exit code", o.args, o.code, f)
	}
	if f.Message == "" || (f.Hint != "" && strings.Contains(f.Message, f.Hint)) {
		t.Errorf("%v: got %+v, want a message that doesn't repeat the hint", o.args, f)
	}
	return f
}

var (
	exitCodeRow = regexp.MustCompile(`(?m)^\| (\d) \|.*`)
	reasonName  = regexp.MustCompile(`REASON_\w+`)
)

// documentedReasons returns the exit code of each reason in the reference.
func documentedReasons(t *testing.T) map[cli.Reason]int {
	t.Helper()
	page, err := os.ReadFile(repoRoot + "/docs/operations/reference.md")
	must.Do(t, err)
	codes := make(map[cli.Reason]int)
	for _, row := range exitCodeRow.FindAllStringSubmatch(string(page), -1) {
		for _, name := range reasonName.FindAllString(row[0], -1) {
			codes[cli.Reason(name)] = must.Get(strconv.Atoi(row[1]))
		}
	}
	return codes
}

func TestReferenceListsEveryReasonWithItsExitCode(t *testing.T) {
	want := make(map[cli.Reason]int)
	for name, number := range pb.ErrorInfo_Reason_value {
		if number != int32(pb.ErrorInfo_REASON_UNSPECIFIED) {
			want[cli.Reason(name)] = cli.Reason(name).ExitCode()
		}
	}
	source := string(must.Get(os.ReadFile("../cli/reasons.go")))
	for _, match := range regexp.MustCompile(`"(REASON_\w+)"`).FindAllStringSubmatch(source, -1) {
		want[cli.Reason(match[1])] = cli.Reason(match[1]).ExitCode()
	}

	if got := documentedReasons(t); !maps.Equal(got, want) {
		t.Errorf("docs/operations/reference.md lists\n%v, want\n%v", got, want)
	}
}

// allCommands returns a command and its descendants, including hidden ones.
func allCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

func TestEveryCommandReportsUsageErrorsAsJSON(t *testing.T) {
	for _, c := range allCommands(rootCmd(new(cli.App))) {
		name := strings.TrimPrefix(c.CommandPath(), "frostfed")
		for _, line := range []string{"--json" + name + " --bad", name + " --bad --json", name + " --json --dir="} {
			f := execute(t, "", "", strings.Fields(line)...).failure(t)
			if f.Reason != cli.ReasonUsage || f.Hint == "" {
				t.Errorf("frostfed %s: got %+v, want %s with a hint", line, f, cli.ReasonUsage)
			}
		}
	}
}

var leadingEvents = regexp.MustCompile(`^(\{"event":.*\n)*`)

// Each command runs with the arguments from its usage line, but without a data directory or any input files.
func TestEveryCommandReportsFailuresAsJSON(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	must.Do(t, os.WriteFile(file, nil, 0o600))
	missing := filepath.Join(t.TempDir(), "missing")
	unusable := filepath.Join(file, "dir")
	values := map[string]string{
		"LEVEL": "read", "RATE": "1", "INDEX": "1", "DIFFICULTY": "1", "NUMBER": "1", "NAME": "name",
		"FILE": missing, "DIR": unusable,
	}

	reasons := make(map[cli.Reason]int)
	for _, c := range allCommands(rootCmd(new(cli.App))) {
		if !c.HasParent() || c.Name() == "version" { // these only fail on usage errors
			continue
		}
		args := strings.Fields(c.Parent().CommandPath() + " " + c.Use)[1:]
		args = slices.DeleteFunc(args, func(arg string) bool { return strings.ContainsAny(arg, "[]") })
		for i, arg := range args {
			if value, ok := values[strings.TrimSuffix(arg, "...")]; ok {
				args[i] = value
			}
		}
		switch args[0] { // these would create a missing directory, and run
		case "demo":
			args = append(args, "--dir", filepath.Dir(file))
		case "relay":
			args = append(args, "--dir", unusable)
		}

		t.Run(strings.TrimPrefix(c.CommandPath(), "frostfed "), func(t *testing.T) {
			o := execute(t, missing, "", append(args, "--json")...)
			if args[0] == "demo" { // demos stream events, and announce their first step before they can fail
				o.stdout = leadingEvents.ReplaceAllString(o.stdout, "")
			}
			reasons[o.failure(t).Reason]++
		})
	}

	t.Log(reasons)
	for _, reason := range []cli.Reason{cli.ReasonUnreachable, cli.ReasonNotInitialized, cli.ReasonFileAccess} {
		if reasons[reason] == 0 {
			t.Errorf("no command got far enough to fail with %s", reason)
		}
	}
}

func TestReportAndFailureShareOneObject(t *testing.T) {
	o := execute(t, t.TempDir(), "", "doctor", "--json")

	if got := o.failure(t).Reason; got != cli.ReasonCheckFailed {
		t.Errorf("reason = %s, want %s", got, cli.ReasonCheckFailed)
	}
	o.want(t, cli.ExitError, `^\{.*"checks":\[\{`)
}

// serve starts a member's API with fixed responses, and returns its URL. It calls before ahead of each response.
func (r responses) serve(t *testing.T, before func(method string, req *http.Request)) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body) // the server only notices a departed client after reading the body
		method := path.Base(req.URL.Path)
		before(method, req)
		w.Header().Set("Content-Type", "application/proto")
		_, _ = w.Write(must.Get(proto.Marshal(r[method])))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// A flakyWriter fails its first write, which is the command's result.
type flakyWriter struct {
	bytes.Buffer
	hasFailed bool
}

func (w *flakyWriter) Write(p []byte) (int, error) {
	if !w.hasFailed {
		w.hasFailed = true
		return 0, errors.New("disk full")
	}
	return w.Buffer.Write(p)
}

func TestFailureAfterSendingAChangeIsAnUnknownOutcome(t *testing.T) {
	requestName := "signingRequests/" + strings.Repeat("ab", 16)
	request := &pb.SigningRequest{Name: requestName, State: pb.SigningRequest_STATE_OPEN}
	proposal := &pb.Proposal{Name: "proposals/7", State: pb.Proposal_STATE_OPEN}
	r := responses{
		"Approve":              proposal,
		"RejectProposal":       proposal,
		"CreateSigningRequest": request,
		"GetSigningRequest":    request,
		"ListSigningRequests":  &pb.ListSigningRequestsResponse{SigningRequests: []*pb.SigningRequest{request}},
		"CreateToken":          &pb.CreateTokenResponse{Token: new(pb.Token)},
	}
	tests := []struct {
		line, method string
		isRead       bool
		hasRequestID bool
	}{
		{line: "admin token create shop --access read", method: "CreateToken"},
		{line: "admin token revoke shop", method: "RevokeToken"},
		{line: "admin reload", method: "Reload"},
		{line: "admin pause", method: "Pause"},
		{line: "admin resume --yes", method: "Resume"},
		{line: "key create orders", method: "Approve"},
		{line: "proposal reject 7", method: "RejectProposal"},
		{line: "proposal withdraw 7", method: "WithdrawProposal"},
		{line: "sign cancel " + cli.IDOf(requestName), method: "CancelSigningRequest"},
		{line: "sign message hello --key orders --no-wait", method: "CreateSigningRequest", hasRequestID: true},
		{line: "wallet address", method: "CreateReceivingAddress", hasRequestID: true},
		{line: "admin token list", method: "ListTokens", isRead: true},
	}
	for _, test := range tests {
		for _, fault := range []string{"lost response", "interrupt", "full disk"} {
			t.Run(test.line+"/"+fault, func(t *testing.T) {
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				url := r.serve(t, func(method string, req *http.Request) {
					if method != test.method || fault == "full disk" {
						return
					}
					if fault == "interrupt" {
						interrupt()
						<-req.Context().Done()
					}
					panic(http.ErrAbortHandler)
				})
				args := append(strings.Fields(test.line), "--json", "--api", url)
				stdout := &flakyWriter{hasFailed: fault != "full disk"}

				code := runInProcess(ctx, args, noEnv, strings.NewReader(""), stdout, io.Discard)

				f := outcome{args: args, code: code, stdout: stdout.String()}.failure(t)
				if isUnknown := f.Reason == cli.ReasonOutcomeUnknown; isUnknown == test.isRead {
					t.Errorf("got %+v, want an unknown outcome only after a change", f)
				}
				if (f.RequestID != "") != test.hasRequestID || !strings.Contains(f.Hint, f.RequestID) {
					t.Errorf("got %+v, want a request ID (also in the hint): %v", f, test.hasRequestID)
				}
			})
		}
	}
}

func TestOlderDaemonGetsAHintToRestartIt(t *testing.T) {
	// This node has the real codec, and a request type without any fields.
	ignore := func(context.Context, *emptypb.Empty) (*emptypb.Empty, error) { return new(emptypb.Empty), nil }
	nodes := map[string]http.Handler{
		"unknown field":  connect.NewUnaryHandlerSimple("/any/method", ignore, server.Encoding()...),
		"unknown method": http.NotFoundHandler(),
	}
	reasons := map[string]cli.Reason{
		"payout list":             cli.ReasonFailed,
		"admin token revoke shop": cli.ReasonOutcomeUnknown,
	}
	for name, handler := range nodes {
		node := httptest.NewServer(handler)
		t.Cleanup(node.Close)
		for line, want := range reasons {
			f := execute(t, "", "", strings.Fields(line+" --json --api "+node.URL)...).failure(t)

			if f.Reason != want || !strings.Contains(f.Hint, "restart it if you've installed an upgrade") {
				t.Errorf("%s with an %s: got %+v, want %s and a hint to restart the daemon", line, name, f, want)
			}
		}
	}
}

func TestChangeThatWasNeverSentIsNotAnUnknownOutcome(t *testing.T) {
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	tests := map[string]cli.Reason{
		"--dir " + t.TempDir():   cli.ReasonUnreachable,
		"--api " + untrusted.URL: cli.ReasonConnectionFailed,

		"--timeout 1ns --api " + untrusted.URL: cli.ReasonTimeout,
	}
	for flags, want := range tests {
		if f := execute(t, "", "", strings.Fields("key create orders --json "+flags)...).failure(t); f.Reason != want {
			t.Errorf("with %s: got %+v, want %s", flags, f, want)
		}
	}
}
