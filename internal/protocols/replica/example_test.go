package replica_test

import (
	"errors"
	"fmt"
	"log"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/module"
)

// registry is a small module that holds a set of names. The federation grants each name once.
type registry struct {
	granted []string // oldest first; no duplicates
}

func (r *registry) Name() string        { return "example.com/registry" }
func (r *registry) EndEntry(module.Env) {}

func (r *registry) Snapshot() []byte              { return codec.Write(r.layout) }
func (r *registry) Restore(snapshot []byte) error { return codec.Parse(snapshot, r.layout) }

func (r *registry) layout(c *codec.Codec) {
	codec.List(c, 4, &r.granted, func(name *string) { codec.Bytes(c, 3, name) })
}

func (r *registry) Apply(module.Env, module.MemberID, []byte) error { return errors.ErrUnsupported }

func (r *registry) Check(_ module.View, p module.Motion) error {
	if p.Kind != module.Proposal || slices.Contains(r.granted, string(p.Body)) {
		return errors.New("not a proposal for a free name")
	}
	return nil
}

func (r *registry) Decide(env module.Env, p module.Motion) error {
	if err := r.Check(env, p); err != nil {
		return err
	}
	r.granted = append(r.granted, string(p.Body))
	env.Emit(granted(p.Body))
	return nil
}

// granted is the registry's event.
type granted string

// registrar is one member's reactor. Its policy approves any long name.
type registrar struct{ module.Passive }

func (registrar) Review(_ module.Local, proposal module.Motion) error {
	if len(proposal.Body) < 4 {
		return errors.New("short names are reserved")
	}
	return nil
}

// Four members run a name registry. Two of them receive proposals; the others learn of the names from the log.
func Example() {
	var members []module.Instance
	for range 4 {
		members = append(members, module.Instance{Module: &registry{}, Reactor: registrar{}})
	}
	events := runUntilIdle(members, func(replicas []*replica.Replica) {
		for i, names := range [][]string{{"alice", "bob"}, {"alice", "carol"}} {
			for _, name := range names {
				_, err := replicas[i].Open(0, "example.com/registry", []byte(name), replica.OpenOptions{})
				if err != nil {
					log.Fatal(err)
				}
			}
		}
	})

	for _, event := range events[3] {
		if name, ok := event.(granted); ok {
			fmt.Println("granted", name)
		}
	}
	// Output:
	// granted alice
	// granted carol
}
