// Package keys holds the commands that create signer keys and sign with them.
//
// Labels such as G9 name rules in docs/spec/signer.md.
package keys
