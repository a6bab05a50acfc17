//go:build toygroup || exponents

package main

// The tags toygroup and exponents replace the curve by groups without security, for tests. The daemon must never be
// built with them. Go forbids the following import of an internal package, so such a build fails.
import _ "github.com/frostfed/frostfed/crypto/internal/secp"
