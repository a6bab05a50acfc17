// Package api has the definition of the API that a member serves. Programs in Go import api/v1 and api/client, and
// programs in other languages generate a client from api/proto. docs/library/api.md states the rules.
//
// This package is stable, except for the names that are marked as experimental.
package api

// The plugins are tools of the module test/tools; protoc is Debian's protobuf-compiler.
//
//go:generate sh proto/generate.sh
