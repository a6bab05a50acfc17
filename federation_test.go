package frostfed_test

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
)

func TestFederationIDHasOneText(t *testing.T) {
	want, text := frostfed.FederationID{0xab, 31: 1}, "ab"+strings.Repeat("0", 61)+"1"
	if got, err := want.MarshalText(); string(got) != text || err != nil {
		t.Errorf("MarshalText = %s, %v; want %s", got, err, text)
	}
	var id frostfed.FederationID
	for _, given := range []string{text, "", text[2:], text + "0", text + "00", "x" + text[1:]} {
		if err := id.UnmarshalText([]byte(given)); (err == nil) != (given == text) || id != want {
			t.Errorf("UnmarshalText(%q) = %v with the ID %v, want only %s to be accepted", given, err, id, text)
		}
	}
}
