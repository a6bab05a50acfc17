// Package frostfed embeds a member of a threshold-signing federation in your program.
//
// A federation's n members generate and hold keys jointly, so a full private key never exists in one place. Signing
// takes t = ⌈2n/3⌉ members (fewer for a key created [WithMajority]), each of which checks the request with its own
// [Validator] first. There is no fixed coordinator, and public keys stay the same as members join and leave.
//
//	m, err := frostfed.Open(ctx, frostfed.Config{
//		Dir:        "fed",
//		Passphrase: passphrase,
//		Validator: func(ctx context.Context, r frostfed.Request) error {
//			return orders.Check(r) // check the key, kind and payload against your own records
//		},
//	})
//	if err != nil {
//		return err
//	}
//	defer m.Close()
//
//	key, err := m.EnsureKey(ctx, "bridge") // generates the key if it doesn't exist yet
//	if err != nil {
//		return err
//	}
//	signed, err := key.SignPSBT(ctx, packet, frostfed.WithContextData(order))
//	if err != nil {
//		return err
//	}
//
// Most programs only need this package, and [github.com/frostfed/frostfed/frostfedtest] for their tests. See
// docs/library/README.md for a guide with a complete service.
//
// This package is stable, except for the names that are marked as experimental.
//
// # Getting started
//
// Call [Init] once to create a data directory, and send the card that it returns to the other members. Then set
// [Config.Setup] to the founders' cards or an invitation, and call [Open] on every start. In tests, package
// frostfedtest handles these steps.
//
// # Optional packages
//
// This package signs hashes, messages and PSBTs. It doesn't need a Bitcoin node, and only listens for other
// members. Two packages build on it, and neither is linked unless you import it:
//
//   - [github.com/frostfed/frostfed/funds] lets the federation hold and spend bitcoin.
//   - [github.com/frostfed/frostfed/server] adds an RPC API for the frostfed command and other clients.
//
// You don't need the packages under crypto, p2p and protocols to run a member. They're its building blocks, for
// programs that assemble their own protocol.
//
// # Approvals
//
// Key and membership changes need approval from t members. A member approves by calling [Member.EnsureKey],
// [Member.Admit], [Member.Replace], [Member.Remove], [Member.RotateShares] or [Member.RetireKey]. Each method votes for
// the matching proposal, opening one if necessary, and blocks until it's decided. In other words, t members must make
// the same call, in any order. If the change has already been decided, the call returns immediately.
//
// Operators can also vote on other members' proposals through package server.
//
// # Errors
//
// A call that returns an error had no effect, unless the error is an [*UnknownOutcomeError]. That error means the
// context ended or the member stopped after the call had started to act. Any votes already cast still count.
//
// # Security assumptions
//
// The federation stays safe as long as no more than f = ⌊(n-1)/3⌋ members are faulty. It keeps signing if at most f are
// faulty or offline, and the rest can connect directly. Faulty forwarders and relays can delay or stop it.
//
// A member that has used [Member.ForceVoting] may count as faulty. Setup needs every member, and a rotation or
// membership change needs every member that's staying. [Member.EnsureKey] can usually do without offline members.
//
// Warning: members of past committees keep their old shares, so t of them can still sign with the keys that existed at
// the time. They don't have shares of keys generated later.
package frostfed
