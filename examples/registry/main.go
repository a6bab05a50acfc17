// Command registry adds a module of its own to a federation: a registry of names, first come, first served.
// The log gives every member the same copy, stores it, and hands it to members that join later.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"regexp"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxNames bounds the state, which the log hashes after each entry.
const maxNames = 1000

// claim is the form of a proposal: "name=value". Proposals come from other members, so they can be any bytes.
var claim = regexp.MustCompile(`^([a-z]{1,32})=([!-~]{1,128})$`)

// A registry is the replicated half of the module. Its methods depend only on the state and their arguments.
type registry struct{ names map[string]string }

func newRegistry() *registry { return &registry{names: make(map[string]string)} }

func (*registry) Name() string        { return "registry" }
func (*registry) EndEntry(module.Env) {}

func (*registry) Apply(module.Env, module.MemberID, []byte) error {
	return errors.New("no member can change the registry alone")
}

func (r *registry) Check(_ module.View, p module.Motion) error {
	switch parts := claim.FindSubmatch(p.Body); {
	case p.Kind != module.Proposal || parts == nil:
		return errors.New("not a proposal of the form name=value")
	case r.names[string(parts[1])] != "":
		return errors.New("the name is taken")
	case len(r.names) >= maxNames:
		return errors.New("the registry is full")
	}
	return nil
}

func (r *registry) Decide(env module.Env, p module.Motion) error {
	if err := r.Check(env, p); err != nil {
		return err
	}
	parts := claim.FindSubmatch(p.Body)
	r.names[string(parts[1])] = string(parts[2])
	return nil
}

// Snapshot is canonical because package json sorts the keys of a map. It loses nothing only because claim admits no
// invalid UTF-8.
func (r *registry) Snapshot() []byte {
	snapshot, _ := json.Marshal(r.names) // a map of strings always encodes
	return snapshot
}

func (r *registry) Restore(snapshot []byte) error {
	names := make(map[string]string)
	if err := json.Unmarshal(snapshot, &names); err != nil {
		return err
	}
	r.names = names
	return nil
}

// A policy is the private half: it decides how one member votes. Members may have different policies.
type policy struct{ reserved string }

func (policy) Desired(module.Local) (statements, findings [][]byte) { return nil, nil }

func (p policy) Review(_ module.Local, proposal module.Motion) error {
	if string(claim.FindSubmatch(proposal.Body)[1]) == p.reserved { // the proposal has passed Check
		return errors.New("the name is reserved")
	}
	return nil
}

// registries holds the copy of each member, by the member's name.
type registries map[string]*registry

// install gives a member an empty registry at each start. The member fills it from its disk, or from other members.
func (all registries) install(member string, cfg *frostfed.Config) {
	all[member] = newRegistry()
	blank := func() module.Module { return newRegistry() }
	cfg.Modules = []module.Instance{{Module: all[member], Reactor: policy{reserved: "admin"}, Blank: blank}}
}

// lookUp waits until a member's copy of the registry contains name. The state may be read only while the member's event
// loop is not changing it.
func lookUp(ctx context.Context, m *frostfed.Member, r *registry, name string) (value string, err error) {
	err = m.ViewUntil(ctx, func() bool { value = r.names[name]; return value != "" })
	return value, err
}

func run(ctx context.Context, out io.Writer) error {
	report := log.New(out, "", 0).Printf
	all := make(registries)
	return frostfedtest.Run(ctx, 4, func(c *frostfedtest.Cluster) error {
		if err := c.Member("member1").Propose(ctx, "registry", []byte("alice=alice.example")); err != nil {
			return err
		}
		report("member1 has registered alice=alice.example.")
		for _, proposal := range []string{"alice=mallory.example", "admin=mallory.example"} {
			report("member2 asks for %s: %v", proposal, c.Member("member2").Propose(ctx, "registry", []byte(proposal)))
		}

		for _, member := range c.Names() {
			c.Stop(member)
		}
		c.Start("member1")
		value, err := lookUp(ctx, c.Member("member1"), all["member1"], "alice")
		if err != nil {
			return err
		}
		report("All members have stopped. member1 starts alone, and reads alice=%s.", value)

		for _, member := range c.Names()[1:] {
			c.Start(member)
		}
		newcomer := c.Add()
		if value, err = lookUp(ctx, c.Member(newcomer), all[newcomer], "alice"); err != nil {
			return err
		}
		report("%s has joined, and reads alice=%s.", newcomer, value)
		return nil
	}, frostfedtest.WithConfig(all.install))
}

func main() {
	if err := run(context.Background(), os.Stdout); err != nil {
		log.Fatal(err)
	}
}
