// Package core wires the protocols and modules of one member into a single deterministic machine. It routes inputs to
// the parts and collects their effects. No service runs before [Core.IsTrusted].
//
//	channels ── Log ───────── replica ── applies entries to ── membership, keys, pause, signer, [Bitcoin], others
//	  ├───── Echo, Module ─── services (reactors with messages of their own, such as key generation)
//	  └───── Sign ─────────── signing sessions, one set for each committee
//
// A member and the simulator drive a [Core] in the same way; package drive lists the steps. They call
// [Core.Tick] after each batch of inputs, and whenever the clock reaches [Core.Deadline].
//
// Labels such as (K11) name rules in docs/spec: G in signer.md, K in keys.md, M in membership.md, and R in replica.md.
package core
