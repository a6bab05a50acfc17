// Package sim runs the federation.Core that the daemon runs in a virtual world and breaks that
// world: frames are lost, repeated and reordered, the network splits, processes die between any
// two effects, the chain reorganises, operators make mistakes, members lie. Everything follows
// from one number, the seed.
//
//	go test ./internal/legacy/sim -run '^TestSeeds$' -seeds=500 -start=1 -v
//	go test ./internal/legacy/sim -run '^TestSeed$' -seed=7 -v
//	go test ./internal/legacy/sim -tags exponents -run '^TestCampaign$' -for=80m -start=1 -timeout=0 -v
//
// The first command is a campaign on all processors. It reports progress, counts what was drawn,
// and lists the seeds that failed, each with a command like the second one. That one prints the
// whole trace and looks for the smallest world that breaks in the same way. With -tags=exponents
// both take a third of the time. The third command runs mostly small worlds (the knob Small), of
// all kinds, for as long as it is told.
//
// # Model
//
// There is one queue of events over virtual milliseconds, one goroutine, and no clock. All
// randomness comes from the seed. Each knob has a stream of its own, and so has each process of a
// member, which is new after a restart.
//
//	network    Each pair of members has its own latency, from 1 ms to the knob Latency, any order
//	           of magnitude alike. Frames are lost, repeated and reordered; otherwise they stay in
//	           order within a stream and a connection, as in p2p. The network splits in two, or
//	           frames vanish in one direction and nobody notices. A replaced connection may go
//	           unnoticed, or deliver late frames.
//	driver     Inputs that arrive together share one commit. Then follow sends, then the rest: the
//	           daemon's order, from package drive. The process may die before the commit, after it, between any
//	           two sends, or before it acts on decisions.
//	disk       A batch is committed whole or not at all. A crash loses the batches of deferred
//	           records (protocols.MustSync) that no later commit has included yet. Some members, at most f together
//	           with the faulty ones, lose any of their last batches, or get back an older image. Their
//	           operators then do what docs/run/recover.md says.
//	chain      Real blocks and transactions, checked by the script engine against the unspent
//	           outputs. Blocks leave transactions out, the fee rate that they ask for changes, and
//	           a transaction replaces another one if it pays more. Reorganisations of up to 6
//	           blocks, rarely 12, put transactions back; sometimes payers take back what they
//	           paid. Each member's node has its own delay.
//	operators  They make keys and addresses and add payout lists: late, with mistakes of a satoshi,
//	           and some take theirs back for a while (bills.go). They repeat what a crash made a
//	           member forget. At the end they want all that is left to be paid: a frozen coin would
//	           be missing. Some worlds also have a key outside Bitcoin and messages to sign (suite.go).
//	adversary  Up to f members of several kinds (adversary*.go). They may conspire, may be there
//	           before the keys, or may be chosen by what they are about to do. A puppet (puppet.go)
//	           sits between the core of a faulty member and the network. It opens and rewrites every
//	           message with the member's keys, so lies are well-formed, signed and acknowledged.
//
// These are the kinds of faulty members:
//
//	any time     crash, mute, slow, garbage (on the wire), liar (spoilt messages), replayer,
//	             unsolicited (answers without questions)
//	new keys     badm1, badshare, equivocator (two signed payloads, for two halves), withholder (no
//	             ECHO, READY, PAYLOAD), complainer, voter
//	signing      badpsig (vouches for half of its lies), coordinator (other nonces and signers for
//	             each; the same nonces again), drainer, lastmover (waits for the others, then serves
//	             one half)
//	the log      forker (offers and votes for two entries, states false facts), usurper (does so when
//	             some members may have decided and nobody hears them), abstainer (holds back votes
//	             and wishes), reneger (consents and never signs), hoarder (names lists that it does
//	             not serve), flooder (commands without end), fickle (an operator that changes its
//	             mind all the time)
//
// In one world of sixteen (the knob Graph, graph.go) only some members have connections and reach
// the others over these: a line, a ring, a star, random graphs with enough connections, or a full
// mesh. Faulty members of such a world are forwarders: dropper, grayhole, delayer, tamperer,
// repeater, reorderer, linkliar. The invariants cannot read what is sealed; they see frames between
// neighbours and all decisions.
//
// A world has a fault period and then calm: every honest member runs, all are connected, no frame
// is lost, blocks come. Only faulty members go on. Within fifteen virtual minutes everything must be
// done. If payers took money back, there are 120 blocks more: a payment of that money keeps its
// debt until it can never confirm.
//
// # Invariants
//
// They are checked as things happen (invariants.go, observe.go, logbook.go):
//
//	I1  One session gives the same key everywhere, and every share can be recovered.
//	I2  No pair of nonces answers two challenges or is announced twice. The separate decoder of
//	    test/wiretap reads this from the frames.
//	I3  A member signs only what it durably consents to when it is asked, and consents only to what
//	    its operator wants. Each transaction of the log has the consent of t members when it is entered. All
//	    that leaves the federation is exactly one version of a list, and each list is paid once on
//	    every best chain.
//	I4  The shares of a key are of a polynomial of degree t-1, and of no smaller one.
//	I5  In the calm keys are completed, messages are signed, and all lists are paid; or the reason is
//	    one of those in checker.stuck, which are counted.
//	I6  No honest member names an honest one in a Fault, and no proof against one exists. None is
//	    excluded from a key unless an honest member accused it. What others say of a member
//	    that forgot, or ran twice, does not count.
//	I7  Records, frames and events stay below fixed bounds.
//	I8  No record, frame or Fault contains a host secret or a share.
//	I9  Logs do not fork: equal positions have equal entries and equal states at all honest members,
//	    and none of them drops out.
//
// In one world of sixteen (the knob Pool) the federation also pays the miners of a mining pool. Each
// member asks its own pool node who worked for a block. The node may answer late, lack some shares, or
// never answer; a faulty member triples the work of its miner. Such a world lasts two or three days of
// blocks. P1 to P3 hold there: see pool.go.
//
// Worlds with the knob Epochs (epochs.go) are of a federation whose members lock bonds and change:
// founders, strangers that join or cheat, members that leave, stop permanently, renew, or are
// expelled. Up to f members of each epoch are faulty: of the kinds above, or of those that lie
// about membership (adversary_member.go). Some are there before the founding and lie about that too
// (epochs_founders.go). Others have disks that forget, or are away until the others have
// forgotten how their epoch ended; they continue from the proofs that members publish (epochs_proofs.go).
// The network is cut when the next epoch reaches some stage. I1 to I4 and I6 to I9 hold there too,
// and E1 to E6, which epochs_check.go lists.
//
// In addition a core restored from the disk equals the living one, all members know exactly the
// coins that exist, and nothing panics.
//
// # Testing the tester
//
// TestMutants breaks the code of the daemon, and the duty of a driver. An invariant must notice each of them.
//
// # What it does not see
//
// Disks that change what was committed, clocks that jump, adversaries that sign what they should
// not, the memory of the process, transactions that were composed elsewhere.
package sim
