// Package frostfed lets several servers share a signing key that none of them can use alone. It uses FROST to make
// ordinary Ed25519 and Bitcoin Taproot signatures, and an Ed25519 key can be used as a [crypto.Signer]. It doesn't
// support ECDSA or importing a key, and it hasn't been audited.
//
// Each server embeds one member of a federation. Its n current members, the committee, generate and hold keys jointly.
// Signing takes t = ⌈2n/3⌉ of them (fewer for a key created [WithMajority]), each of which checks the request with its
// own [Validator] first. There is no fixed coordinator, and public keys stay the same as members join and leave.
//
// Decide which job you have before you create a federation, because a wallet can't be added later:
//
//   - To pay orders that name payees and amounts, use the wallet in [github.com/frostfed/frostfed/funds]. It picks the
//     coins, bumps the fee and pays each order once. See examples/payer for a complete program.
//   - To sign messages, hashes or certificates, use [Key.Sign], as below.
//   - To build your own transactions, use [Key.SignPSBT]. Your records must then reserve coins for each order, and
//     validators name them with [Request.RequireCoins].
//
// To sign messages, each server runs this after the one-time setup described below:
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
//	key, err := m.EnsureKey(ctx, "orders", frostfed.WithSuite(frostfed.Ed25519)) // generates it the first time
//	if err != nil {
//		return err
//	}
//	signature, err := key.Sign(ctx, order) // on any one member; ed25519.Verify accepts the result
//
// See docs/library/README.md for a guide, and [github.com/frostfed/frostfed/frostfedtest] for your tests.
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
// This package doesn't need a Bitcoin node, and only listens for other members. Package funds adds the wallet, and
// [github.com/frostfed/frostfed/server] adds an RPC API for the frostfed command and other clients. Neither is linked
// unless you import it.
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
// An [*UnknownOutcomeError] means that the call had started to act, and may still take effect. Any votes already cast
// still count. After any other error from a vote or a signing method, the call won't bring about the change or the
// signature, with one exception: faulty members can complete a signature in secret, so one may exist even after a
// [*RefusedError]. See [Key].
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
