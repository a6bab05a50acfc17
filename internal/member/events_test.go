package member

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A logBuffer collects log output. It's safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(line)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func TestOldEventsAreMarkedInTheLogAndStillPublished(t *testing.T) {
	for name, isRestored := range map[string]bool{"restarted": false, "restored": true} {
		t.Run(name, func(t *testing.T) {
			inFederation(t, func(t *testing.T, f *federation) { testOldEvents(t, f, isRestored) })
		})
	}
}

func testOldEvents(t *testing.T, f *federation, isRestored bool) {
	alice := f.nodes[0]
	dave := f.nodes[3]
	pauseAlice := func(reason string) {
		f.each(f.nodes[:1], func(ctx context.Context, _ *testNode) error { return alice.Pause(ctx, reason) })
		f.pass()
	}

	// Dave is offline when Alice first pauses.
	dave.stopLoop()
	pauseAlice("old")

	var log logBuffer
	f.configure = func(cfg *LoopConfig) {
		cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		cfg.Core.Restored = isRestored
		if isRestored {
			cfg.Records = nil
		}
	}
	var invitation *membership.Invitation
	if isRestored {
		founders := f.charter.Founders
		invitation = must.Get(membership.NewInvitation(f.charter, 0, founders, alice.Card.NodeID(), nil))
	}
	f.start(3, invitation)
	events := dave.Subscribe(t.Context())
	must.Do(t, dave.Ready(f.context()))
	f.pass()
	pauseAlice("new")

	for _, want := range []string{
		`level=WARN msg="catching up: ` + escaped(pause.Describe(alice.Card.Name, "old")),
		`level=WARN msg="` + escaped(pause.Describe(alice.Card.Name, "new")),
	} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log doesn't contain %q:\n%s", want, &log)
		}
	}

	var reasons []string
	for len(events) > 0 {
		if changed, ok := (<-events).Value.(pause.Changed); ok {
			reasons = append(reasons, changed.Reason)
		}
	}
	if got := strings.Join(reasons, ", "); got != "old, new" {
		t.Errorf("the subscriber saw the pauses %q, want old, new", got)
	}
}

func escaped(text string) string { return strings.ReplaceAll(text, `"`, `\"`) }
