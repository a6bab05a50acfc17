// Package moduletest runs modules and their reactors in a small federation, for the modules' own tests.
//
// A [Cluster] uses the real membership module and follows package module's contract, but has no consensus, network or
// threshold cryptography. The log is an atomic list, messages and jobs are instantaneous, and each treasury key has a
// single known secret. Time is virtual, and runs are deterministic. To run complete members, use package internal/sim.
//
// A test passes [New] a function that builds one member's module instances:
//
//	c := moduletest.New(t, moduletest.Config{}, func(base *moduletest.Base) (*app, []module.Instance) {
//		state := counter.New(base.Keys)
//		reactor := counter.NewReactor(state)
//		return &app{state, reactor}, []module.Instance{{Module: state, Reactor: reactor}}
//	})
//	proposal := c.Members[0].Open(counter.Name, counter.AddProposal(5))
//	c.Approve(proposal)
//	got := c.Members[3].App.state.Sum()
//
// Every mutating method returns once the cluster has settled, meaning that nothing more will happen until time
// advances. After changing something external, such as a fake Bitcoin node, a test must call [Cluster.Settle] itself.
//
// Modules start at version 1 unless [Config.Modules] lists another. [Cluster.Upgrade] activates the next one.
//
// # Checks
//
// Each entry must leave all members with the same snapshots and events. Check must agree with Decide. A reactor must
// report when its answers change, and must not modify a signing task.
//
// Each entry is also applied by a witness: an extra copy of the modules, restored from the latest snapshot just
// beforehand. The witness doesn't run reactors or call Check, and skips every operation that the members refused. It
// must reach the same state as the members. This catches state that's missing from a snapshot, a reactor or Check that
// modifies state, and a failed operation with side effects.
//
// [Cluster.Fuzz] and [Cluster.Mutate] apply arbitrary operations under these checks.
//
// The log's rules are in docs/spec/replica.md.
package moduletest
