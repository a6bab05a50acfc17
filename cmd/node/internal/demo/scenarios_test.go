package demo_test

import (
	"context"
	"errors"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/demo"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The demos check their own claims, so a test only checks that a demo succeeds.
func runScenario(t *testing.T, scenario func(context.Context, demo.Options) error) {
	t.Parallel()
	var last demo.Event
	err := scenario(t.Context(), demo.Options{Report: func(e demo.Event) {
		t.Logf("%5.1fs %s", e.Time, e.Text)
		last = e
	}})
	must.Do(t, err)
	if last.Kind != demo.KindDone {
		t.Errorf("demo ended with event %+v, want %q", last, demo.KindDone)
	}
}

func TestFallbacksPayAllMinersAfterTheMembersHaveVanished(t *testing.T) {
	level.Need(t, level.CI)
	sizes := []int{250}
	if level.AtLeast(level.Long) {
		sizes = []int{1, 1000, demo.MaxMiners}
	}
	runScenario(t, func(ctx context.Context, o demo.Options) error {
		var err error
		for _, miners := range sizes {
			err = errors.Join(err, demo.Pool(ctx, o, miners))
		}
		return err
	})
}

func TestThreeCheatsAreConvictedAndExpelled(t *testing.T) {
	level.Need(t, level.CI)
	runScenario(t, demo.Byzantine)
}

func TestALineOfMembersSigns(t *testing.T) {
	level.Need(t, level.CI)
	runScenario(t, demo.Multihop)
}

func TestEachLayerOfTheNetworkDoesItsJob(t *testing.T) {
	level.Need(t, level.CI)
	runScenario(t, demo.Network)
}

func TestAKeySignsBeforeAndAfterAReplacement(t *testing.T) {
	level.Need(t, level.CI)
	runScenario(t, func(ctx context.Context, o demo.Options) error { return demo.Scale(ctx, o, demo.MinMembers) })
}

func TestAnInterruptedDemoReportsOnlyTheInterruption(t *testing.T) {
	level.Need(t, level.CI)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	err := demo.Tour(ctx, demo.Options{Report: func(e demo.Event) {
		if e.Kind == demo.KindFact {
			interrupt()
		}
	}})
	if !errors.Is(err, context.Canceled) || err.Error() != context.Canceled.Error() {
		t.Errorf("error = %v, want %v", err, context.Canceled)
	}
}
