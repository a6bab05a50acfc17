package replica

import (
	"errors"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file holds a toy module that uses all of module.Env: blobs, system proposals and versions.

const vaultName = "vault"

// The first byte of a direct operation to the vault. The rest is its argument.
const (
	vaultPut      = "p" // stores the argument as a blob
	vaultClear    = "c" // stops listing all blobs
	vaultPropose  = "d" // opens a system proposal with the argument
	vaultWithdraw = "w" // withdraws the proposal whose number is the argument's first byte, in EndEntry
	vaultForged   = "f" // is refused as a forgery
)

// Check refuses the first of these proposals and panics at the second. It accepts all others.
const (
	badProposal   = "bad"
	panicProposal = "panic"
)

var errVault = errors.New("vault: refused")

// decided is the vault's event for a decision.
type decided struct {
	body    string
	version uint32
}

type toyVault struct {
	newest  uint32 // the newest version of this release
	version uint32 // the active version

	blobs    []module.Hash
	upgrades uint32 // number of calls of Upgrade

	withdraw module.ProposalID // 0 between entries
}

func (v *toyVault) Name() string                  { return vaultName }
func (v *toyVault) Blobs() []module.Hash          { return v.blobs }
func (v *toyVault) NewestVersion() uint32         { return v.newest }
func (v *toyVault) SetVersion(version uint32)     { v.version = version }
func (v *toyVault) Upgrade(module.Env)            { v.upgrades++ }
func (v *toyVault) Snapshot() []byte              { return codec.Write(v.layout) }
func (v *toyVault) Restore(snapshot []byte) error { return codec.Parse(snapshot, v.layout) }

func (v *toyVault) layout(c *codec.Codec) {
	hashesLayout(c, 4, &v.blobs)
	if v.version >= 2 { // A vault that's told the wrong version therefore fails to restore, or diverges.
		codec.Int(c, 4, &v.upgrades)
	}
}

func (v *toyVault) Apply(env module.Env, _ module.MemberID, directOp []byte) error {
	if len(directOp) == 0 {
		return errVault
	}

	verb := string(directOp[:1])
	argument := directOp[1:]
	switch {
	case verb == vaultPut:
		if hash := env.PutBlob(argument); !slices.Contains(v.blobs, hash) {
			v.blobs = append(v.blobs, hash)
		}
	case verb == vaultClear:
		v.blobs = nil
	case verb == vaultPropose:
		env.OpenSystemProposal(argument)
	case verb == vaultWithdraw && len(argument) > 0:
		v.withdraw = module.ProposalID(argument[0])
	case verb == vaultForged:
		return module.ErrForged
	default:
		return errVault
	}
	return nil
}

func (v *toyVault) Check(_ module.View, p module.Motion) error {
	if string(p.Body) == panicProposal {
		panic("bug in Check")
	}
	if p.Kind != module.Proposal || string(p.Body) == badProposal {
		return errVault
	}
	return nil
}

func (v *toyVault) Decide(env module.Env, p module.Motion) error {
	if p.Kind != module.Proposal || string(p.Body) == badProposal || string(p.Body) == panicProposal {
		return errVault
	}
	env.Emit(decided{body: string(p.Body), version: v.version})
	return nil
}

func (v *toyVault) EndEntry(env module.Env) {
	env.Withdraw(v.withdraw)
	v.withdraw = 0
}

// A vaultReactor does what the test says. By default it doesn't submit any operations, and leaves proposals to the
// operator.
type vaultReactor struct {
	module.Passive

	desired func() (directOps, observations [][]byte)
	review  func(proposal module.Motion) error
	retract []module.ProposalID
}

func (r *vaultReactor) Retractions() []module.ProposalID { return r.retract }

func (r *vaultReactor) Desired(module.Local) (directOps, observations [][]byte) {
	if r.desired == nil {
		return nil, nil
	}
	return r.desired()
}

func (r *vaultReactor) Review(_ module.Local, proposal module.Motion) error {
	if r.review == nil {
		return module.ErrUndecided
	}
	return r.review(proposal)
}

func vaultOp(verb, argument string) Op { return newDirectOp(vaultName, []byte(verb+argument)) }

// state has a member's operator submit a direct operation to the vault, and waits until that member's state shows it.
func (c *cluster) state(i int, verb, argument string) {
	c.Helper()
	if err := c.confirmed(i, c.must(c.Nodes[i].M.Submit(c.Now, vaultName, []byte(verb+argument)))).Err; err != nil {
		c.Fatalf("member %d: the log skipped direct operation %q: %v", i, verb, err)
	}
}

// addEntries makes the log longer by count entries that leave the vault as it is.
func (c *cluster) addEntries(author, count int) {
	c.Helper()
	for range count {
		c.state(author, vaultWithdraw, "\x00")
	}
}

// reasons returns the reasons of a node's waits.
func (c *cluster) reasons(i int) []string {
	return xslices.Map(c.status(i).Waits, func(w module.Wait) string { return w.Reason })
}

// wantWait fails the test unless a node reports a reason, and returns that wait.
func (c *cluster) wantWait(i int, reason string) module.Wait {
	c.Helper()
	at := slices.Index(c.reasons(i), reason)
	if at < 0 {
		c.Fatalf("member %d: reasons of its waits = %q, want %q among them", i, c.reasons(i), reason)
	}
	return c.status(i).Waits[at]
}
