package frostfedtest_test

import (
	"context"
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
		member = c.Member("member1")
		dir = c.Config("member1").Dir
		c.Stop("nobody")
		t.Error("the function kept running after a failure")
		return nil
	})

	if err == nil || !strings.Contains(err.Error(), "nobody is not running") {
		t.Fatalf("Run: error = %v, want Stop's failure", err)
	}
	if err := member.Err(); !errors.Is(err, frostfed.ErrClosed) {
		t.Errorf("Err of a member after Run = %v, want %v", err, frostfed.ErrClosed)
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("data directory after Run: error = %v, want %v", err, fs.ErrNotExist)
	}
}

func TestClusterRefusesAnEarlierClustersDirectory(t *testing.T) {
	inDir := frostfedtest.WithDir(t.TempDir())
	nothing := func(*frostfedtest.Cluster) error { return nil }
	if err := frostfedtest.Run(t.Context(), 2, nothing, inDir); err != nil {
		t.Fatal(err)
	}

	err := frostfedtest.Run(t.Context(), 2, nothing, inDir)
	if err == nil || !strings.Contains(err.Error(), frostfed.ErrInitialized.Error()) {
		t.Errorf("the second Run: error = %v, want %v", err, frostfed.ErrInitialized)
	}
}

func TestRunPropagatesPanics(t *testing.T) {
	defer func() {
		if got := recover(); got != "a bug" {
			t.Errorf("panic = %v, want the program's panic", got)
		}
	}()
	_ = frostfedtest.Run(t.Context(), 2, func(*frostfedtest.Cluster) error { panic("a bug") }) // it does not return
}

func TestRunStopsPreparingFoundersAfterAnInterrupt(t *testing.T) {
	const founders = 2

	// Each founder is configured twice: once when it's initialized, and once for setup.
	for _, interruptAt := range []int{1, founders + 1} {
		ctx, interrupt := context.WithCancel(t.Context())
		steps := 0
		count := frostfedtest.WithConfig(func(string, *frostfed.Config) {
			steps++
			if steps == interruptAt {
				interrupt()
			}
		})

		err := frostfedtest.Run(ctx, founders, func(*frostfedtest.Cluster) error { return nil }, count)
		interrupt()

		if err == nil {
			t.Errorf("Run succeeded after an interrupt in step %d, want an error", interruptAt)
		}
		if steps != interruptAt {
			t.Errorf("Run took %d steps, want it to end in step %d", steps, interruptAt)
		}
	}
}
