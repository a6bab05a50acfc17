package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestOneOfFourLeavesAndStopsAtOnce checks rule membership-12. The operators only run commands that were on screen.
func TestOneOfFourLeavesAndStopsAtOnce(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	h := createHubs(t, "abcd", "e", nil, "--leave-timeout", "20")
	leaver, newcomer := h.nodes['d'], h.nodes['e']
	h.newKey("before")
	h.mineUntilShown(`^d +locked`, "bond", "status")

	screen := leaver.Run("member", "leave", "--yes")
	const answer = `(?s)can be shut down.*'frostfed (admin stop)'.*backup.*bond goes to (\w+).*at block (\d+)`
	told := regexp.MustCompile(answer).FindStringSubmatch(screen)
	if told == nil || told[2] != daemons.Payee("d") {
		t.Fatalf("the leaver wasn't told to stop, what to keep, and where and when its bond returns:\n%s", screen)
	}
	leaver.Run(strings.Fields(told[1])...)
	if code, log := leaver.Ended(); code != 0 {
		t.Fatalf("the leaver's exit code = %d, want 0:\n%s", code, log)
	}
	h.Members, h.seated = h.Members[:3], "abc"

	// The others hear about it once, and a rotation doesn't start.
	health := h.front.Await(`(?s)^(health +critical: d left and can't be reached.*?)\nfederation `, "status")[1]
	if n := len(regexp.MustCompile(`(?m)^\w.*\bd\b`).FindAllString(health, -1)); n != 1 {
		t.Errorf("the status has %d findings about the leaver, want 1:\n%s", n, health)
	}
	if _, err := h.front.Try("key", "rotate"); err == nil || !strings.Contains(err.Error(), "--replace d") {
		t.Errorf("key rotate: %v, want a refusal with the command that replaces the leaver", err)
	}

	// They create a key, sign with both keys, pay, and return the bond while the seat is still empty.
	for _, m := range h.Members {
		m.Run("key", "create", "after", "--suite", "ed25519")
	}
	h.workUntil("a payout confirms without the leaver", func() bool { return true })
	h.mineUntilShown(`^d +refunded`, "bond", "status")
	var height int
	h.check("count the blocks", h.Node.Call(t.Context(), &height, "getblockcount"))
	if due := must.Get(strconv.Atoi(told[3])); height < due {
		t.Errorf("the bond came back at block %d, but the leaver was told %d", height, due)
	}
	h.newKey("after")
	h.work()

	advice := h.front.Await(`^NOTICE: d has asked to leave.*\n.*\n +frostfed (.*)\n.*\n +frostfed (.*)`, "status")
	newcomer.Run("join", strings.TrimSpace(h.front.Run(strings.Fields(advice[1])...)))
	newcomer.Start()
	for _, m := range h.Members {
		m.Run(strings.Fields(strings.Replace(advice[2], "CARD", newcomer.Card().String(), 1) + " --yes")...)
	}
	h.deposit('e')
	h.awaitSeats("abce")

	// With one founder off, everything needs the newcomer's vote and shares.
	h.nodes['c'].Kill()
	h.Members = []*daemons.Member{h.nodes['a'], h.nodes['b'], newcomer}
	h.work()
	h.mineUntilSettled()
	h.WantPaidOnce(h.payouts...)
	h.auditBonds()
}

// mineUntilShown mines one block at a time until a command's output matches pattern.
func (h *hubs) mineUntilShown(pattern string, args ...string) {
	h.T.Helper()
	kit.Eventually(h.T, "the output matches "+pattern, func(context.Context) error {
		h.Mine(1)
		if output := h.front.Run(args...); !regexp.MustCompile("(?m)" + pattern).MatchString(output) {
			return fmt.Errorf("it prints:\n%s", output)
		}
		return nil
	})
}
