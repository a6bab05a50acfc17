package frostfedtest_test

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
)

func TestRunReturnsTheFailureOfAMethodAndCleansUp(t *testing.T) {
	var member *frostfed.Member
	var dir string
	err := frostfedtest.Run(t.Context(), 2, func(c *frostfedtest.Cluster) error {
		member, dir = c.Member("member1"), c.Config("member1").Dir
		c.Stop("nobody")
		t.Error("the function went on after a failure")
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "nobody is not running") {
		t.Fatalf("Run: error = %v, want the failure of Stop", err)
	}
	if err := member.Err(); !errors.Is(err, frostfed.ErrClosed) {
		t.Errorf("Err of a member after Run = %v, want %v", err, frostfed.ErrClosed)
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("data folder after Run: error = %v, want %v", err, fs.ErrNotExist)
	}
}

func TestRunPassesOnAPanicOfTheProgram(t *testing.T) {
	defer func() {
		if got := recover(); got != "a bug" {
			t.Errorf("panic = %v, want that of the program", got)
		}
	}()
	_ = frostfedtest.Run(t.Context(), 2, func(*frostfedtest.Cluster) error { panic("a bug") })
}
