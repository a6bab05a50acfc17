package member

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestEnsureFindsAnExistingKeyWheneverGetDoes checks rule keys-11 on a member that restarts without a quorum.
func TestEnsureFindsAnExistingKeyWheneverGetDoes(t *testing.T) {
	majority := KeySpec{Options: keys.Options{Majority: true}}
	calls := map[string]func(context.Context, Keys) (keys.Key, error){
		"Get":    func(ctx context.Context, ks Keys) (keys.Key, error) { return ks.Get(ctx, "key") },
		"Ensure": func(ctx context.Context, ks Keys) (keys.Key, error) { return ks.Ensure(ctx, "key", majority) },
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			inFederation(t, func(t *testing.T, f *federation) {
				f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
					_, err := n.Keys().Ensure(ctx, "key", majority)
					return err
				})
				for _, n := range f.nodes[:4] {
					n.stopLoop()
				}
				f.start(0, nil)
				start := time.Now()
				briefly, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()

				_, earlyErr := call(briefly, f.nodes[0].Keys())
				key, err := call(f.context(), f.nodes[0].Keys())

				text := fmt.Sprint(earlyErr)
				if !strings.HasSuffix(text, "five seconds") || strings.Contains(text, ";") {
					t.Errorf("the error after a second is %q, want only the wait for newer entries", text)
				}
				must.Do(t, err)
				if !key.Usable {
					t.Errorf("key = %+v, want a usable one", key)
				}
				if waited := time.Since(start).Round(time.Second); waited != 5*time.Second {
					t.Errorf("the call waited %v for newer entries, want 5s", waited)
				}
			})
		})
	}
}
