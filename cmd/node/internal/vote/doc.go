// Package vote holds the command proposal, and the Session with which the other commands vote for a change, wait for
// the decision and print it. Labels such as G18 name the rules of docs/spec/signer.md.
package vote
