package watchtower

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/pool"
)

// A Dir is the path to a directory of pool files. It implements [pool.Store], [pool.Mirror] and [http.Handler], and is
// safe for concurrent use. The contents aren't secret, so any web server can serve them too.
type Dir string

func (d Dir) path(name string) (string, error) {
	local, err := filepath.Localize(name)
	if err != nil || local == "." {
		return "", fmt.Errorf("%q is not a valid file name in the directory", name)
	}
	return filepath.Join(string(d), local), nil
}

// Fetch reads a file, failing if it's larger than limit bytes.
func (d Dir) Fetch(name string, limit int) ([]byte, error) {
	path, err := d.path(name)
	if err != nil {
		return nil, err
	}
	return durable.Read(path, int64(limit))
}

// Has reports whether a file exists.
func (d Dir) Has(name string) (bool, error) {
	path, err := d.path(name)
	if err != nil {
		return false, err
	}
	_, err = os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Put atomically writes or replaces a file, and returns once it's durable.
func (d Dir) Put(file pool.File) error {
	path, err := d.path(file.Name)
	if err != nil {
		return err
	}
	if err := durable.MakePublicDir(filepath.Dir(path)); err != nil {
		return err
	}
	return durable.Replace(path, file.Data, 0o644)
}

// Publish writes files in order, as a member does. It skips any that already have the right contents.
func (d Dir) Publish(files ...pool.File) error {
	for _, file := range files {
		if old, err := d.Fetch(file.Name, len(file.Data)); err == nil && bytes.Equal(old, file.Data) {
			continue
		}
		if err := d.Put(file); err != nil {
			return err
		}
	}
	return nil
}

// Remove deletes a file, or a directory and its contents.
func (d Dir) Remove(name string) error {
	path, err := d.path(name)
	if err != nil {
		return err
	}
	return os.RemoveAll(path)
}

// ServeHTTP serves the published files by name, such as /latest, and nothing else. It allows cross-origin requests. It
// doesn't let caches reuse a file, because it can't tell whether the file is damaged.
func (d Dir) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Access-Control-Allow-Origin", "*")
	header.Set("Cache-Control", "no-cache")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		header.Set("Allow", "GET, HEAD")
		http.Error(w, "the files are read-only", http.StatusMethodNotAllowed)
		return
	}

	name := strings.TrimPrefix(r.URL.Path, "/")
	if !pool.IsPublicName(name) {
		http.NotFound(w, r)
		return
	}
	file, err := os.Open(filepath.Join(string(d), filepath.FromSlash(name)))
	if errors.Is(err, fs.ErrNotExist) {
		http.NotFound(w, r)
		return
	}
	if err != nil {
		http.Error(w, "failed to read the file", http.StatusInternalServerError)
		return
	}
	defer file.Close()

	header.Set("X-Content-Type-Options", "nosniff")
	if name == pool.LatestName {
		header.Set("Content-Type", "text/plain")
	} else {
		header.Set("Content-Type", "application/octet-stream")
	}
	http.ServeContent(w, r, "", time.Time{}, file)
}
