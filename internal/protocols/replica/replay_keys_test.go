package replica_test

import (
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// replayKeysCluster applies the log of a cluster in package keys. The parameter is the charter.
func replayKeysCluster(log *recording.Log) error {
	charter := must.Get(membership.DecodeCharter(log.Setup.Params[0]))
	return replica.Replay(log.Entries, func() *replica.Replica { return newKeysReplica(charter) })
}

func newKeysReplica(charter *membership.Charter) *replica.Replica {
	members := membership.New(charter, drivetest.Verify)
	r, _, err := replica.New(replica.Config{
		Self:     "outsider",
		Founders: charter.Committee(),
		Charter: xslices.Map(charter.Modules, func(spec membership.ModuleSpec) replica.ModuleVersion {
			return replica.ModuleVersion{Name: spec.Name, Version: spec.Version}
		}),
		Modules: []module.Instance{
			{Module: members, Reactor: module.Passive{}},
			{Module: keys.New(members, drivetest.Verify), Reactor: module.Passive{}},
		},
		Sign:   func([]byte) ([64]byte, error) { return [64]byte{}, nil },
		Verify: drivetest.Verify,
		Date:   func() int64 { return 0 },
	}, nil)
	return must.Get(r, err)
}
