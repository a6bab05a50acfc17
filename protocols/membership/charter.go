package membership

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// charterVersion comes first in both the binary encoding and the charter file.
	charterVersion = 7
	tagCharter     = "frostfed/v1/charter/7"

	maxCharterNameSize = 64
	maxModuleNameSize  = 64
	maxModules         = 16
	maxParamsSize      = 512

	maxPlanSize = 1 + maxCharterNameSize + // Name
		1 + 255 + // Network
		1 + maxModules*(1+maxModuleNameSize+4+2+maxParamsSize) // Modules, each with Name, Version and Params

	// MaxCharterSize is an upper bound on the size of a charter's binary encoding, in bytes.
	MaxCharterSize = 1 + maxPlanSize + 1 + protocols.MaxMembers*maxCardSize
)

// MinMembers is the minimum size of a federation. The maximum is [protocols.MaxMembers].
const MinMembers = 2

// ErrCharter is wrapped by all errors that report an invalid charter.
var ErrCharter = errors.New("invalid charter")

// Networks lists the Bitcoin networks a charter may specify.
var Networks = []string{"regtest", "signet", "testnet4", "mainnet"}

// A Charter is a federation's initial configuration. It never changes, and its hash is the federation ID.
//
// Create charters with [NewCharter], [ParseCharter] or [DecodeCharter], and don't modify them afterward.
type Charter struct {
	// Name is a label of 1 to 64 printable ASCII characters. Different federations may have the same name.
	Name string

	// Network is one of [Networks], or empty if the federation doesn't use Bitcoin addresses.
	Network string

	// Founders lists the cards of committee 0, sorted by host key.
	Founders []*Card

	// Modules lists 1 to 16 uniquely named modules, in the order the log calls them.
	Modules []ModuleSpec
}

// A ModuleSpec describes a module that a federation runs from the start.
type ModuleSpec struct {
	// Name is the module's [module.Module.Name]: 1 to 64 printable ASCII characters without spaces.
	Name string

	// Version is the module's initial version (spec upgrades-1). It must be at least 1.
	Version uint32

	// Params contains up to 512 bytes of settings, which are opaque to everything but the module.
	Params []byte
}

// NewModuleSpec returns a spec that starts m at its newest version. m may be the module's zero value.
func NewModuleSpec(m module.Module, params []byte) ModuleSpec {
	return ModuleSpec{Name: m.Name(), Version: module.NewestVersion(m), Params: params}
}

// NewCharter validates its arguments and returns a charter. The founders may be in any order. Errors wrap [ErrCharter].
func NewCharter(name, network string, founders []*Card, modules []ModuleSpec) (*Charter, error) {
	c := &Charter{Name: name, Network: network, Founders: slices.Clone(founders), Modules: slices.Clone(modules)}
	slices.SortFunc(c.Founders, compareHostKeys)
	if err := c.verify(); err != nil {
		return nil, err
	}
	return c, nil
}

// ID returns the federation ID, a tagged hash of the charter's binary encoding.
func (c *Charter) ID() module.Hash { return module.Sum(tagCharter, c.Bytes()) }

// Committee returns committee 0, which consists of the founders (spec membership-1).
func (c *Charter) Committee() module.Committee {
	return module.NewCommittee(c.ID(), 0, idsOf(c.Founders))
}

// Plan returns everything in the charter except the founders' cards.
func (c *Charter) Plan() Plan {
	return Plan{Name: c.Name, Network: c.Network, Founders: len(c.Founders), Modules: c.Modules}
}

// Bytes returns the charter's binary encoding. [DecodeCharter] is its inverse.
func (c *Charter) Bytes() []byte { return codec.Write(c.layout) }

// DecodeCharter decodes a charter's binary encoding and verifies every card. Only the canonical encoding is accepted.
// Errors wrap [ErrCharter].
func DecodeCharter(raw []byte) (*Charter, error) {
	if len(raw) > MaxCharterSize {
		return nil, charterErrorf("larger than %d bytes", MaxCharterSize)
	}

	c := new(Charter)
	if err := codec.Parse(raw, c.layout); err != nil {
		return nil, charterErrorf("%w", err)
	}
	if err := c.verify(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Charter) verify() error {
	if err := c.Plan().Check(); err != nil {
		return err
	}
	if !slices.IsSortedFunc(c.Founders, compareHostKeys) {
		return charterErrorf("cards are not sorted by host key")
	}
	if err := verifyCards(c.Founders); err != nil {
		return charterErrorf("%w", err)
	}
	return nil
}

func (c *Charter) layout(k *codec.Codec) {
	k.Const(charterVersion)
	codec.Bytes(k, 1, &c.Name)
	codec.Bytes(k, 1, &c.Network)
	codec.List(k, 1, &c.Founders, func(card **Card) { codec.New(k, card).layout(k) })
	codec.List(k, 1, &c.Modules, func(spec *ModuleSpec) {
		codec.Bytes(k, 1, &spec.Name)
		codec.Int(k, 4, &spec.Version)
		codec.Bytes(k, 2, &spec.Params)
	})
}

// A Plan is a charter whose founders aren't known yet. Its fields have the same limits as in [Charter].
type Plan struct {
	Name     string
	Network  string
	Founders int // expected number of founders
	Modules  []ModuleSpec
}

// Check returns an error wrapping [ErrCharter] if the plan can't lead to a valid charter.
func (p Plan) Check() error {
	switch {
	case !isLine(p.Name, maxCharterNameSize):
		return charterErrorf("name must be 1 to %d printable ASCII characters", maxCharterNameSize)
	case p.Network != "" && !slices.Contains(Networks, p.Network):
		return charterErrorf("network %.40q is not one of %s", p.Network, strings.Join(Networks, ", "))
	case p.Founders < MinMembers || p.Founders > protocols.MaxMembers:
		return charterErrorf("must have %d to %d founders, got %d", MinMembers, protocols.MaxMembers, p.Founders)
	case len(p.Modules) == 0 || len(p.Modules) > maxModules:
		return charterErrorf("must have 1 to %d modules, got %d", maxModules, len(p.Modules))
	}

	for i, spec := range p.Modules {
		switch {
		case !isWord(spec.Name, maxModuleNameSize):
			return charterErrorf("name of module %d must be 1 to %d printable ASCII characters without spaces",
				i+1, maxModuleNameSize)
		case slices.ContainsFunc(p.Modules[:i], func(other ModuleSpec) bool { return other.Name == spec.Name }):
			return charterErrorf("module %s is listed twice", spec.Name)
		case spec.Version == 0:
			return charterErrorf("module %s has no version", spec.Name)
		case len(spec.Params) > maxParamsSize:
			return charterErrorf("module %s has more than %d bytes of parameters", spec.Name, maxParamsSize)
		}
	}
	return nil
}

func charterErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrCharter, fmt.Errorf(format, args...))
}

func compareHostKeys(a, b *Card) int { return bytes.Compare(a.Host[:], b.Host[:]) }

func idsOf(cards []*Card) []module.MemberID { return xslices.Map(cards, (*Card).NodeID) }
