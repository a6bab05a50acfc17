package demo_test

import (
	"context"
	"errors"
	"flag"
	"testing"

	"github.com/frostfed/frostfed/internal/demo"
)

var full = flag.Bool("full", false, "tell all stories at their full size")

// The demos check their own claims, so a test only has to see that a demo ends well. The tests of the command run
// the tour.
func tell(t *testing.T, story func(context.Context, demo.Options) error) {
	t.Parallel()
	var last demo.Event
	err := story(t.Context(), demo.Options{Report: func(e demo.Event) {
		t.Logf("%5.1fs %s", e.Time, e.Text)
		last = e
	}})
	if err != nil || last.Kind != demo.KindDone {
		t.Errorf("the story ends with %+v and the error %v, want it to be done", last, err)
	}
}

func TestWillsPayAllMinersAfterTheMembersHaveVanished(t *testing.T) {
	sizes := []int{250}
	if *full {
		sizes = []int{1, 1000, demo.MaxMiners}
	}
	tell(t, func(ctx context.Context, o demo.Options) (err error) {
		for _, miners := range sizes {
			err = errors.Join(err, demo.Pool(ctx, o, miners))
		}
		return err
	})
}

func TestThreeCheatsAreConvictedAndExpelled(t *testing.T) {
	if !*full {
		t.Skip("needs -full")
	}
	tell(t, demo.Byzantine)
}

func TestALineOfMembersSigns(t *testing.T) {
	if !*full {
		t.Skip("needs -full")
	}
	tell(t, demo.Multihop)
}

func TestEachLayerOfTheNetworkDoesItsJob(t *testing.T) {
	if !*full {
		t.Skip("needs -full")
	}
	tell(t, demo.Network)
}

func TestAnInterruptedStoryReportsOnlyTheInterruption(t *testing.T) {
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
