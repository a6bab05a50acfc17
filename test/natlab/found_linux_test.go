package natlab

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/test/kit"
)

// TestFoundBehindNAT: founders that nobody can dial meet through a seed, with nothing but a code.
func TestFoundBehindNAT(t *testing.T) {
	if !*full {
		t.Skip("-full runs it")
	}
	lab := newLab(t, "found", oneWay, Site{Name: seedSite, V4: Public}, Site{Name: "alice", V4: Remapping}, Site{Name: "bob", V4: Symmetric}, Site{Name: "carol", V4: Preserving})
	scratch := t.TempDir()
	seed := newProgram(t, scratch, seedSite, lab.Host(seedSite))
	at := seed.serve()
	var code string
	var founders []*program
	for _, name := range []string{"alice", "bob", "carol"} {
		p := newProgram(t, scratch, name, lab.Host(name))
		var made struct{ Name string }
		p.run(&made, "init", "--name", name, "--network", "regtest", "--work-factor", "10", "--seed", at)
		args := []string{"found", "--dir", p.dir, "--passphrase-file", p.phrase, "--json", "--yes"}
		if code == "" {
			args = append(args, "--name", "pool", "--members", "3")
		}
		cmd := exec.Command(frostfed(t), args...)
		cmd.Stdin = strings.NewReader(code + "\n")
		p.process = kit.Start(t, p.dir+".log", cmd, p.host.Start)
		founders = append(founders, p)
		if code == "" {
			code = p.says("code").Code
		}
	}
	if strings.Contains(code, "@") {
		t.Errorf("the code %s has an address that nobody can dial", code)
	}
	checks := make([]string, 0, len(founders))
	for _, p := range founders {
		checks = append(checks, p.says("compare").Check)
		p.says("founded")
	}
	if len(slices.Compact(checks)) != 1 {
		t.Errorf("checks are %v", checks)
	}
}

type event struct{ Event, Code, Check string }

// says waits for an event that found prints.
func (p *program) says(kind string) (e event) {
	p.t.Helper()
	kit.Eventually(p.t, p.name+" says "+kind, func(context.Context) error {
		text, err := os.ReadFile(p.dir + ".log")
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			if _, object, ok := strings.Cut(line, "{"); ok && json.Unmarshal([]byte("{"+object), &e) == nil && e.Event == kind {
				return nil
			}
		}
		return fmt.Errorf("it says %s", text)
	})
	return e
}
