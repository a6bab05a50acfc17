// Package federation composes the protocol machines into one deterministic Core. It joins
// them with this member's own view of the chain, its payout lists and its policy.
//
// # Driving a Core
//
// The driver (daemon or simulator) feeds inputs one at a time, from one goroutine: frames
// from peers (Step), peers that come and go (PeerUp, PeerDown), commands of the operator
// (NewKey, NewAddress, AddPayoutList, ...), blocks (BlockConnected, BlockDisconnected), fee
// estimates (FeeRate), results of jobs (Done) and of the operator's own checks
// (ExternalVerdict). Each returns Effects. After one or many inputs the driver calls Tick,
// which releases queued messages. It then handles all effects together by the rules of
// package protocols: commit first, then send.
//
// # From a payout list to a payment
//
//	AddPayoutList -> consent in the log -> attempt -> signatures -> block -> settled
//
// The members keep one log. Package agree decides its entries, and package treasury folds
// them into a State that is the same everywhere. The log orders; it does not consent: each
// member judges a list or transaction by its own policy, and says in the log whether it
// consents. While t members consent, the log may hold an attempt, the transaction that pays
// it. Each member that consents builds this transaction from its own data and signs it. At
// most one attempt for a debt can confirm, because all of them exclude each other.
//
// These functions do it, in order. Where one does not call the next, Core.Tick or the queue in queue.go does.
//
//	Core.AddPayoutList  commands.go          the operator adds a list
//	Core.judgeWishes    wishes.go            this member's policy allows it
//	log.demands         wishes.go            so its consent belongs in the log
//	log.speak           log.go               it sends that to all, in a signed command
//	log.takeCommand     log.go               the others keep the command, and fetch the list if they lack it
//	State.Propose       treasury/propose.go  the leader makes an entry: commands, and with t consents an attempt
//	State.Check         treasury/fold.go     each member compares that with its own chain; then package agree votes
//	log.follow          log.go               a quorum has voted, and the entry is folded
//	log.pursue          payments.go          each member that consents builds the transaction; package sign signs it
//	Core.signed         signing.go           the signatures are complete
//	log.submit          payments.go          the driver gets the transaction, again with each block until one holds it
//	State.fact          treasury/fold.go     an entry states that it is 100 blocks deep, which settles the debt
//	log.archiveSettled  paid.go              this member remembers that for ever
//
// An attempt that waits for a block is replaced by one with a higher fee, from State.Propose on.
//
// # Where to find what
//
//	core.go       the Core, its configuration, and the inputs of every machine
//	queue.go      how the machines hear of each other
//	route.go      which machine gets a message, and what follows from its decisions
//	decision.go   the events that the driver gets
//	records.go    what is on disk; text.go bounds texts for people
//	chain.go      blocks that come and go
//	view.go       what operators see of this member, its peers and its coins
//	era.go        one set of machines for each set of members
//
// Other members:
//
//	notice.go     versions, tips and refusals, for people
//	overlay.go    members that are reached over others
//	price.go      how much work each may cause
//	evidence.go   proofs against them
//
// Keys:
//
//	keys.go       keys, and proposals to make one; suite.go has those outside Bitcoin
//	topic.go      which broadcasts belong to a key generation
//	exclude.go    who is left out of one
//	verify.go     the first signature of a new key
//	rehearse.go   whether a backup could sign
//	addresses.go  addresses that the log gives to this member
//
// Payments and messages:
//
//	commands.go   what operators ask for
//	wishes.go     what this member consents to, and why; external.go asks the operator's command
//	restored.go   which of that stands after a restore
//	log.go        joins agreement, State and chain; sends this member's commands
//	sight.go      the chain and payloads as the log's rules see them
//	exchange.go   payout lists, transactions and signatures that the log names by hash
//	payments.go   signing and sending of live attempts
//	signing.go    how all that is signed gets to the signing machine, and back
//	paid.go       what was paid
//	messages.go   messages to sign, which need no log
//	debtview.go   what operators see of requests and lists
//
// Members that join and leave, in a federation with bonds:
//
//	membership.go      joins the machine of membership with the rest
//	founding.go        the first epoch
//	applicant.go       a node that asks to join
//	outputs.go         threads, bonds and deposits on the chain
//	succession.go      eras open and close, and old shares are erased
//	handover.go        what an epoch takes over from the last one
//	leap.go            a member that missed the end of an epoch
//	sweep.go           coins that come late are moved; toolate.go reports those that cannot be
//	membershipview.go  what operators see of that: epoch, role, proposals
//
// A mining pool:
//
//	pooladdress.go  which address blocks pay; certificate.go vouches for it
//	rewards.go      who owns the coin of a block
//	wills.go        last wills of coins
//	payday.go       what paydays paid
//	statement.go    signed balances
//	poolview.go     what people see of that, with paydayview.go, rewarddiff.go, newestshare.go,
//	                orphans.go and unpayable.go
//
// # What is persisted
//
// Each machine has records under its own prefix: "e/" broadcast, "d/" key generation,
// "t/" agreement, "n/" membership, "o/" the overlay. "T/" holds the State and
// signatures of live attempts, "f/" the rest (records.go). No record holds a secret: shares
// are computed again from broadcasts and the host key.
//
// # What is not guaranteed
//
// The signature does not show which members signed. A list that too few members want stays
// open until they withdraw it. If more than f members lie, the log may stop or fork.
package federation
