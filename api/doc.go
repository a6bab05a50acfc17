// Package api has the definition of the API that a member serves, by version. Its folders are public.
//
// Version 2 belongs to the library: programs in Go import api/v2 and api/v2/client, and others generate a client from
// api/proto. docs/library/api.md is its reference. Version 1, in api/v1 and api/client, belongs to the command.
package api

// The plugins are tools of the module test/tools; protoc is Debian's protobuf-compiler.
//
//go:generate sh -c "protoc --plugin=protoc-gen-go=`go tool -C ../test/tools -n protoc-gen-go` --plugin=protoc-gen-connect-go=`go tool -C ../test/tools -n protoc-gen-connect-go` --go_out=. --go_opt=paths=source_relative --connect-go_out=. --connect-go_opt=paths=source_relative v1/frostfed.proto"
//go:generate sh proto/generate.sh
