// Package must fails a test on an error in a step that the test depends on but isn't checking.
package must

import "testing"

// Get returns value, and panics if err is not nil. It doesn't take a testing.TB, so that it can wrap a call:
//
//	data := must.Get(os.ReadFile(path))
func Get[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Do fails the test immediately if err is not nil.
func Do(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Succeed is like [Do], but also names the action that failed.
func Succeed(t testing.TB, action string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", action, err)
	}
}
