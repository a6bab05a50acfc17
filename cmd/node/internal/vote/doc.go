// Package vote holds the command proposal, and the Session with which the other commands vote for a change, wait for
// the decision and print it.
package vote
