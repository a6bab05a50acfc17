// Package release identifies this release of frostfed.
package release

// Version is the version of this release, without a leading "v". Between releases it ends in "-dev".
const Version = "0.4.0-dev"
