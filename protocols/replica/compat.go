package replica

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// versionsKey is the key of the record that lists the versions in force. The record is absent while the versions of the
// charter are in force.
//
// The key and the format of this record must never change. An older release may be unable to decode any other record
// of a newer release, and needs this record to report which version it lacks (U3).
const versionsKey = "versions"

type versionList []ModuleVersion

func (l *versionList) layout(c *codec.Codec) {
	codec.List(c, 1, (*[]ModuleVersion)(l), func(v *ModuleVersion) { v.layout(c) })
}

// saveVersions records the versions in force, after an upgrade or a peer's snapshot has changed them.
func (s *state) saveVersions(out *Effects) {
	list := versionList(s.versions.inForce)
	save(out, versionsKey, codec.Write(list.layout))
}

// StoredVersions returns the versions that were in force when a replica last wrote its records. It returns nil if the
// replica has seen no upgrade, so that the versions of the charter were in force. It reads the records of any release.
func StoredVersions(records []protocols.Record) ([]ModuleVersion, error) {
	var list versionList
	i := slices.IndexFunc(records, func(r protocols.Record) bool { return r.Key == versionsKey })
	if i >= 0 && !codec.Read(records[i].Value, list.layout) {
		return nil, fmt.Errorf("corrupt record %q", versionsKey)
	}
	return list, nil
}

// checkStoredVersions returns a *VersionError if the records were written under rules that are newer than this release.
func (s *state) checkStoredVersions(records []protocols.Record) error {
	stored, err := StoredVersions(records)
	if err != nil {
		return err
	}
	for _, v := range stored {
		if err := checkSupported(s.installed, v); err != nil && asOutdated(err) == nil {
			return err
		}
	}
	return nil
}

// CompareVersions returns, for each version in force, the versions of that module which a program with the given
// modules can run. The built-in module comes first, and has version 1 unless inForce lists it. CompareVersions calls
// only the modules' methods Name and Versions.
func CompareVersions(inForce []ModuleVersion, modules []module.Module) ([]VersionStatus, error) {
	table, err := newVersionTable(inForce)
	if err != nil {
		return nil, err
	}

	ranges := map[string]versionRange{Name: rangeOf(table)}
	for _, m := range modules {
		ranges[m.Name()] = rangeOf(m)
	}
	return xslices.Map(table.inForce, func(v ModuleVersion) VersionStatus {
		return VersionStatus{ModuleVersion: v, Oldest: ranges[v.Name].oldest, Newest: ranges[v.Name].newest}
	}), nil
}
