package member

import (
	"errors"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

func wantStopped(t *testing.T, n *testNode, cause string) {
	t.Helper()
	if err := n.Err(); err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("Err = %v, want an error with %q", err, cause)
	}
}

func TestViewThatDoesNotReturn(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		var wg sync.WaitGroup
		var recovered any
		view := func(n *testNode, read func()) error {
			return n.ViewUntil(f.context(), func() bool { read(); return true })
		}
		wg.Go(func() {
			defer func() { recovered = recover() }()
			_ = view(f.nodes[0], func() { panic("a bug") })
		})
		wg.Go(func() { _ = view(f.nodes[0], runtime.Goexit) }) // as t.Fatal does
		if wg.Wait(); recovered != "a bug" {
			t.Errorf("the caller recovers %v, want its own panic", recovered)
		}
		f.must(view(f.nodes[0], func() {}))

		if err := view(f.nodes[1], f.nodes[1].stopLoop); !errors.Is(err, ErrClosed) {
			t.Errorf("a view that closes the member = %v, want ErrClosed", err)
		}
		if err := view(f.nodes[2], func() { _, _ = f.nodes[2].Keys(t.Context()) }); err == nil {
			t.Error("a view that waits for the member succeeds, want an error")
		}
		wantStopped(t, f.nodes[2], "View")
	})
}

func TestPanicStopsOnlyTheMember(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		_ = f.nodes[0].do(f.context(), func(turn) error { panic("a bug in the loop") })
		wantStopped(t, f.nodes[0], "a bug in the loop")

		_ = f.nodes[1].await(f.context(), func(t turn) (bool, error) {
			t.effects.Work = append(t.effects.Work, protocols.Job{Run: func() any { panic("a bug in a backend") }})
			return true, nil
		})
		<-f.nodes[1].Done()
		wantStopped(t, f.nodes[1], "a bug in a backend")

		var wg sync.WaitGroup
		wg.Go(func() { _ = f.nodes[2].Update(f.context(), runtime.Goexit) })
		wg.Wait()
		wantStopped(t, f.nodes[2], "Update")
	})
}

func TestBlockedLoopStopsTheMemberAndNamesTheFunction(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		for _, n := range f.nodes[:2] {
			n.wg.Go(n.watchLoop)
		}
		var blocker sync.WaitGroup
		blocker.Add(1)
		defer blocker.Done()
		go func() { _ = f.nodes[0].do(t.Context(), func(turn) error { blocker.Wait(); return nil }) }()
		<-f.nodes[0].Done()
		wantStopped(t, f.nodes[0], "sync.(*WaitGroup).Wait has blocked")
		f.must(f.nodes[1].Err())
	})
}
