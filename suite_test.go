package frostfed_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/frostfed/frostfed"

	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestSuiteIsItsNameInJSON(t *testing.T) {
	var names []string
	for number := range 256 {
		suite := frostfed.Suite(number)
		text, err := json.Marshal(suite)
		if err != nil {
			libtest.WantError(t, "encode "+suite.String(), err, frostfed.ErrSuite)
			continue
		}
		names = append(names, string(text))

		var decoded frostfed.Suite
		must.Succeed(t, "decode "+string(text), json.Unmarshal(text, &decoded))
		if decoded != suite {
			t.Errorf("%s decoded as %v, want %v", text, decoded, suite)
		}
	}

	slices.Sort(names)
	want := []string{`"bitcoin"`, `"ed25519"`, `"p256"`, `"ristretto255"`, `"secp256k1"`}
	if !slices.Equal(names, want) {
		t.Errorf("the suites encoded as %v, want %v", names, want)
	}
	unknownErr := json.Unmarshal([]byte(`"ecdsa"`), new(frostfed.Suite))
	libtest.WantError(t, "decode an unknown name", unknownErr, frostfed.ErrSuite)
}
