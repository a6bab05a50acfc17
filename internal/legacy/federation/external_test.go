//go:build legacy

package federation

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/policy"
)

// A command that keeps running repeats the ID that it read, and the daemon compares that ID with AskExternal.Request.
func TestLongRunningCommandCanApproveEveryKindOfRequest(t *testing.T) {
	t.Parallel()
	for kind, propose := range map[string]func(w *world){
		"payout":      func(w *world) { w.addList(payouts(t, "week 1", 3, 10_000), 0) },
		"transaction": func(w *world) { w.signPSBT(0, w.foreignTx(1, 500, w.address(0, "main").Script), false) },
		"message":     func(w *world) { w.signs(0, "main", "release 1.0") },
	} {
		w := treasured(t, 4, 1, judgedByCommand)
		propose(w)
		ask := decisionsOf[AskExternal](w, 0)[0]
		var input policy.ExternalRequest
		if err := json.Unmarshal(ask.Input, &input); err != nil || input.Kind != kind {
			t.Fatalf("the command's input is %s (error %v), want a %s", ask.Input, err, kind)
		}
		answer := fmt.Sprintf(`{"request": %q, "allow": true}`, input.Request)
		if verdict := policy.ExternalLine(ask.Request, []byte(answer)); !verdict.Allow {
			t.Errorf("the answer %s to a %s gave %v, want approval", answer, kind, verdict)
		}
	}
}
