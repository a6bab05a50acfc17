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
	"github.com/frostfed/frostfed/test/testutil/must"
)

func TestHashingShowsProgressAndCanBeInterrupted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	content := append(make([]byte, 17<<20), 1)
	must.Do(t, os.WriteFile(path, content, 0o600))

	ctx, cancel := context.WithCancel(t.Context())
	var progress strings.Builder
	got, err := cli.HashFile(ctx, path, &progress)
	must.Do(t, err)
	if want := sha256.Sum256(content); !bytes.Equal(got, want[:]) {
		t.Errorf("the hash is %x, want %x", got, want)
	}
	if !strings.Contains(progress.String(), "16 of 17") {
		t.Errorf("the progress is %q, want 16 of 17 MB", &progress)
	}

	cancel()
	if _, err := cli.HashFile(ctx, path, &progress); !errors.Is(err, context.Canceled) {
		t.Errorf("after an interruption: %v, want context.Canceled", err)
	}
}
