package core

import (
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/pause"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// CompareVersions returns, for each version in force, the versions of that module which this program can run. It knows
// only the project's own modules, and not those of an application.
func CompareVersions(inForce []replica.ModuleVersion) ([]replica.VersionStatus, error) {
	return replica.CompareVersions(inForce, []module.Module{
		new(membership.Module), new(keys.Module), new(signer.Module), new(chain.Module), new(wallet.Module),
		new(pause.Module), approval.Module{}, new(treasury.Module), new(bonds.Module), new(hub.Module),
	})
}

// StoredVersions returns the versions that were in force when a member last wrote its records.
func StoredVersions(charter *membership.Charter, records []protocols.Record) ([]replica.ModuleVersion, error) {
	stored, err := replica.StoredVersions(below(replicaPrefix, records))
	if stored != nil || err != nil {
		return stored, err
	}
	return protocols.Map(charter.Modules, moduleVersion), nil
}
