// Package signer uses the federation's application keys to sign whatever a threshold of validators approve. Requests
// bypass the log, so a signature takes two round trips and the log doesn't grow.
//
//	proposer                                every member
//	  Request ── request ──────────────────▶  emits Validate; the application answers with Verdict
//	          ◀── answer, and nonces ──────   lists a signing task once it has approved
//	          ── signers and their nonces ─▶
//	          ◀── partial signatures ──────
//	  Finished ── end ─────────────────────▶  forgets the request
//
// Nonces and partial signatures are handled by the sign package, which runs the tasks listed by [Reactor.Signing].
//
// Keys with double-sign protection do use the log. After collecting the answers, the proposer asks the log to bind the
// request's reference to what would be signed. This permanent decision is called a binding. Members don't list the
// signing task until the binding appears in their [Module].
//
// Only the proposer persists a request and its result. Other members keep the request in memory while it's open, and
// the proposer resends it whenever they may have lost it.
//
// A member without a validator asks its operator, whose answers and refusals are stored by package answers.
//
// The confirmed date is the last wall clock reading that another member's clock agreed with, plus the monotonic time
// elapsed since then. The driver is the code that feeds this package its inputs and carries out its effects: a running
// member, the simulator or a test.
//
// The reactor emits [Validate], [ValidationCanceled] and [Finished] events. The protocol is specified in
// docs/spec/signer.md, which also covers what validators need to check. See also docs/spec/keys.md and
// docs/spec/replica.md.
package signer
