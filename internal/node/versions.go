package node

import (
	"errors"
	"io/fs"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/store"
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
	if err == nil {
		err = d.checkOwner(contents, charter, card)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return core.StoredVersions(charter, contents.Records)
}
