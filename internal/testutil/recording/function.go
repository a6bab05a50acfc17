package recording

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// Function starts a log for a pure function that the rules depend on, and returns a function that adds one input and
// its result. Package test/compat/replay looks the function up by name, and must format its result the same way.
// The result is stored as the step's author, since a step has no field for it.
func Function(t testing.TB, name string) func(input []byte, result string) {
	log := New(t, Setup{Name: "function", Params: [][]byte{[]byte(name)}})
	return func(input []byte, result string) {
		if log != nil {
			step := Step{Call: Apply, Modules: []byte{0}, Body: bytes.Clone(input), Author: module.MemberID(result)}
			log.Steps = append(log.Steps, step)
		}
	}
}
