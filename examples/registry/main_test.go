package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/protocols/module"
)

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func TestStateSurvivesARestartAndReachesANewMember(t *testing.T) {
	var out strings.Builder
	if err := run(patient(t), &out); err != nil {
		t.Fatalf("run: %v; output:\n%s", err, &out)
	}
	for _, want := range []string{
		`alice=mallory.example: .*the name is taken`,
		`admin=mallory.example: .*refused`,
		`member1 starts alone, and reads alice=alice.example`,
		`member5 has joined, and reads alice=alice.example`,
	} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("output:\n%s\nwant a match of %q", &out, want)
		}
	}
}

func TestOneOfSeveralSimultaneousClaimsWinsAtEveryMember(t *testing.T) {
	ctx, all := patient(t), make(registries)
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithConfig(all.install))
	winners := make(chan string, 4)
	var wg sync.WaitGroup
	for _, name := range c.Names() {
		m := c.Member(name)
		wg.Go(func() {
			if m.Propose(ctx, "registry", []byte("prize="+name)) == nil {
				winners <- name
			}
		})
	}
	wg.Wait()
	if len(winners) != 1 || ctx.Err() != nil {
		t.Fatalf("%d claims have succeeded (context: %v), want 1 and three refusals", len(winners), ctx.Err())
	}
	want := <-winners
	for _, name := range c.Names() {
		if got, err := lookUp(ctx, c.Member(name), all[name], "prize"); got != want || err != nil {
			t.Errorf("%s reads prize=%s (error %v), want %s", name, got, err, want)
		}
	}
}

func TestBadProposalsChangeNothing(t *testing.T) {
	r := &registry{names: make(map[string]string)}
	refuse := func(kind module.Kind, body string) {
		t.Helper()
		before := string(r.Snapshot())
		if err := r.Decide(nil, module.Motion{Kind: kind, Body: []byte(body)}); err == nil {
			t.Errorf("Decide(%q) succeeded, want an error", body)
		}
		if after := string(r.Snapshot()); after != before {
			t.Errorf("state after %q = %s, want %s", body, after, before)
		}
	}
	for _, body := range []string{"", "a", "a=", "=b", "a=\xff", "a=b\n", "a=" + strings.Repeat("b", 129)} {
		refuse(module.Proposal, body)
	}
	refuse(module.Finding, "a=b")
	for i := range maxNames {
		r.names[fmt.Sprint(i)] = "taken"
	}
	refuse(module.Proposal, "a=b")
}
