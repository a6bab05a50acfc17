package tomlkeys

import (
	"strings"
	"testing"
)

func TestEveryKindOfKeyCounts(t *testing.T) {
	// Each function returns a file with n keys.
	files := map[string]func(n int) string{
		"values":          func(n int) string { return strings.Repeat("k = 1\n", n) },
		"tables":          func(n int) string { return strings.Repeat("[k]\n", n) },
		"arrays":          func(n int) string { return strings.Repeat("[[k]]\n", n) },
		"dotted":          func(n int) string { return strings.Repeat("k.", n-1) + "k = 1" },
		"inline":          func(n int) string { return "k = [" + strings.Repeat("{k = 1},", n-1) + "]" },
		"before an error": func(n int) string { return strings.Repeat("k = 1\n", n) + "=" },
		"with decoys":     func(n int) string { return strings.Repeat("k = ['a.b = #', 1] # [k] = 1\n", n) },
	}
	for name, file := range files {
		if err := Check([]byte(file(maxKeys))); err != nil {
			t.Errorf("%s, at the limit: got %v, want no error", name, err)
		}
		if Check([]byte(file(maxKeys+1))) == nil {
			t.Errorf("%s, past the limit: got no error", name)
		}
	}
}
