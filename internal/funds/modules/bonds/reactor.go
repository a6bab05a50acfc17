package bonds

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// ReactorConfig configures a [Reactor]. All fields are required.
type ReactorConfig struct {
	// Chain is the *chainstate.Reactor. It reports whether the state has caught up with this member's Bitcoin node.
	Chain interface{ Ready() error }

	// Host is this member's host key. Founders use it to endorse the first descriptor.
	Host *memberkey.HostKey
}

// Reactor is a member's local counterpart to the [Module]. It doesn't use records, messages or jobs.
type Reactor struct {
	module.Passive

	state *Module
	cfg   ReactorConfig

	// founder is this member's index among the founders, or -1.
	founder int

	// endorsementErr is the signing error from the last call to endorse, or nil.
	endorsementErr error
}

var _ module.Reactor = (*Reactor)(nil)

// NewReactor returns a member's Reactor for state.
func NewReactor(state *Module, cfg ReactorConfig) *Reactor {
	return &Reactor{state: state, cfg: cfg, founder: slices.Index(state.federation.Founders, cfg.Host.Public())}
}

// Desired returns the endorsements this member has yet to submit, and an observation if a bond transaction is due. It
// ignores spending policies and pauses: if a bond weren't renewed, its owner could withdraw it when the timelock
// expires and avoid a penalty (spec bonds-3).
func (r *Reactor) Desired(local module.Local) (directOps, observations [][]byte) {
	if !local.Committee().Has(local.Self()) {
		return nil, nil
	}

	if r.cfg.Chain.Ready() == nil {
		if _, _, err := r.state.nextPayment(local.Committee()); err == nil {
			observations = append(observations, r.state.observation())
		}
	}
	return r.endorse(local.Self()), observations
}

// endorse signs any first descriptors that this member hasn't endorsed yet.
func (r *Reactor) endorse(self module.MemberID) (directOps [][]byte) {
	r.endorsementErr = nil
	if r.founder < 0 || r.state.founders[r.founder] != self {
		return nil
	}
	for _, descriptor := range r.state.firstDescriptors {
		if r.state.hasEndorsed(descriptor, r.founder) {
			continue
		}
		// We omit the auxiliary randomness, as BIP 340 allows, so that every call returns the same direct operation.
		signature, err := r.cfg.Host.Sign(bond.EndorsementMessage(descriptor), [32]byte{})
		if err != nil {
			r.endorsementErr = err
			continue
		}
		e := endorsement{descriptor, signature}
		directOps = append(directOps, codec.Write(e.layout))
	}
	return directOps
}

// Describe returns a one-line summary of a proposal.
func (r *Reactor) Describe(proposal []byte) string {
	reserveTo, err := ParseProposal(r.state.federation.Network, proposal)
	if err != nil {
		return err.Error()
	}
	return "close the federation: refund all bonds and send the fee reserve to " + reserveTo
}
