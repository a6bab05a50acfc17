package main

import (
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// Removing any element of the design lets an attack succeed, so every element is needed.
func TestAblate(t *testing.T) {
	level.Need(t, level.Long)
	r := Ablate(1, 500, nil)
	for _, row := range r.Rows {
		if row.Kept == row.Removed {
			t.Errorf("%s: the outcome is %s with and without the element, want a difference", row.Element, row.Kept)
		}
		switch row.Kept {
		case "ok", "none", "1.00":
		default:
			if row.Element != "a link counts if both ends claim it" {
				t.Errorf("%s: the outcome with the element is %s, want ok, none or 1.00", row.Element, row.Kept)
			}
		}
	}
}
