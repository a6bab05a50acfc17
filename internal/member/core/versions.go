package core

import (
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// StoredVersions returns the module versions that were active when a member last wrote its records.
func StoredVersions(charter *membership.Charter, records []protocols.Record) ([]replica.ModuleVersion, error) {
	stored, err := replica.StoredVersions(recordsUnder(replicaPrefix, records))
	if stored != nil || err != nil {
		return stored, err
	}
	return xslices.Map(charter.Modules, moduleVersion), nil
}
