package commands

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// A badNote is text that an operator or script might give as the reason for a stop.
type badNote struct {
	name, text string
	json       string // the text as a client would put it in a JSON string
}

var badNotes = []badNote{
	{name: "two lines", text: "leaked\nticket 7", json: `leaked\nticket 7`},
	{name: "escape sequence", text: "\x1b[2J", json: `\u001b[2J`},
	{name: "Latin-1", text: "vol\xe9", json: "vol\xe9"},
	{name: "half a character", text: "\U0001F525\xf0\x9f", json: `\ud83d\udd25\ud83d`},
	{name: "backslash", text: `\ud83d`, json: `\\ud83d`},
	{name: "201 bytes", text: strings.Repeat("x", 201), json: strings.Repeat("x", 201)},
	{name: "a whole log", text: strings.Repeat("x", 3<<20), json: strings.Repeat("x", 100<<10)},
}

// postJSON calls a MemberService method as curl would.
func postJSON(ctx context.Context, target client.Target, method, body string) error {
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(must.Get(os.ReadFile(target.CertFile)))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}, DisableKeepAlives: true}

	url := target.Address + "/frostfed.v1.MemberService/" + method
	request := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body)))
	request.Header.Set("Authorization", "Bearer "+target.Token)
	request.Header.Set("Content-Type", "application/json")
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, must.Get(io.ReadAll(response.Body)))
	}
	return nil
}

// TestANoteNeverPreventsAStop checks rule signer-17 for both calls that take a note, through every entry point.
func TestANoteNeverPreventsAStop(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	listen := frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Listen = "127.0.0.1:0" })
	c := newCluster(t, 2, listen, frostfedtest.WithValidator(nil))
	c.EnsureKey("app", frostfed.WithSuite(frostfed.Ed25519))
	ctx := t.Context()
	alice := terminalsOf(t, c)[0]
	url, _ := c.Server("member1").URLs()
	target := client.Target{
		Address:  url,
		Token:    strings.TrimSpace(alice.run("admin token create alarm --access admin", cli.ExitOK).stdout),
		CertFile: filepath.Join(alice.dir, "api.crt"),
	}
	local := c.Server("member1").Client()
	remote := must.Get(client.New(target))

	pauseWith := func(api *client.Client) func(badNote) error {
		return func(note badNote) error {
			_, err := api.Pause(ctx, &pb.PauseRequest{Reason: note.text})
			return err
		}
	}
	runPause := func(reason ...string) error {
		o := execute(t, alice.dir, "", append([]string{"admin", "pause", "--reason"}, reason...)...)
		if o.code != cli.ExitOK {
			return fmt.Errorf("exit code %d: %s", o.code, o.stderr)
		}
		return nil
	}
	pauses := map[string]func(badNote) error{
		"CLI":                func(note badNote) error { return runPause(note.text) },
		"CLI without quotes": func(note badNote) error { return runPause("see", note.text) },
		"in-process client":  pauseWith(local),
		"remote client":      pauseWith(remote),
		"JSON": func(note badNote) error {
			return postJSON(ctx, target, "Pause", `{"reason": "`+note.json+`"}`)
		},
		"library": func(note badNote) error {
			_, err := c.Member("member1").Pause(ctx, note.text)
			return err
		},
	}
	for entry, pause := range pauses {
		for _, note := range badNotes {
			err := pause(note)
			status := must.Get(local.GetStatus(ctx, new(pb.GetStatusRequest)))
			if err != nil || len(status.Pauses) != 1 {
				t.Errorf("%s, %s: Pause = %v with pauses %v, want one pause", entry, note.name, err, status.Pauses)
			}
			must.Do(t, c.Member("member1").Resume(ctx))
		}
	}

	refuseWith := func(api *client.Client) func(string, badNote) error {
		return func(name string, note badNote) error {
			refusal := &pb.AnswerSigningRequestRequest{
				Name:        name,
				Answer:      pb.Verdict_ANSWER_REFUSE,
				Explanation: note.text,
			}
			_, err := api.AnswerSigningRequest(ctx, refusal)
			return err
		}
	}
	refusals := map[string]func(name string, note badNote) error{
		"in-process client": refuseWith(local),
		"remote client":     refuseWith(remote),
		"JSON": func(name string, note badNote) error {
			body := fmt.Sprintf(`{"name": %q, "answer": "ANSWER_REFUSE", "explanation": "%s"}`, name, note.json)
			return postJSON(ctx, target, "AnswerSigningRequest", body)
		},
	}
	for entry, refuse := range refusals {
		for _, note := range badNotes {
			line := fmt.Sprintf("sign message %q --key app --no-wait --json", entry+note.name)
			name := jsonAt(t, alice.run(line, cli.ExitOK), "name")
			if err := refuse(name, note); err != nil {
				t.Errorf("%s, %s: refusing = %v, want success", entry, note.name, err)
			}
		}
	}
}
