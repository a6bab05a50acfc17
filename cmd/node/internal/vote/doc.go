// Package vote implements the proposal command. It also provides [Session], which other commands use to vote for a
// change, wait for the decision and print it.
package vote
