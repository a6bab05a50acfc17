package sim

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
)

// fatalCatcher ends the goroutine at a fatal failure, and sends the message instead of failing the test.
type fatalCatcher struct {
	testing.TB
	message chan string
}

func (c fatalCatcher) Fatalf(format string, args ...any) {
	c.message <- fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// failureOf returns the message with which play fails the world, or "no failure".
func failureOf(w *World, play func()) string {
	catcher := fatalCatcher{w.t, make(chan string)}
	w.t = catcher
	go func() {
		play()
		catcher.message <- "no failure"
	}()
	return <-catcher.message
}

func TestPanicFailsTheRun(t *testing.T) {
	t.Parallel()
	panics := map[string]func(w *World){
		"in an operator's call": func(w *World) { w.Nodes[0].Do(func(Time) core.Effects { panic("a bug") }) },
		"while time passes": func(w *World) {
			w.After(0, func() { panic("a bug") })
			w.Run(Second)
		},
	}
	for name, play := range panics {
		w := New(t, Config{Founders: 2})
		if got := failureOf(w, func() { play(w) }); !strings.Contains(got, "panic: a bug") {
			t.Errorf("a panic %s ended with %q, want it to fail the run", name, got)
		}
	}
}

func TestEndlessRunFails(t *testing.T) {
	t.Parallel()
	const maxSteps = 2000
	loops := map[string]func(w *World){
		"an operator keeps restarting a node": func(w *World) {
			for range maxSteps {
				w.Nodes[0].Stop()
				w.Nodes[0].Start()
				w.Run(Minute)
			}
		},
		"a scenario waits without advancing time": func(w *World) {
			for range maxSteps + 1 {
				w.Until("nothing", Minute, func() bool { return true })
			}
		},
		"calls keep scheduling calls for the same instant": func(w *World) {
			for range maxSteps {
				w.After(0, func() { w.After(0, func() {}) })
			}
			w.Run(1)
		},
	}
	for name, loop := range loops {
		t.Run(name, func(t *testing.T) {
			w := New(t, Config{Founders: 2, MaxSteps: maxSteps})

			got := failureOf(w, func() { loop(w) })

			if !strings.Contains(got, "didn't end within 2000 steps") {
				t.Errorf("the run ended with %q, want it to exceed its steps", got)
			}
		})
	}
}
