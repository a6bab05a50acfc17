// Package tools is a module of its own for the programs that only frostfed's developers run: the linter, the code
// generators and the check of the API, and the driver of the browser. Programs that import frostfed do not inherit
// their dependencies. Run a tool from the root of the repository like this:
//
//	$(go tool -C test/tools -n golangci-lint) run
package tools
