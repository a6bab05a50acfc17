package hub

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// MaxAssignments is the number of names that can have an assigned address at a time.
const MaxAssignments = 2000

// An Assignment sets the payout address of a miner whose account name is not itself an address (P7).
type Assignment struct {
	Name   string
	Script []byte
}

func (a *Assignment) form(c *codec.Codec) {
	codec.Bytes(c, 1, &a.Name)
	codec.Bytes(c, 1, &a.Script)
}

func (a Assignment) validate(network bitcoin.Network) error {
	if name, isName := pool.ParseAccount(network, a.Name).Name(); !isName || name != a.Name {
		return fmt.Errorf("%w: no account has this name", ErrMalformed)
	}
	if len(a.Script) == 0 {
		return nil
	}
	if _, err := bitcoin.TypeOf(a.Script); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return nil
}

// Assignments returns the names that have an assigned address, in ascending order.
func (m *Module) Assignments() (list []Assignment) {
	for _, a := range m.assignments.All() {
		list = append(list, Assignment{a.Name, bytes.Clone(a.Script)})
	}
	return list
}

func (m *Module) checkAssign(a Assignment) error {
	old, exists := m.assignments.Get(a.Name)
	if !exists && len(a.Script) > 0 && m.assignments.Len() >= MaxAssignments {
		return fmt.Errorf("%w: %d names have an assigned address; remove an assignment first", ErrLimit, MaxAssignments)
	}
	err := a.validate(m.chain.Network())
	if err == nil && bytes.Equal(old.Script, a.Script) {
		return module.ErrDecided
	}
	return err
}

func (m *Module) decideAssign(env module.Env, a Assignment) error {
	if err := m.checkAssign(a); err != nil {
		return err
	}
	if len(a.Script) == 0 {
		m.assignments.Delete(a.Name)
	} else {
		m.assignments.Set(a.Name, a)
	}
	env.Emit(Assigned{a.Name, bytes.Clone(a.Script)})
	return nil
}

// assign returns a table in which each name that the sorted list assigns is replaced by its address.
func assign(table pool.Table, list []Assignment) pool.Table {
	if len(list) == 0 {
		return table
	}
	return table.Assign(func(id pool.AccountID) []byte { return assignedScript(list, id) })
}

// assignedScript returns the script that a sorted list gives to an account, or nil.
func assignedScript(list []Assignment, id pool.AccountID) []byte {
	name, isName := id.Name()
	i, found := slices.BinarySearchFunc(list, name, func(a Assignment, name string) int {
		return strings.Compare(a.Name, name)
	})
	if !isName || !found {
		return nil
	}
	return list[i].Script
}
