// Package release identifies this release of frostfed.
package release

// Version is the version of this release, without a leading "v".
const Version = "0.1.0"
