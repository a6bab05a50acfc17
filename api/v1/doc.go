// Package frostfedv1 holds the messages of a member's API. They are generated from the files in api/proto.
//
// server.Server.Client returns a client inside the member's process, and package client connects from another
// process. docs/library/api.md states the rules.
//
// This package is stable, except for the names that are marked as experimental.
package frostfedv1
