package core

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A reactor connects the local, non-replicated part of a module to the network, the database, the workers and the
// signing sessions. Since all modules share these, each module's messages, record keys and job IDs are prefixed with
// its name, and inputs are routed back by that name. The module's other reactor methods are called by the replica.
type reactor struct {
	name    string
	module  string // module whose state the reactor sees
	log     *replica.Replica
	service module.Service // nil if the reactor isn't a service
	signer  module.Signer  // nil if the reactor doesn't sign

	// prefix is prepended to record keys and job IDs, and header to messages. Both include the length of the name, so
	// that one module's prefix or header can't be a prefix of another's.
	prefix string
	header []byte

	// lazyPrefix is the key prefix of the module's lazily loaded records, which are stored under their keys unchanged.
	lazyPrefix string

	// running is set on the first Tick at which the state is trusted (spec replica-11). The reactor doesn't get any
	// input before then.
	running bool

	// missed is the set of peers whose messages deliver dropped because the reactor wasn't running yet.
	missed map[module.MemberID]bool
}

func newReactor(name string, implementation any, log *replica.Replica) *reactor {
	r := &reactor{
		name:   name,
		module: name,
		log:    log,
		missed: make(map[module.MemberID]bool),
		prefix: fmt.Sprintf("%s%d/%s/", reactorPrefix, len(name), name),
		header: append([]byte{byte(len(name))}, name...),

		lazyPrefix: fmt.Sprintf("%s%d/%s/", protocols.LazyPrefix, len(name), name),
	}
	r.service, _ = implementation.(module.Service)
	r.signer, _ = implementation.(module.Signer)
	return r
}

// start passes a service its own records.
func (r *reactor) start(records []protocols.Record) error {
	if r.service == nil {
		return nil
	}
	if err := r.service.Start(recordsUnder(r.prefix, records)); err != nil {
		return fmt.Errorf("start module %q: %w", r.name, err)
	}
	return nil
}

func (r *reactor) local(now protocols.Time) module.Local { return r.log.Local(now, r.module) }

// Call passes an input from the driver, such as a request or verdict for the signer, to a module's reactor and routes
// the effects. It returns the error from call, replica.ErrUnknownModule or [ErrStopped].
func (c *Core) Call(
	now protocols.Time, name string, call func(module.Local) (module.Effects, error),
) (Effects, error) {
	if c.stopped {
		return Effects{}, ErrStopped
	}
	i := slices.IndexFunc(c.reactors, func(r *reactor) bool { return r.name == name })
	if i < 0 {
		return Effects{}, fmt.Errorf("%w: %q", replica.ErrUnknownModule, name)
	}

	var out Effects
	fx, err := call(c.reactors[i].local(now))
	c.fromReactor(now, c.reactors[i], fx, &out)
	c.deadline = now
	return out, err
}

// deliver passes a message to the service named in its header. Messages for unknown services are ignored.
func (c *Core) deliver(now protocols.Time, from module.MemberID, message []byte, out *Effects) {
	for _, r := range c.reactors {
		if body, ok := bytes.CutPrefix(message, r.header); ok {
			if !r.running {
				r.missed[from] = true
			}
			c.handle(now, r, module.Message{From: from, Body: body}, out)
		}
	}
}

func (c *Core) handle(now protocols.Time, r *reactor, input module.Input, out *Effects) {
	if r.service != nil && r.running && !c.stopped {
		c.fromReactor(now, r, r.service.Handle(r.local(now), input), out)
	}
}

// advanceReactors starts the reactors once the state is trusted, and lets every service do the work that's due.
// Services aren't advanced while the replica has entries to apply, because they'd be acting on an outdated state.
func (c *Core) advanceReactors(now protocols.Time, out *Effects) {
	if c.stopped || !c.IsTrusted() {
		return
	}

	for _, r := range c.reactors {
		if !r.running {
			r.running = true
			// A service only resends its messages after PeerUp. Reset the channel to trigger that on each peer whose
			// messages we dropped.
			for _, id := range slices.Sorted(maps.Keys(r.missed)) {
				c.fromPeers(now, c.Peers.Reset(now, id), out)
			}
			for _, id := range slices.Sorted(maps.Keys(c.up)) {
				c.handle(now, r, module.PeerUp{Peer: id}, out)
			}
		}

		if r.running && r.service != nil && c.Replica.UpToDate() {
			fx, changed, deadline := r.service.Advance(r.local(now))
			c.fromReactor(now, r, fx, out)
			c.deadline = min(c.deadline, deadline)
			if changed {
				c.Replica.Refresh(now)
			}
		}
	}
}

// fromReactor routes the effects of a module's reactor.
func (c *Core) fromReactor(now protocols.Time, r *reactor, fx module.Effects, out *Effects) {
	for _, record := range fx.Persist {
		if !strings.HasPrefix(record.Key, r.lazyPrefix) {
			record.Key = r.prefix + record.Key
		}
		out.Persist = append(out.Persist, record)
	}

	for _, message := range fx.Send {
		if message.Protocol != protocols.Echo {
			message.Protocol = protocols.Module
		}
		message.Body = slices.Concat(r.header, message.Body)
		if len(message.Body) > channels.MaxMessage {
			err := fmt.Errorf("module %q: a message of %d bytes is %w", r.name, len(message.Body), replica.ErrTooLarge)
			c.emit(replica.Failed{Err: err}, out)
			continue
		}
		c.send(now, message, out)
	}

	for _, job := range fx.Work {
		out.Work = append(out.Work, protocols.Job{ID: r.prefix + job.ID, Run: job.Run})
	}
	out.Faults = append(out.Faults, fx.Faults...)
	for _, event := range fx.Out {
		c.emit(event, out)
	}
}

// signers returns the running reactors that sign. It returns nil while this member is catching up (spec keys-11).
func (c *Core) signers() []*reactor {
	if c.IsCatchingUp() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.reactors), func(r *reactor) bool { return r.signer == nil || !r.running })
}
