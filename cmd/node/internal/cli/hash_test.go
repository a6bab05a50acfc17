package cli_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestHashingShowsProgressAndCanBeInterrupted(t *testing.T) {
	path, content := filepath.Join(t.TempDir(), "file"), append(make([]byte, 17<<20), 1)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var progress strings.Builder
	got, err := cli.HashFile(ctx, path, &progress)
	if want := sha256.Sum256(content); !bytes.Equal(got, want[:]) || !strings.Contains(progress.String(), "16 of 17") {
		t.Errorf("got %x, %v and the progress %q; want %x and 16 of 17 MB", got, err, &progress, want)
	}
	cancel()
	if _, err := cli.HashFile(ctx, path, &progress); !errors.Is(err, context.Canceled) {
		t.Errorf("after an interruption: %v", err)
	}
}
