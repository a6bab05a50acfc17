package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed"
)

// TestMain lets the test binary serve as the command.
func TestMain(m *testing.M) {
	if os.Getenv("HUBS_RUN_MAIN") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The test follows README.md. After the kill, it only reads what the hubs print.
func TestHubsReplaceAKilledHubAndMakeANewKey(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	program, err := os.Executable()
	must(t, err)
	dir, names := t.TempDir(), []string{"hub1", "hub2", "hub3", "hub4", "hub5"}
	ports := make(map[string]net.Listener) // each holds a port until its hub starts
	command := func(name string, args ...string) *exec.Cmd {
		addr := fmt.Sprint("/ip4/127.0.0.1/tcp/", ports[name].Addr().(*net.TCPAddr).Port)
		cmd := exec.CommandContext(ctx, program, append(args, name, addr)...)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, []string{"HUBS_RUN_MAIN=1", "PASSPHRASE=only for tests"}, os.Stderr
		return cmd
	}
	var candidates []byte
	for _, name := range names {
		ports[name], err = net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		card, err := command(name, "-work-factor=10", "init").Output()
		must(t, err)
		candidates = append(candidates, card...)
	}
	must(t, os.WriteFile(filepath.Join(dir, "candidates.txt"), candidates, 0o600))

	var id string
	hubs, outputs := make(map[string]*exec.Cmd), make(map[string]io.Reader)
	start := func(name string) {
		ports[name].Close()
		hubs[name] = command(name, "-patience=5s", "-federation="+id, "run")
		outputs[name], err = hubs[name].StdoutPipe()
		must(t, err)
		must(t, hubs[name].Start())
		t.Cleanup(func() { hubs[name].Wait() })
	}
	awaitKey := func(committee []string) (key string) {
		for _, name := range committee {
			var members, got string
			_, err := fmt.Fscanf(outputs[name], "federation %64s: %s sign with key %s\n", &id, &members, &got)
			if err != nil || members != strings.Join(committee, ",") || key != "" && got != key {
				t.Fatalf("%s reports %q with key %q (error %v), want %v with one key",
					name, members, got, err, committee)
			}
			key = got
		}
		t.Logf("%v sign with key %s", committee, key)
		return key
	}
	for _, name := range names[:4] {
		start(name)
	}
	old := awaitKey(names[:4])
	start("hub5")
	must(t, hubs["hub1"].Process.Kill())
	if awaitKey(names[1:]) == old {
		t.Error("the new committee has made no new key")
	}
}

func TestRule(t *testing.T) {
	var cards []frostfed.Card
	for _, name := range "abcdefgh" {
		cfg := frostfed.Config{Dir: filepath.Join(t.TempDir(), "hub"), Passphrase: []byte("for tests"), WorkFactor: 10}
		card, err := frostfed.Init(cfg, string(name))
		must(t, err)
		cards = append(cards, card)
	}
	// Each letter is a candidate. The lists are those before and after the patience has ended; "" is an error.
	for name, c := range map[string]struct{ members, applicants, absent, excluded, before, after string }{
		"all are well":           {"abcd", "", "", "", "abcd", "abcd"},
		"a death":                {"abcd", "", "b", "", "abcd", "acde"},
		"a death among five":     {"abcde", "", "b", "", "abcde", "acde"},
		"a death among seven":    {"abcdefg", "", "g", "", "abcdefg", "abcdefh"},
		"a second death":         {"acde", "", "e", "", "acde", "acdf"},
		"a leaver":               {"abcd", "", "", "a", "bcde", "bcde"},
		"an excluded candidate":  {"abcd", "", "", "ae", "bcdf", "bcdf"},
		"an absent applicant":    {"abcd", "e", "e", "a", "bcde", "bcdf"},
		"the absentee's return":  {"abcd", "e", "", "", "abcd", "abcd"},
		"no candidate remaining": {"abch", "", "a", "", "abch", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, err := newRule(cards, time.Hour, t.TempDir())
			must(t, err)
			peers := func(names string) (list []frostfed.Peer) {
				for _, letter := range names {
					p := r.candidates[letter-'a']
					p.Connected = !strings.ContainsRune(c.absent, letter)
					list = append(list, p)
				}
				return list
			}
			s := frostfed.Status{Members: peers(c.members), Applicants: peers(c.applicants)}
			for _, p := range peers(c.excluded) {
				s.Excluded = append(s.Excluded, p.ID)
			}
			for _, want := range []string{c.before, c.before, c.after} {
				list, err := r.next(t.Context(), s)
				var got string
				for _, card := range list {
					owner, _, _ := card.Owner()
					got += owner
				}
				if got != want || (err != nil) != (want == "") {
					t.Errorf("%s: the list is %q (error %v), want %q", name, got, err, want)
				}
				s.Excluded = nil // the log forgets
				<-time.After(40 * time.Minute)
			}
		})
	}
}
