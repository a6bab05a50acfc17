package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/test/kit"
)

// TestFoundThroughSeed: the code alone is enough where all know a seed.
func TestFoundThroughSeed(t *testing.T) {
	f := newFederation(t)
	seed := f.bootstrap("one")
	if code := f.foundWithCode("--seed", seed.addr); strings.Contains(code, "@") {
		t.Errorf("the code %s has an address that nobody needs", code)
	}
	f.start()
}

// foundEvent is a line that found prints.
type foundEvent struct {
	Event, Code, Check string
	Charter            struct {
		FederationID string
		T, N         int
	}
}

// foundWithCode makes data folders. Then alice starts, and the others enter the code, which it returns; bob mistypes it
// first.
func (f *federation) foundWithCode(init ...string) (code string) {
	f.Helper()
	for _, m := range f.members {
		m.init(f.node, init...)
	}
	starter := f.alice.founds("yes\n", "--name", "pool", "--members", fmt.Sprint(n))
	code = f.awaitEvent(starter, "code").Code
	wrong := strings.Replace(code, code[:1], map[bool]string{true: "1", false: "0"}[code[0] == '0'], 1)
	bob := f.bob.founds(wrong + "\nyes\n")
	if !f.ends(bob, exitError) || !strings.Contains(string(kit.Tail(bob.Log, 5)), "mistyped") {
		f.Errorf("bob enters a mistyped code and gets %s, want an error that says so", kit.Tail(bob.Log, 5))
	}
	processes := []*kit.Process{starter}
	for _, m := range f.members[1:] {
		processes = append(processes, m.founds(code+"\nyes\n"))
	}
	var founded foundEvent
	for i, p := range processes {
		if !f.ends(p, exitOK) {
			f.Fatalf("%s does not found: %s", f.members[i].name, kit.Tail(p.Log, 15))
		}
		compared, end := f.awaitEvent(p, "compare"), f.awaitEvent(p, "founded")
		if i == 0 {
			founded = end
			founded.Check = compared.Check
		}
		if compared.Check != founded.Check || end.Charter != founded.Charter || end.Charter.N != n || end.Charter.T != threshold {
			f.Errorf("%s sees %s of %+v, alice %+v", f.members[i].name, compared.Check, end, founded)
		}
	}
	f.alice.fails(exitError, "found", "--name", "pool", "--members", "5") // it is a member now
	return code
}

// founds runs the command found.
func (m *member) founds(input string, args ...string) *kit.Process {
	m.t.Helper()
	program, err := frostfed()
	if err != nil {
		m.t.Fatal(err)
	}
	cmd := exec.Command(program, append([]string{"found", "--dir", m.dir, "--passphrase-file", m.phrase, "--json"}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	log, err := os.CreateTemp(filepath.Dir(m.dir), m.name+"-found-")
	if err != nil {
		m.t.Fatal(err)
	}
	log.Close()
	return kit.Start(m.t, log.Name(), cmd, nil)
}

func (f *federation) ends(p *kit.Process, code int) bool {
	f.Helper()
	kit.Eventually(f.T, "founding ends", func(context.Context) error {
		if p.Running() {
			return fmt.Errorf("it says %s", kit.Tail(p.Log, 3))
		}
		return nil
	})
	return p.Cmd.ProcessState.ExitCode() == code
}

// awaitEvent returns the last event of a kind that a founder printed.
func (f *federation) awaitEvent(p *kit.Process, kind string) (out foundEvent) {
	f.Helper()
	kit.Eventually(f.T, "a founder says "+kind, func(context.Context) error {
		text, err := os.ReadFile(p.Log)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			var e foundEvent
			if _, object, ok := strings.Cut(line, "{"); ok && json.Unmarshal([]byte("{"+object), &e) == nil && e.Event == kind {
				out = e
			}
		}
		if out.Event == "" {
			return fmt.Errorf("it says %s", text)
		}
		return nil
	})
	return out
}
