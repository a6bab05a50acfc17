// Package api has the definition of the API that a member serves, by version. Its folders are public: programs in
// Go import api/v1 and api/v1/frostfedv1connect, others generate a client from api/v1/frostfed.proto.
package api

// The plugins are tools of the module test/tools; protoc is Debian's protobuf-compiler.
//
//go:generate sh -c "protoc --plugin=protoc-gen-go=`go tool -C ../test/tools -n protoc-gen-go` --plugin=protoc-gen-connect-go=`go tool -C ../test/tools -n protoc-gen-connect-go` --go_out=. --go_opt=paths=source_relative --connect-go_out=. --connect-go_opt=paths=source_relative v1/frostfed.proto"
