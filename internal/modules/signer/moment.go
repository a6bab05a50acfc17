package signer

import (
	"bytes"
	"fmt"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// A moment is a module.Local whose dates stand still, with the facts that many requests share. Each input is followed
// by a pass over all open requests, which must therefore neither read a clock nor allocate for a request that only
// waits. Like a Local, a moment is valid for one call.
type moment struct {
	module.Local
	date, confirmedDate int64

	committee module.Committee
	isMember  bool        // whether this node is in committee
	common    module.Wait // the obstacle to all requests, or the zero value

	// isVoided is true from an order to pause or to resume until voidApprovals has run.
	isVoided bool

	keys   Keys
	byName map[string]*keys.Key // the results of keys.Key so far; an unknown key is the zero value
}

// freeze returns the present moment.
func (r *Reactor) freeze(local module.Local) *moment {
	m := &moment{
		Local:         local,
		date:          local.Date(),
		confirmedDate: local.ConfirmedDate(),
		committee:     local.Committee(),
		keys:          r.cfg.Keys,
		byName:        make(map[string]*keys.Key),
	}
	m.isMember = m.committee.Has(local.Self())
	m.isVoided = r.pauseSerial != r.cfg.pauseSerial()

	if r.cfg.IsCatchingUp != nil && r.cfg.IsCatchingUp() && m.isMember {
		m.common = module.Wait{Reason: WaitOldState, Until: "this member has caught up with the log"}
	}
	if r.cfg.PauseOf != nil {
		if reason, isPaused := r.cfg.PauseOf(local.Self()); isPaused {
			m.common = module.Wait{Reason: WaitPaused, Until: "the operator ends the pause"}
			if reason != "" {
				m.common.Until += fmt.Sprintf(" %q", reason)
			}
		}
	}
	return m
}

func (m *moment) Date() int64          { return m.date }
func (m *moment) ConfirmedDate() int64 { return m.confirmedDate }

// key returns the key that a request names, and whether it is usable and has the request's public key. The caller must
// not modify it.
func (m *moment) key(e *entry) (*keys.Key, bool) {
	key := m.byName[e.Key]
	if key == nil {
		found, _ := m.keys.Key(e.Key)
		key = &found
		m.byName[e.Key] = key
	}
	return key, key.Usable && bytes.Equal(key.Public, e.PublicKey)
}

// areMembers reports whether both this node and the proposer of a request are in the committee.
func (m *moment) areMembers(e *entry) bool { return m.isMember && m.committee.Has(e.Proposer) }

// hasObstacle reports whether anything keeps this member from validating and signing a request.
func (m *moment) hasObstacle(e *entry) bool { return m.obstacle(e).Reason != "" }

// obstacle returns what keeps this member from validating and signing a request in the present state of the log. The
// reason is empty if nothing does.
func (m *moment) obstacle(e *entry) module.Wait {
	if m.common.Reason != "" {
		return m.common
	}
	if !m.areMembers(e) {
		return module.Wait{Reason: WaitMembership, Until: "the log shows the proposer and this node as members"}
	}
	if _, hasKey := m.key(e); !hasKey {
		return module.Wait{Reason: WaitKey, Until: "the log shows the key as usable"}
	}
	return module.Wait{}
}
