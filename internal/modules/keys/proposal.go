package keys

import (
	"errors"
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// MaxKeys is the maximum number of live and queued application keys. NewKey is rejected once it's reached. Treasury
	// keys don't count, because every membership change adds one (spec keys-8).
	MaxKeys = 64

	// MaxName is the maximum length of a key name, in bytes.
	MaxName = 64
)

// Errors for rejected proposals.
var (
	ErrMalformed = errors.New("keys: malformed operation or motion")
	ErrName      = errors.New("keys: invalid name")
	ErrSuite     = errors.New("keys: unknown suite")
	ErrOptions   = errors.New("keys: double-sign protection requires a two-thirds threshold, not a majority")
	ErrExists    = errors.New("keys: a key with this name already exists or is being generated")
	ErrRetired   = errors.New("keys: this name belongs to a retired key and cannot be reused")
	ErrLimit     = errors.New("keys: too many keys")
	ErrUnknown   = errors.New("keys: unknown key")
	ErrNotReady  = errors.New("the key is approved but still being created")
	ErrInUse     = errors.New("keys: key is in use")
)

// An Action is what a proposal asks for.
type Action uint8

// A proposal either creates a key or retires one.
const (
	NewKey Action = iota + 1 // create an application key (spec keys-7)
	Retire                   // stop using an application key, or stop relying on an old treasury key (spec keys-8)
)

// A Proposal is the decoded body of a proposal for this module.
type Proposal struct {
	Action  Action
	Name    string
	Suite   Suite // only for NewKey
	Options       // only for NewKey
}

func (p *Proposal) layout(c *codec.Codec) {
	codec.Int(c, 1, &p.Action)
	c.Check(p.Action == NewKey || p.Action == Retire)
	if p.Action == NewKey {
		codec.Int(c, 1, &p.Suite)
		p.Options.layout(c)
	}
	name := []byte(p.Name)
	c.Rest(&name)
	p.Name = string(name)
}

// keygenRequest returns the request made by a NewKey proposal with the given ID.
func (p *Proposal) keygenRequest(id module.ProposalID) KeygenRequest {
	return KeygenRequest{Name: p.Name, Suite: p.Suite, Options: p.Options, Proposal: id}
}

// NewKeyProposal encodes a proposal to create an application key. See [CheckName] for valid names.
func NewKeyProposal(name string, suite Suite, options Options) []byte {
	return codec.Write((&Proposal{Action: NewKey, Name: name, Suite: suite, Options: options}).layout)
}

// RetireProposal encodes a proposal to retire a key.
func RetireProposal(name string) []byte {
	return codec.Write((&Proposal{Action: Retire, Name: name}).layout)
}

// ParseProposal decodes a proposal or returns ErrMalformed. It doesn't validate the name or suite.
func ParseProposal(body []byte) (Proposal, error) {
	var p Proposal
	if !codec.Read(body, p.layout) {
		return Proposal{}, ErrMalformed
	}
	return p, nil
}

// CheckName returns an error wrapping ErrName if name isn't valid for an application key. So that operators can't
// confuse two names, they're limited to 1 to MaxName lowercase ASCII letters, digits and the characters "._-/". A name
// must start with a letter or digit. It can't start with TreasuryPrefix, or with "keys/", which would look like the API
// resource name of a different key.
func CheckName(name string) error {
	const (
		alphanumeric = "abcdefghijklmnopqrstuvwxyz0123456789"
		punctuation  = "._-/"
		apiPrefix    = "keys/"
	)
	switch {
	case name == "" || len(name) > MaxName:
		return fmt.Errorf("%w: must be 1 to %d characters long", ErrName, MaxName)
	case strings.Trim(name, alphanumeric+punctuation) != "":
		return fmt.Errorf("%w: may only contain a-z, 0-9 and %q", ErrName, punctuation)
	case !strings.Contains(alphanumeric, name[:1]):
		return fmt.Errorf("%w: must start with a letter or digit", ErrName)
	case strings.HasPrefix(name, TreasuryPrefix):
		return fmt.Errorf("%w: %q is reserved for treasury keys", ErrName, TreasuryPrefix)
	case strings.HasPrefix(name, apiPrefix):
		return fmt.Errorf("%w: must not start with %q", ErrName, apiPrefix)
	}
	return nil
}

// checkProposal decodes a proposal and checks it against the state.
func (m *Module) checkProposal(motion module.Motion) (Proposal, error) {
	p, err := ParseProposal(motion.Body)
	if err != nil {
		return p, err
	}
	if p.Action == NewKey {
		return p, m.checkNewKey(p)
	}
	return p, m.checkRetire(p.Name)
}

// checkNewKey returns an error if the proposed key can't be queued. If the same key was already approved, the error
// wraps module.ErrDecided, so that callers can tell a repeated proposal from a name collision.
func (m *Module) checkNewKey(p Proposal) error {
	if err := CheckName(p.Name); err != nil {
		return err
	}
	if !isSupported(p.Suite) {
		return ErrSuite
	}
	if p.Majority && p.DoubleSignProtection {
		return ErrOptions
	}

	if decided, exists := m.Decided(p.Name); exists {
		if decided.Suite == p.Suite && decided.Options == p.Options {
			return module.Decided(ErrExists)
		}
		return fmt.Errorf("%w: %s", ErrExists, decided.Describe())
	}
	if m.wasRetired(p.Name) {
		return ErrRetired
	}
	if m.countApplicationKeys() >= MaxKeys {
		return fmt.Errorf("%w: the limit is %d; retire a key first", ErrLimit, MaxKeys)
	}
	return m.checkSeries(p)
}

// countApplicationKeys returns the number of live and queued application keys.
func (m *Module) countApplicationKeys() int {
	return len(m.queue) + xslices.Count(m.keys, func(key Key) bool { return key.Kind == Application })
}

// checkRetire returns an error if the named key can't be retired. A treasury key needs a usable successor first.
func (m *Module) checkRetire(name string) error {
	if m.wasRetired(name) {
		return module.ErrDecided
	}
	if _, isDecided := m.Decided(name); !isDecided {
		return ErrUnknown
	}
	i := m.indexOfName(name)
	if i < 0 {
		return ErrNotReady
	}
	key := m.keys[i]
	if key.Retired {
		return module.ErrDecided
	}

	current, hasCurrent := m.Treasury()
	if key.Kind == Treasury && (!hasCurrent || key.Committee >= current.Committee) {
		return fmt.Errorf("%w: it is the current or next treasury key", ErrInUse)
	}
	return nil
}

// decideProposal queues a new key or retires a key.
func (m *Module) decideProposal(env module.Env, motion module.Motion) error {
	p, err := m.checkProposal(motion)
	if err != nil {
		return err
	}

	switch p.Action {
	case NewKey:
		m.queue = append(m.queue, p.keygenRequest(motion.ID))
	case Retire:
		i := m.indexOfName(p.Name)
		MarkRetired(env, m.keys, i)
		if m.keys[i].Kind == Application {
			m.retire(i)
			if m.running != nil && m.running.isReconfiguration() {
				m.running = nil // EndEntry restarts it without this key.
			}
		}
	}
	return nil
}

// MarkRetired marks live[index] as retired and emits [KeyRetired] for each key it marks. live must be sorted oldest
// first. Retiring a treasury key also retires all older treasury keys, because its holders have shares of those too
// (spec keys-8).
func MarkRetired(env module.Env, live []Key, index int) {
	isTreasury := live[index].Kind == Treasury
	for i := range live[:index+1] {
		key := &live[i]
		isIncluded := i == index || (isTreasury && key.Kind == Treasury)
		if isIncluded && !key.Retired {
			key.Retired = true
			env.Emit(KeyRetired{Key: key.clone()})
		}
	}
}
