package signer

import (
	"bytes"
	"fmt"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A frozenLocal is a module.Local that caches the dates, committee, pause state and keys. The reactor visits every open
// request after each input, and most of them are just waiting. The cache avoids a clock read and an allocation for each
// one. Like a Local, it's only valid for one call.
type frozenLocal struct {
	module.Local
	date, confirmedDate protocols.UnixMilli

	committee module.Committee
	isMember  bool // whether this node is in committee

	isCatchingUp bool // whether this member's state may be too old to sign with
	isPaused     bool
	pauseWait    module.Wait // set if isPaused

	// hasStaleApprovals is true from the time the operator pauses or resumes until voidApprovals runs.
	hasStaleApprovals bool

	keys   Keys
	byName map[string]*keys.Key // cached results of keys.Key; unknown keys are stored as the zero value
}

// freeze captures the current clocks, committee and pause state.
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

func (f *frozenLocal) Date() protocols.UnixMilli          { return f.date }
func (f *frozenLocal) ConfirmedDate() protocols.UnixMilli { return f.confirmedDate }

// key returns the key named by a request, and reports whether it's usable and matches the request's public key. The
// caller must not modify it.
func (f *frozenLocal) key(req *trackedRequest) (*keys.Key, bool) {
	key := f.byName[req.Key]
	if key == nil {
		found, _ := f.keys.Key(req.Key)
		key = &found
		f.byName[req.Key] = key
	}
	return key, key.Usable && bytes.Equal(key.Public, req.PublicKey)
}

// areMembers reports whether this node and the request's proposer are both in the committee.
func (f *frozenLocal) areMembers(req *trackedRequest) bool {
	return f.isMember && f.committee.Has(req.Proposer)
}

// hasObstacle reports whether anything prevents this member from validating and signing a request.
func (f *frozenLocal) hasObstacle(req *trackedRequest) bool {
	_, isBlocked := f.obstacle(req)
	return isBlocked
}

// obstacle returns what prevents this member from validating and signing a request, given the current state of the log.
// It returns false if nothing does.
func (f *frozenLocal) obstacle(req *trackedRequest) (module.Wait, bool) {
	if f.isPaused {
		return f.pauseWait, true
	}
	if f.isCatchingUp {
		return module.Wait{Reason: WaitOldState, Until: "this member catches up with the log"}, true
	}
	if !f.areMembers(req) {
		return module.Wait{Reason: WaitMembership, Until: "the proposer and this node are both in the committee"}, true
	}
	if _, hasKey := f.key(req); !hasKey {
		return module.Wait{Reason: WaitKeyUnusable, Until: "the key becomes usable"}, true
	}
	return module.Wait{}, false
}
