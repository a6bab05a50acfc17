package node

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"github.com/frostfed/frostfed/internal/core"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/protocols/replica"
)

// StoredVersions verifies the database, and returns the module versions that are in force according to it. Without a
// database it returns the versions of the charter. It changes nothing, and is safe beside a running member; see
// store.ReadLive for its errors.
func (d Dir) StoredVersions() ([]replica.ModuleVersion, error) {
	charter, err := d.Charter()
	if err != nil {
		return nil, err
	}
	card, err := d.Card()
	if err != nil {
		return nil, err
	}
	contents, err := store.ReadLive(d.path(stateDir))
	switch id := charter.ID(); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case !bytes.Equal(contents.Owner, append(id[:], card.NodeID()...)):
		return nil, fmt.Errorf("the database in %s: %w", d.path(stateDir), store.ErrOwner)
	}
	return core.StoredVersions(charter, contents.Records)
}
