package replica_test

import (
	"fmt"
	"log"
	"slices"

	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols/module"
)

// runUntilIdle runs one replica for each instance, lets their operators act, and returns their events. It is the
// smallest possible driver: the network is instant, the clock stands still, the signatures are fake and nothing is
// written to disk.
func runUntilIdle(instances []module.Instance, operate func([]*replica.Replica)) [][]module.Event {
	var members []module.MemberID
	for i := range instances {
		members = append(members, module.MemberID(fmt.Sprint("member ", i)))
	}
	committee := module.NewCommittee(module.Hash{}, 0, members)
	replicas := make([]*replica.Replica, len(instances))
	for i, self := range committee.Members {
		r, _, err := replica.New(replica.Config{
			Self:     self,
			Founders: committee,
			Charter:  []replica.ModuleVersion{{Name: instances[i].Module.Name(), Version: 1}},
			Modules:  instances[i : i+1],
			Sign:     func(preimage []byte) ([64]byte, error) { return [64]byte(drivetest.Sign(self, preimage)), nil },
			Verify:   drivetest.Verify,
			Date:     func() int64 { return 0 },
		}, nil)
		if err != nil {
			log.Fatal(err)
		}
		replicas[i] = r
	}

	events := make([][]module.Event, len(replicas))
	var execute func(i int, effects replica.Effects)
	execute = func(i int, effects replica.Effects) {
		events[i] = append(events[i], effects.Out...)
		for _, message := range effects.Send {
			to := slices.Index(committee.Members, message.To)
			execute(to, replicas[to].Step(0, committee.Members[i], message.Body))
		}
	}
	for i, r := range replicas {
		for _, peer := range committee.Members {
			execute(i, r.PeerUp(0, peer))
		}
	}
	operate(replicas)
	for {
		i := slices.IndexFunc(replicas, func(r *replica.Replica) bool { return r.Deadline() == 0 })
		if i < 0 {
			return events
		}
		execute(i, replicas[i].Tick(0))
	}
}
