// Package moduletest runs modules and their reactors in a small federation, for the modules' own tests.
//
// A [Cluster] has the real membership module and follows the contract of package module, but it has no agreement, no
// network and no threshold cryptography. The log is an atomic list, messages and jobs take no time, and each treasury
// key has one known secret. Time is virtual, and every run is the same. Package test/sim runs whole members instead.
//
// A test passes [New] a function that builds the instances of one member:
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
// Every method that changes anything returns once the cluster has settled, which means that nothing more would happen
// without the passing of time. After changing the outside world, such as a fake Bitcoin node, a test calls
// [Cluster.Settle] itself.
//
// # Checks
//
// Each entry must leave all members with the same snapshots and the same events. Check must agree with Decide. A
// reactor must report when its answers change, and must not change a signing task.
//
// Each entry is also applied by a witness: a further copy of the modules that is restored from the last snapshot just
// before. The witness runs no reactor, never calls Check, and leaves out every operation that the members have refused.
// It must reach the same state as the members. That exposes state that a snapshot misses, a reactor or a Check that
// writes, and an error that has changed something.
//
// [Cluster.Fuzz] and [Cluster.Mutate] apply arbitrary operations under these checks.
//
// Labels such as R5 name rules in docs/spec/replica.md.
package moduletest
