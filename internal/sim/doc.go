// Package sim runs whole federations of [core.Core] in virtual time, with real cryptography. A run is fully determined
// by its [Config], so a random seed reproduces a failure exactly.
//
// A [World] contains the nodes, their disks and links, and the people who operate them. A test gives it work (such as
// [World.Sign] or [World.Join]), injects faults (such as [Node.Crash] or [World.Partition]), and advances time with
// [World.Run] or [World.Settle].
//
// A world with [Funds] also has a Bitcoin network from package market, clients who make deposits and request payouts,
// and optionally bonds and a mining pool with a watchtower. It does its own accounting, based on the chain and the
// clients' proposals.
//
// The world checks the federation's guarantees itself and fails the test at the first violation. Safety is checked
// after every step. Each piece of work has a deadline that runs whenever the network is calm, regardless of what the
// faulty members do. [PlayOutages] injects so many failures that only safety can be checked.
//
// The checks are listed in docs/development/testing.md. Labels starting with S, I or L refer to the simulator's own
// safety, funds and liveness checks. All other labels refer to rules in docs/spec. EXEMPTIONS.md lists what the
// checks excuse, and why.
package sim
