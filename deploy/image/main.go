// Command image packages the frostfed binary as a container image for 'docker load' or 'podman load'. The image doesn't
// contain a shell or any other programs. The output is reproducible given the same inputs and timestamp.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the conventional ID of the unprivileged user in container images.
const user = 65532

func main() {
	if len(os.Args) != 6 {
		fmt.Fprintln(os.Stderr, "usage: SOURCE_DATE_EPOCH=SECONDS image BINARY LICENSES ARCH VERSION FILE")
		os.Exit(2)
	}
	if err := write(os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

// write packages a static Linux binary and its license file as an image at path to. All timestamps are set to
// SOURCE_DATE_EPOCH.
func write(binary, licenses, arch, version, to string) error {
	program, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	notices, err := os.ReadFile(licenses)
	if err != nil {
		return err
	}
	seconds, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	created := time.Unix(seconds, 0).UTC()

	archive, err := files(program, notices, created)
	if err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(archive)), nil
	})
	if err != nil {
		return err
	}
	image, err := mutate.AppendLayers(empty.Image, layer)
	if err != nil {
		return err
	}

	config, err := image.ConfigFile()
	if err != nil {
		return err
	}
	config = config.DeepCopy()
	config.OS = "linux"
	config.Architecture = arch
	config.Created = v1.Time{Time: created}
	config.History = []v1.History{{Created: config.Created, CreatedBy: "frostfed " + version}}
	config.Config = v1.Config{
		User: fmt.Sprintf("%d:%[1]d", user),
		Env: []string{
			"PATH=/usr/bin",
			"FROSTFED_DIR=/var/lib/frostfed/member",
			"FROSTFED_PASSPHRASE_FILE=/etc/frostfed/passphrase",
		},
		Entrypoint:   []string{"/usr/bin/frostfed"},
		Cmd:          []string{"run"},
		ExposedPorts: map[string]struct{}{"9470/tcp": {}},
		Volumes:      map[string]struct{}{"/var/lib/frostfed": {}},
		Labels: map[string]string{
			"org.opencontainers.image.title":   "frostfed",
			"org.opencontainers.image.version": version,
		},
	}

	image, err = mutate.ConfigFile(image, config)
	if err != nil {
		return err
	}

	tags := make(map[name.Tag]v1.Image)
	for _, suffix := range []string{version, "latest"} {
		tag, err := name.NewTag("frostfed:" + suffix)
		if err != nil {
			return err
		}
		// Give each tag its own manifest entry. The entries are sorted, but the tags within one are in random order.
		tags[tag] = &struct{ v1.Image }{image}
	}
	return tarball.MultiWriteToFile(to, tags)
}

// rootCertificates returns Mozilla's root certificates in PEM format. They come from a Go module, since using the build
// machine's would make the image vary between machines.
func rootCertificates() []byte {
	var file []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM can't express that a root is distrusted after a certain date.
			file = append(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return file
}

// files returns the image's file system as a tar archive. New volumes inherit the owner and mode of /var/lib/frostfed.
func files(program, notices []byte, modified time.Time) ([]byte, error) {
	entries := []struct {
		name string
		mode int64
		user int
		body []byte // nil for a directory
	}{
		{"etc/", 0o755, 0, nil},
		{"etc/passwd", 0o644, 0, fmt.Appendf(nil, "root:x:0:0:::\nfrostfed:x:%d:%[1]d::/var/lib/frostfed:\n", user)},
		{"etc/ssl/", 0o755, 0, nil},
		{"etc/ssl/certs/", 0o755, 0, nil},
		{"etc/ssl/certs/ca-certificates.crt", 0o644, 0, rootCertificates()},
		{"tmp/", 0o1777, 0, nil},
		{"usr/", 0o755, 0, nil},
		{"usr/bin/", 0o755, 0, nil},
		{"usr/bin/frostfed", 0o755, 0, program},
		{"usr/share/", 0o755, 0, nil},
		{"usr/share/doc/", 0o755, 0, nil},
		{"usr/share/doc/frostfed/", 0o755, 0, nil},
		{"usr/share/doc/frostfed/copyright", 0o644, 0, notices},
		{"var/", 0o755, 0, nil},
		{"var/lib/", 0o755, 0, nil},
		{"var/lib/frostfed/", 0o700, user, nil},
	}

	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range entries {
		header := &tar.Header{
			Name:     f.name,
			Mode:     f.mode,
			Uid:      f.user,
			Gid:      f.user,
			ModTime:  modified,
			Size:     int64(len(f.body)),
			Typeflag: tar.TypeReg,
		}
		if f.body == nil {
			header.Typeflag = tar.TypeDir
		}

		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.body); err != nil {
			return nil, err
		}
	}

	if err := w.Close(); err != nil {
		return nil, err
	}
	return archive.Bytes(), nil
}
