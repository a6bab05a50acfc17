// Package members holds the command member: the committee, its changes, and the bonds and evidence of its members.
package members
