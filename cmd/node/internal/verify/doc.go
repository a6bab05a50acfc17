// Package verify holds the command verify, with which an outsider checks a federation's claims.
package verify
