package signer

import (
	"bytes"
	"fmt"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// A frozenLocal is a module.Local that caches the dates, the committee, the pause and the keys. After each input the
// reactor visits all open requests, most of which are only waiting. The cache lets it do so without reading a clock or
// allocating for each of them. Like a Local, it is valid for one call.
type frozenLocal struct {
	module.Local
	date, confirmedDate int64

	committee module.Committee
	isMember  bool // whether this node is in committee

	isCatchingUp bool // whether this member's state may be too old to sign with
	isPaused     bool
	pauseWait    module.Wait // set if isPaused

	// hasStaleApprovals is true from when the operator pauses or resumes until voidApprovals has run.
	hasStaleApprovals bool

	keys   Keys
	byName map[string]*keys.Key // the results of keys.Key so far; an unknown key is the zero value
}

// freeze reads the clocks, the committee and the pause once.
func (r *Reactor) freeze(local module.Local) *frozenLocal {
	f := &frozenLocal{
		Local:         local,
		date:          local.Date(),
		confirmedDate: local.ConfirmedDate(),
		committee:     local.Committee(),
		keys:          r.cfg.Keys,
		byName:        make(map[string]*keys.Key),
	}
	f.isMember = f.committee.Has(local.Self())
	f.hasStaleApprovals = r.pauseSerial != r.cfg.pauseSerial()

	f.isCatchingUp = r.cfg.IsCatchingUp != nil && r.cfg.IsCatchingUp() && f.isMember
	if r.cfg.PauseOf != nil {
		if reason, isPaused := r.cfg.PauseOf(local.Self()); isPaused {
			f.isPaused = true
			f.pauseWait = module.Wait{Reason: WaitPaused, Until: "the operator ends the pause"}
			if reason != "" {
				f.pauseWait.Until += fmt.Sprintf(" %q", reason)
			}
		}
	}
	return f
}

func (f *frozenLocal) Date() int64          { return f.date }
func (f *frozenLocal) ConfirmedDate() int64 { return f.confirmedDate }

// key returns the key that a request names, and whether it is usable and has the request's public key. The caller must
// not modify it.
func (f *frozenLocal) key(e *entry) (*keys.Key, bool) {
	key := f.byName[e.Key]
	if key == nil {
		found, _ := f.keys.Key(e.Key)
		key = &found
		f.byName[e.Key] = key
	}
	return key, key.Usable && bytes.Equal(key.Public, e.PublicKey)
}

// areMembers reports whether both this node and the proposer of a request are in the committee.
func (f *frozenLocal) areMembers(e *entry) bool { return f.isMember && f.committee.Has(e.Proposer) }

// hasObstacle reports whether anything keeps this member from validating and signing a request.
func (f *frozenLocal) hasObstacle(e *entry) bool {
	_, isBlocked := f.obstacle(e)
	return isBlocked
}

// obstacle returns what keeps this member from validating and signing a request in the present state of the log. It
// returns false if nothing does.
func (f *frozenLocal) obstacle(e *entry) (module.Wait, bool) {
	if f.isPaused {
		return f.pauseWait, true
	}
	if f.isCatchingUp {
		return module.Wait{Reason: WaitOldState, Until: "this member has caught up with the log"}, true
	}
	if !f.areMembers(e) {
		return module.Wait{Reason: WaitMembership, Until: "the log shows the proposer and this node as members"}, true
	}
	if _, hasKey := f.key(e); !hasKey {
		return module.Wait{Reason: WaitKey, Until: "the log shows the key as usable"}, true
	}
	return module.Wait{}, false
}
