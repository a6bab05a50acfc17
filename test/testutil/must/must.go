// Package must ends a test at an error in a step that the test relies on, but does not examine.
package must

import "testing"

// Get returns value, and panics if err is not nil. It takes no testing.TB, so that it can wrap a call:
//
//	data := must.Get(os.ReadFile(path))
func Get[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Do ends the test if err is not nil.
func Do(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Succeed is like [Do], and names the action that has failed.
func Succeed(t testing.TB, action string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", action, err)
	}
}
