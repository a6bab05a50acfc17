package main

import (
	"context"
	"fmt"
	"testing"
	"time"
)

func TestAnyThresholdSigns(t *testing.T) {
	for _, size := range [][2]int{{1, 2}, {2, 5}, {3, 3}} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := run(ctx, t.Output(), size[0], size[1]); err != nil {
				t.Error(err)
			}
		})
	}
}
