// Package operate holds the commands that run and maintain a member: run, relay, status, open, doctor, backup, admin
// and version. Labels such as G17 name the rules of docs/spec/signer.md.
package operate
