package member

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestOldMajoritiesExposeAKey checks rule membership-8. Each letter is a member.
func TestOldMajoritiesExposeAKey(t *testing.T) {
	ids := func(letters string) []module.MemberID {
		return xslices.Map(strings.Split(letters, ""), func(s string) module.MemberID { return module.MemberID(s) })
	}
	committees := []module.Committee{{Number: 1, Members: ids("abcde")}, {Number: 2, Members: ids("bcdef")}}
	for _, c := range []struct {
		madeBy uint32
		after  string
		want   bool
	}{{1, "bcdeg", false}, {1, "cdefg", true}, {2, "cdefg", false}, {1, "bcdefgh", true}, {2, "bcdefghijk", true}} {
		key := keys.Key{Kind: keys.Application, Committee: c.madeBy, Options: keys.Options{Majority: true}}
		if got := isExposed(key, committees, ids(c.after)); got != c.want {
			t.Errorf("%+v: exposed = %t", c, got)
		}
	}
	// Sweeps empty a treasury key.
	for kind, want := range map[keys.Kind]bool{keys.Application: true, keys.Treasury: false} {
		if got := isExposed(keys.Key{Kind: kind, Committee: 1}, committees, ids("defgh")); got != want {
			t.Errorf("key of kind %v with the usual threshold: exposed = %t, want %t", kind, got, want)
		}
	}
}
