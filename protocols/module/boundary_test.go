package module_test

import (
	"fmt"
	"strings"
	"testing"
	"unicode"

	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestQuorumsOfEveryCommitteeSize(t *testing.T) {
	record := recording.Function(t, "quorums")
	for n := 1; n <= protocols.MaxMembers; n++ {
		committee := module.Committee{Members: make([]module.MemberID, n)}
		threshold, f := committee.Threshold(), committee.MaxFaulty()
		record([]byte{byte(n)}, fmt.Sprint(threshold, f))

		if 3*threshold < 2*n || 3*(threshold-1) >= 2*n {
			t.Errorf("threshold of %d members = %d, want two thirds rounded up", n, threshold)
		}
		if 3*f >= n || 3*(f+1) < n {
			t.Errorf("%d members tolerate %d faults, want the most that's less than a third", n, f)
		}
	}
}

// TestPlainTextOnlyExcludesControls tries every code point, including invisible and unassigned ones.
func TestPlainTextOnlyExcludesControls(t *testing.T) {
	var refused []rune
	for r := range rune(unicode.MaxRune + 1) {
		isLayout := (r >= 0x2028 && r <= 0x202e) || (r >= 0x2066 && r <= 0x2069)
		isControl := r < 0x20 || (r >= 0x7f && r <= 0x9f) || isLayout
		isPlain := module.IsPlainText(string(r))
		if isPlain == isControl {
			t.Fatalf("IsPlainText(%U) = %t, want %t", r, isPlain, !isControl)
		}
		if !isPlain {
			refused = append(refused, r)
		}
	}
	recording.Function(t, "controls")(nil, string(refused))
}

func TestPlainTextIsCheckedAsAWhole(t *testing.T) {
	long := strings.Repeat("a", 70_000)
	cases := map[string]bool{
		"": true, " a  b ": true, "e\u0301\u0301": true, long: true,
		"a\n": false, "\ta": false, "a\r\nb": false, long + "\x00": false,
		"a\xff": false, "\xc3": false, "\xc0\xaf": false, "\xed\xa0\x80": false, "\xf4\x90\x80\x80": false,
	}
	record := recording.Function(t, "text")
	for text, want := range cases {
		got := module.IsPlainText(text)
		record([]byte(text), fmt.Sprint(got))
		if got != want {
			t.Errorf("IsPlainText(%.20q) = %t, want %t", text, got, want)
		}
	}
}
