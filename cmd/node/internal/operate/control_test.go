package operate

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
)

func TestCallGivesUpOnAHungDaemon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := unlessHung(t.Context(), 0, func(ctx context.Context) (struct{}, error) {
			return <-ctx.Done(), ctx.Err()
		})
		if err == nil || !strings.Contains(err.Error(), "has not answered") {
			t.Errorf("error = %v, want one that says that the daemon has not answered", err)
		}
	})
}
