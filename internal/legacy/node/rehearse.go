package node

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/store"
)

// Rehearsal is what came of restoring a member.
type Rehearsal struct {
	Name    string // of the member
	Records int    // in the database
	Keys    []federation.RehearsedKey
}

// Rehearse restores a member without starting it: it opens the copy of a database in
// stateDir, as a start would, computes the member's shares and signs with each. Of the
// options Dir, Config, Charter and Keys are needed. Nothing but the copy is changed.
func Rehearse(o Options, stateDir string) (Rehearsal, error) {
	self, join, err := o.member()
	if err != nil {
		return Rehearsal{}, err
	}
	id := o.Charter.ID()
	db, err := store.Open(stateDir, append(id[:], self...))
	if err != nil {
		return Rehearsal{}, err
	}
	records, err := db.Load()
	if err = errors.Join(err, db.Close()); err != nil {
		return Rehearsal{}, err
	}
	out := Rehearsal{Name: o.Config.Name, Records: len(records)}
	if i := o.Charter.Index(self); i >= 0 {
		out.Name = o.Charter.Cards[i].Name
	}
	core, err := o.core(self, join)
	if err != nil {
		return out, err
	}
	if out.Keys, err = federation.Rehearse(core, records); err != nil {
		return out, fmt.Errorf("restore: %w", err)
	}
	return out, nil
}
