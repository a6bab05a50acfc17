package replica

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// Released logs depend on everything in this file, so don't change what it does. If a new test needs more, add a verb
// or another setup.

// ReplayPuppets replays a log of the "puppets" setup.
func ReplayPuppets(log *recording.Log) error {
	return replayEntries(log.Entries, func() *state { return must.Get(newPuppetState(log.Setup)) })
}

// newPuppetState returns an empty log's state. The parameters are the founders, as for [puppetMembers], followed by the
// charter's encoded ModuleVersions. A module's name determines which optional interfaces it implements.
func newPuppetState(setup recording.Setup) (*state, error) {
	var charter []ModuleVersion
	var modules []module.Module
	trace := new(module.Hash)
	for _, param := range setup.Params[1:] {
		var v ModuleVersion
		if err := codec.Parse(param, v.layout); err != nil {
			return nil, err
		}
		charter = append(charter, v)

		p := &puppet{name: v.Name, version: v.Version, trace: trace}
		switch {
		case v.Name == "replica":
		case v.Name == "roster":
			modules = append(modules, rosterPuppet{fullPuppet{p}})
		case strings.HasPrefix(v.Name, "auto"):
			modules = append(modules, automaticPuppet{fullPuppet{p}})
		case strings.HasPrefix(v.Name, "full"):
			modules = append(modules, fullPuppet{p})
		default:
			modules = append(modules, p)
		}
	}
	slices.Reverse(modules) // Only the charter's order may matter.

	verify := func(id module.MemberID, preimage, sig []byte) bool { return puppetSign(id, preimage) == signature(sig) }
	s, err := newState(module.NewCommittee(module.Hash{1}, 0, puppetMembers(setup.Params[0])), charter, modules, verify)
	if err != nil {
		return nil, err
	}
	s.seal()
	return s, nil
}

// puppetMembers returns one member for each byte.
func puppetMembers(numbers []byte) []module.MemberID {
	var members []module.MemberID
	for _, number := range numbers {
		members = append(members, module.MemberID(fmt.Sprint("m", number)))
	}
	return members
}

// puppetSign returns a fake signature. It's mostly zeros, so that it compresses.
func puppetSign(id module.MemberID, preimage []byte) signature {
	hash := sha256.Sum256(append([]byte(id), preimage...))
	return signature{hash[0], hash[1], hash[2]}
}

// A puppet is a module that does what it's told. Each direct operation or motion is a verb, optionally followed by a
// space and an argument; see Check and obey. It accepts and ignores any other verb.
type puppet struct {
	name    string
	version uint32

	// trace hashes every successful call, with its arguments and what its Env shows. A log's puppets share it, so it
	// also covers the order in which they're called.
	trace *module.Hash

	delayed  []string // bodies whose verb is the name of a method, which will obey the argument
	blobs    []module.Hash
	next     []byte // see puppetMembers
	isClosed bool   // to guests

	// Only a fullPuppet sets these. Store saves cached in the blob that stored refers to, and Load reads it back.
	cached []byte
	stored []module.Hash
}

var errPuppet = errors.New("refused as told")

func (p *puppet) layout(c *codec.Codec) {
	c.Fixed(p.trace[:])
	codec.List(c, 2, &p.delayed, func(body *string) { codec.Bytes(c, 4, body) })
	codec.List(c, 2, &p.blobs, func(hash *module.Hash) { c.Fixed(hash[:]) })
	codec.Bytes(c, 1, &p.next)
	c.Bool(&p.isClosed)
	codec.List(c, 1, &p.stored, func(hash *module.Hash) { c.Fixed(hash[:]) })
}

func (p *puppet) Name() string            { return p.name }
func (p *puppet) Snapshot() []byte        { return codec.Write(p.layout) }
func (p *puppet) EndEntry(env module.Env) { p.notify(env, "EndEntry") }

func (p *puppet) Restore(snapshot []byte) error {
	p.cached = nil
	return codec.Parse(snapshot, p.layout)
}

func (p *puppet) Apply(env module.Env, from module.MemberID, directOp []byte) error {
	return p.Decide(env, module.Motion{Body: directOp, Author: from}) // The trace shows that there's no Kind.
}

func (p *puppet) Check(view module.View, motion module.Motion) error {
	verb, _, _ := bytes.Cut(motion.Body, []byte(" "))
	switch string(verb) {
	case "refuse":
		return errPuppet
	case "forged":
		return fmt.Errorf("as told: %w", module.ErrForged)
	case "decided":
		return module.Decided(errPuppet)
	case "panic":
		panic("as told")
	case "toss": // Check can't add to the trace, so this is how its arguments affect the state.
		if p.extendTrace(view, motion)[0]%2 == 0 {
			return errPuppet
		}
	}
	return nil
}

func (p *puppet) Decide(env module.Env, motion module.Motion) error {
	if err := p.Check(env, motion); err != nil {
		return err
	}
	p.obey(env, string(motion.Body))
	*p.trace = p.extendTrace(env, motion, env.Slot())
	return nil
}

// notify handles a method that has no arguments.
func (p *puppet) notify(env module.Env, method string) {
	delayed := p.delayed
	p.delayed = nil
	for _, body := range delayed {
		if rest, ok := strings.CutPrefix(body, method+" "); ok {
			p.obey(env, rest)
		} else {
			p.delayed = append(p.delayed, body)
		}
	}
	*p.trace = p.extendTrace(env, module.Motion{Body: []byte(method)}, env.Slot())
}

func (p *puppet) obey(env module.Env, body string) {
	verb, arg, _ := strings.Cut(body, " ")
	switch verb {
	case "EndEntry", "OnHandover", "Upgrade":
		p.delayed = append(p.delayed, body)
	case "open":
		id := env.OpenSystemProposal([]byte(arg))
		*p.trace = p.extendTrace(env, module.Motion{ID: id})
	case "withdraw":
		if id, err := strconv.Atoi(arg); err == nil {
			env.Withdraw(module.ProposalID(id))
		}
	case "keep":
		p.blobs = append(p.blobs, env.PutBlob(append([]byte(nil), arg...))) // nil if it's empty
	case "put":
		env.PutBlob([]byte(arg))
	case "list":
		p.blobs = append(p.blobs, hashBlob([]byte(arg)))
	case "drop":
		if i := slices.Index(p.blobs, hashBlob([]byte(arg))); i >= 0 {
			p.blobs = slices.Delete(p.blobs, i, i+1)
		}
	case "appoint":
		p.next = []byte(arg)
	case "guests":
		p.isClosed = arg == "off"
	}
}

// tracedBlobs are the blobs that a puppet tries to read in every call.
var tracedBlobs = []module.Hash{hashBlob(nil), hashBlob([]byte("a")), hashBlob([]byte("b"))}

// extendTrace returns the hash of the trace, a motion, what view shows, and any further numbers.
func (p *puppet) extendTrace(view module.View, motion module.Motion, numbers ...uint64) module.Hash {
	var open uint64
	for id := range module.ProposalID(64) {
		if view.IsOpen(id) {
			open |= 1 << id
		}
	}
	numbers = append(numbers, open, uint64(p.version))
	numbers = append(numbers, uint64(motion.Kind), uint64(motion.ID), uint64(motion.Deadline))

	committee := view.Committee().ID
	return sha256.Sum256(codec.Write(func(c *codec.Codec) {
		c.Fixed(p.trace[:], committee[:], []byte(p.name), p.cached)
		codec.List(c, 1, &numbers, func(number *uint64) { codec.Int(c, 8, number) })
		codec.Bytes(c, 1, &motion.Author)
		codec.List(c, 1, &motion.Voters, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
		codec.Bytes(c, 4, &motion.Body)
		for _, hash := range tracedBlobs {
			blob := view.Blob(hash)
			exists := blob != nil
			c.Bool(&exists)
			c.Fixed(blob)
		}
	}))
}

// A fullPuppet implements every optional interface except for Automatic and Reconfigurer.
type fullPuppet struct{ *puppet }

func (p fullPuppet) NewestVersion() uint32           { return 1000 }
func (p fullPuppet) SetVersion(version uint32)       { p.version = version }
func (p fullPuppet) Upgrade(env module.Env)          { p.notify(env, "Upgrade") }
func (p fullPuppet) IsGuest(id module.MemberID) bool { return !p.isClosed && id != "stranger" }
func (p fullPuppet) Blobs() []module.Hash            { return slices.Concat(p.blobs, p.stored) }

func (p fullPuppet) OnHandover(env module.Env) {
	p.next = nil
	p.notify(env, "OnHandover")
}

func (p fullPuppet) Store(env module.Env) {
	hash := p.extendTrace(env, module.Motion{}, env.Slot())
	p.cached = hash[:]
	p.stored = []module.Hash{env.PutBlob(p.cached)}
}

func (p fullPuppet) Load(view module.View) error {
	for _, hash := range p.stored {
		p.cached = view.Blob(hash)
	}
	return nil
}

type automaticPuppet struct{ fullPuppet }

func (automaticPuppet) Automatic() {}

type rosterPuppet struct{ fullPuppet }

func (p rosterPuppet) NextMembers() []module.MemberID         { return puppetMembers(p.next) }
func (rosterPuppet) RemovedAt(module.MemberID) (uint64, bool) { return 0, false }
