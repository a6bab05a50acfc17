package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestSkippedTestMustRunElsewhereOrBeExcused(t *testing.T) {
	event := func(action, test, output string) string {
		return fmt.Sprintf(`{"Action":%q,"Package":"github.com/frostfed/frostfed/a/b","Test":%q,"Output":%q}`,
			action, test, output)
	}
	pass := func(test string) string { return event("pass", test, "") }
	skip := func(test, need string) string {
		return event("output", test, "    a_test.go:1: needs "+need+"\n") +
			event("output", test, "--- SKIP: "+test+" (0.00s)\n") + event("skip", test, "")
	}
	other := pass("TestOther")
	for _, c := range []struct{ name, events, excuses, wantErr string }{
		{"skipped", other + skip("TestA", "X"), "", "a/b:TestA never ran: a_test.go:1: needs X"},
		{"passes in a later run", skip("TestA", "X") + pass("TestA"), "", ""},
		{"passed in an earlier run", pass("TestA") + skip("TestA", "X"), "", ""},
		{"only the parent passes", skip("TestA/x", "X") + pass("TestA"), "", "TestA/x never ran"},
		{"needs level long", other + skip("TestA", "FROSTFED_TEST=long"), "", ""},
		{"needs level ci", other + skip("TestA", "FROSTFED_TEST=ci"), "", "TestA never ran"},
		{"a package has no tests", other + event("skip", "", ""), "", ""},
		{"excused", other + skip("TestA", "X"), "# comment\n\na/b:TestA  takes a day\n", ""},
		{"a similar name is excused", other + skip("TestAB", "X"), "a/b:TestA takes a day", "TestAB never ran"},
		{"excuse without a reason", other + skip("TestA", "X"), "a/b:TestA", "has no reason"},
		{"no test ran", "", "", "no test ran"},
		{"output is cut off", other + `{"Action"`, "", "unexpected EOF"},
	} {
		err := check(strings.NewReader(c.events), c.excuses)
		if (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%s: error %v, want the error %q", c.name, err, c.wantErr)
		}
	}
}
