// Package cli provides the helpers shared by all commands: output, errors, prompts, common flags and the API client.
//
// Every command follows these conventions:
//
//   - Results go to stdout, and everything else goes to stderr.
//   - Errors are followed by a hint that suggests the next step. Exit codes are stable.
//   - Once a command may have changed something, every error is an unknown outcome, except for [NoEffect].
//   - With --json, a command prints a single line of JSON, or one line per event.
//   - Secrets are read from files, pipes or the terminal, never from arguments or the environment.
//   - Control characters are stripped from text that comes from peers.
package cli
