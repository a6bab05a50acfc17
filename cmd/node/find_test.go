package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/test/kit"
)

// command runs the program in this process, with the passphrase of tests.
func command(t *testing.T, ctx context.Context, stdout io.Writer, args ...string) (code int, stderr string) {
	t.Helper()
	env := func(name string) string {
		return map[string]string{"HOME": t.TempDir(), "FROSTFED_PASSPHRASE_FILE": os.Getenv("TEST_PHRASE")}[name]
	}
	var errs bytes.Buffer
	code = run(ctx, args, env, strings.NewReader(""), stdout, &errs)
	return code, errs.String()
}

func want(t *testing.T, code int, args ...string) []byte {
	t.Helper()
	var out bytes.Buffer
	if got, stderr := command(t, t.Context(), &out, args...); got != code {
		t.Fatalf("%v: exit code %d, want %d\n%s", args, got, code, stderr)
	}
	return out.Bytes()
}

// background runs a command until the test ends; it must end well.
func background(t *testing.T, args ...string) *bufio.Reader {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	in, out := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer out.Close()
		if code, stderr := command(t, ctx, out, args...); code != 0 {
			t.Errorf("%v: exit code %d\n%s", args, code, stderr)
		}
	}()
	t.Cleanup(func() { stop(); in.Close(); <-done })
	return bufio.NewReader(in)
}

// Members that know a bootstrap node, and no address of each other, meet; a stranger
// finds them by the ID of their federation.
func TestBootstrapAndFind(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	if err := os.WriteFile(path("phrase"), []byte("correct horse battery\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TEST_PHRASE", path("phrase"))
	names := []string{"alice", "bob"}
	charter := []string{"charter", "new", "--name", "pool", "--network", "regtest", "-o", path("pool.toml")}
	for _, name := range names {
		want(t, 0, "init", "--dir", path(name), "--name", name, "--network", "regtest", "--work-factor", "10", "--listen", "/ip4/127.0.0.1/tcp/0", "--chain-url", "http://127.0.0.1:1")
		card := want(t, 0, "card", "--dir", path(name))
		if err := os.WriteFile(path(name+".card"), card, 0o600); err != nil {
			t.Fatal(err)
		}
		charter = append(charter, path(name+".card"))
	}
	want(t, 0, charter...)
	for _, name := range names {
		want(t, 0, "charter", "adopt", path("pool.toml"), "--dir", path(name))
	}
	var founded struct{ FederationID string }
	if err := json.Unmarshal(want(t, 0, "charter", "show", path("pool.toml"), "--json"), &founded); err != nil {
		t.Fatal(err)
	}

	var seed struct {
		Peer  string
		Seeds []string
	}
	line, err := background(t, "bootstrap", "--dir", path("seed"), "--listen", "/ip4/127.0.0.1/tcp/0", "--charter", path("pool.toml"), "--json").ReadBytes('\n')
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(line, &seed); err != nil || len(seed.Seeds) != 1 || !strings.HasSuffix(seed.Seeds[0], "/p2p/"+seed.Peer) {
		t.Fatalf("%s: %v", line, err)
	}
	if _, stderr := command(t, t.Context(), io.Discard, "bootstrap", "--dir", path("seed"), "--listen", "/ip4/127.0.0.1/tcp/0"); !strings.Contains(stderr, "another process uses this data folder") {
		t.Errorf("two processes run with one identity: %q", stderr)
	}
	want(t, 3, "find", founded.FederationID, "--seed", seed.Seeds[0], "--timeout", "1s") // nobody runs
	for _, name := range names {
		background(t, "run", "--dir", path(name), "--seed", seed.Seeds[0])
	}

	var found struct {
		Peers []struct {
			Peer    string
			Answers bool
			Agent   string
		}
	}
	// says runs a command that may fail at first: members begin to answer one after the other.
	says := func(ctx context.Context, args ...string) ([]byte, error) {
		var out bytes.Buffer
		if code, stderr := command(t, ctx, &out, args...); code != 0 {
			return nil, fmt.Errorf("exit code %d: %s", code, stderr)
		}
		return out.Bytes(), nil
	}
	kit.Eventually(t, "both are found", func(ctx context.Context) error {
		out, err := says(ctx, "find", founded.FederationID, "--seed", seed.Seeds[0], "--json")
		if err == nil {
			err = json.Unmarshal(out, &found)
		}
		if err == nil && !(len(found.Peers) == 2 && found.Peers[0].Answers && found.Peers[1].Answers && strings.HasPrefix(found.Peers[0].Agent, "frostfed/")) {
			err = fmt.Errorf("found %+v", found)
		}
		return err
	})
	kit.Eventually(t, "alice and bob are connected", func(ctx context.Context) error {
		out, err := says(ctx, "peers", "--dir", path("alice"))
		if err == nil && !regexp.MustCompile(`(?m)^[01] +bob +direct `).Match(out) {
			err = fmt.Errorf("peers:\n%s", out)
		}
		return err
	})
	if out := string(want(t, 0, "status", "--dir", path("alice"))); !strings.Contains(out, "reachable") {
		t.Errorf("status:\n%s", out)
	}
}

func TestFindRefuses(t *testing.T) {
	id := strings.Repeat("ab", 32)
	for _, args := range [][]string{
		{"find", "abc", "--seed", "/dnsaddr/example.org"},
		{"find", id},
		{"find", id, "--seed", "/ip4/127.0.0.1/tcp/1", "--timeout", "1s"}, // no peer ID
		{"find", id, "--seed", "/dnsaddr/example.org", "--timeout", "0s"},
		{"bootstrap", "--listen", "localhost:9470"},
		{"bootstrap", "--listen", "/ip4/127.0.0.1/udp/9470/quic-v1"},
		{"bootstrap", "--metrics", "localhost:1"},
	} {
		code, stderr := command(t, t.Context(), io.Discard, args...)
		refused := (code == 1 || code == 2) && strings.Contains(stderr, "hint: ")
		if args[0] == "bootstrap" {
			refused = code == 6 && loggedWithHint.MatchString(stderr)
		}
		if !refused {
			t.Errorf("%v: exit code %d and %s, want a refusal with a hint", args, code, stderr)
		}
	}
	dead := "/ip4/127.0.0.1/tcp/1/p2p/12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf"
	if code, stderr := command(t, t.Context(), io.Discard, "find", id, "--seed", dead, "--timeout", "2s"); code != 3 || !strings.Contains(stderr, "/ip4/127.0.0.1/tcp/1") {
		t.Errorf("dead seed: exit code %d, %s", code, stderr)
	}
}
