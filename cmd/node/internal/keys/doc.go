// Package keys holds the commands that create signer keys and sign with them.
package keys
