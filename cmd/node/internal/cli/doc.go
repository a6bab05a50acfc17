// Package cli holds what all commands share: output, errors, prompts, common flags and the connection to the member.
//
// All commands follow these rules:
//
//   - Results go to standard output, and everything else to standard error.
//   - An error is followed by a hint that says what to do next. Exit codes are stable.
//   - With --json, a command prints one line of JSON, or one line for each event.
//   - Secrets are read from files, descriptors or the terminal, never from arguments or the environment.
//   - Text that a peer has chosen is stripped of control characters.
//
// Labels such as G13 name rules in docs/spec/signer.md.
package cli
