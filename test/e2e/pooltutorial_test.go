package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestGuidesPoolTutorial pastes the pool guide's tutorial into a shell, including its stub pool node, and then checks
// the miners' outputs in the Bitcoin node.
func TestGuidesPoolTutorial(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	r := newReader(t, "9610", "9611", "9612", "9613", "9614", "9615", "9616")
	tutorial := r.names.Replace(section(t, filepath.Join(guides, "pools.md"), "Pay your first miner"))
	blocks := fence.FindAllStringSubmatch(tutorial, -1)
	steps, cleanUp := blocks[:len(blocks)-1], blocks[len(blocks)-1][2]
	t.Cleanup(func() {
		r.run(t, "set +e\n"+cleanUp) // After a failure, some of the processes may not be running.
		if _, err := os.Stat(r.dir); err == nil {
			t.Errorf("%s still exists after the tutorial", r.dir)
		}
	})

	for _, block := range steps {
		switch language, text := block[1], block[2]; language {
		case "sh":
			r.run(t, text)
			r.dir = r.run(t, `printf %s "$TRIAL"`)
		case "go":
			must.Do(t, os.WriteFile(filepath.Join(r.dir, "stub.go"), []byte(text), 0o600))
		case "console":
			r.followTranscript(t, text)
		default:
			t.Fatalf("the tutorial has a %s block, which this test can't run", language)
		}
	}

	const maxFee = 0.0001
	for miner, earned := range map[string]float64{"ANN": 37.5, "BEN": 12.5} {
		var confirmed []struct{ Amount float64 }
		text := r.run(t, fmt.Sprintf(`bitcoin-cli listunspent 1 9999 "[\"$%s\"]"`, miner))
		must.Do(t, json.Unmarshal([]byte(text), &confirmed))
		if len(confirmed) != 1 || confirmed[0].Amount > earned || confirmed[0].Amount < earned-maxFee {
			t.Errorf("%s has the confirmed outputs %v, want one of %v BTC minus fees", miner, confirmed, earned)
		}
	}
}

// followTranscript runs a console block. If the block shows a command's output, the command is repeated until it prints
// that.
func (r *reader) followTranscript(t *testing.T, block string) {
	t.Helper()
	for _, step := range strings.Split("\n"+block, "\n$ ")[1:] {
		command, want, _ := strings.Cut(step, "\n")
		kit.Eventually(t, command, func(context.Context) error {
			if got := r.run(t, command); !shows(got, want) {
				return fmt.Errorf("got:\n%swant:\n%s", got, want)
			}
			return nil
		})
	}
}
