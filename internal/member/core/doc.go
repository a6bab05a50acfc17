// Package core combines a member's protocols and modules into a single deterministic state machine. It routes inputs to
// the components and collects their effects. Services don't run until [Core.IsTrusted] returns true.
//
//	channels ── Log ───────── replica ── applies entries to ── membership, keys, pause, signer, [Bitcoin], others
//	  ├───── Echo, Module ─── services (reactors with messages of their own, such as key generation)
//	  └───── Sign ─────────── signing sessions, one set for each committee
//
// A [Core] doesn't do any I/O. Its caller, the driver, supplies the inputs and carries out the returned [Effects]. A
// real member and the simulator are both drivers, and follow the steps in package drive. They call [Core.Tick] after
// each batch of inputs and whenever the clock reaches [Core.Deadline].
package core
