// Package setup holds the commands that make a member and a federation: init, found, join and localnet, and the
// commands that show the card and the charter.
package setup
