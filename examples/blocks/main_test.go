package main

import (
	"context"
	"fmt"
	"testing"
	"time"
)

func TestAnyThresholdSigns(t *testing.T) {
	sizes := []struct{ threshold, parties int }{{1, 2}, {2, 5}, {3, 3}}
	for _, size := range sizes {
		t.Run(fmt.Sprintf("%d of %d", size.threshold, size.parties), func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := run(ctx, t.Output(), size.threshold, size.parties); err != nil {
				t.Error(err)
			}
		})
	}
}
