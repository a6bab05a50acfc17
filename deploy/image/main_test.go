package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// TestImage reads an image back as container tools do, and checks that it is reproducible.
func TestImage(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "1700000000")
	dir := t.TempDir()
	binary, first, second := filepath.Join(dir, "binary"), filepath.Join(dir, "first"), filepath.Join(dir, "second")
	if err := os.WriteFile(binary, []byte("a program"), 0o600); err != nil {
		t.Fatal(err)
	}

	if err := write(binary, "../../LICENSE", "arm64", "1.2.3", first); err != nil {
		t.Fatal(err)
	}
	for range 20 { // enough to notice a dependence on the order of a map
		if err := write(binary, "../../LICENSE", "arm64", "1.2.3", second); err != nil {
			t.Fatal(err)
		}
		// An unreadable file comes back empty, which fails the comparison.
		one, _ := os.ReadFile(first)
		two, _ := os.ReadFile(second)
		if len(one) == 0 || !bytes.Equal(one, two) {
			t.Fatalf("two images of %d and %d bytes differ", len(one), len(two))
		}
	}

	if _, err := tarball.ImageFromPath(first, new(name.MustParseReference("frostfed:latest").(name.Tag))); err != nil {
		t.Error(err)
	}
	image, err := tarball.ImageFromPath(first, new(name.MustParseReference("frostfed:1.2.3").(name.Tag)))
	if err != nil {
		t.Fatal(err)
	}
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if config.Architecture != "arm64" || config.Config.User != "65532:65532" {
		t.Errorf("the image is for %s and runs as %s, want arm64 and 65532:65532",
			config.Architecture, config.Config.User)
	}

	files := make(map[string]*tar.Header)
	bodies := make(map[string][]byte)
	r := tar.NewReader(mutate.Extract(image))
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		files[filepath.Clean(h.Name)] = h
		if bodies[h.Name], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}

	if !x509.NewCertPool().AppendCertsFromPEM(bodies["etc/ssl/certs/ca-certificates.crt"]) {
		t.Error("the image has no root certificates where Go looks for them")
	}
	if !bytes.Contains(bodies["usr/share/doc/frostfed/copyright"], []byte("Permission is hereby granted")) {
		t.Error("the image is missing the licenses")
	}
	if f := files["usr/bin/frostfed"]; f == nil || f.Mode != 0o755 || f.Size != int64(len("a program")) {
		t.Errorf("the binary is %+v, want the input file with mode 0755", f)
	}
	if f := files["var/lib/frostfed"]; f == nil || f.Mode != 0o700 || f.Uid != user {
		t.Errorf("the data directory is %+v, want mode 0700 and user %d", f, user)
	}
}
