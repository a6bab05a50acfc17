package logging

import (
	"log/slog"
	"runtime/debug"
	"strings"
	"testing"
)

//go:noinline
func holding(secret uint64, f func()) uint64 {
	f()
	return secret
}

func TestStacksOmitArguments(t *testing.T) {
	const secret, printed = 0x5ec2e75ec2e7, "0x5ec2e75ec2e7"
	var plain, own, all string
	holding(secret, func() {
		plain = string(debug.Stack())
		own = Stack(false)
		all = Stack(true)
	})
	var recovered strings.Builder
	_ = Catch(slog.New(slog.NewTextHandler(&recovered, nil)), "test", func() error {
		holding(secret, func() { panic("oops") })
		return nil
	})

	if !strings.Contains(plain, printed) {
		t.Fatalf("the runtime's own trace omits the argument, so this test proves nothing:\n%s", plain)
	}
	for name, trace := range map[string]string{"own": own, "all": all, "recovered": recovered.String()} {
		if strings.Contains(trace, printed) || !strings.Contains(trace, "logging.holding(...)") {
			t.Errorf("the %s trace should list the call without its arguments:\n%s", name, trace)
		}
	}
}
