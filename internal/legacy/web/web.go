// Package web has the two pages of a member: one for its operator, one for the miners of a pool.
//
// They are plain files that a browser runs as they are. Nobody needs a build or npm, and no page
// asks another host for anything. Libraries are in lib, as their authors publish them; a test
// compares their checksums.
package web

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"
)

//go:embed member.html miner.html favicon.svg css js all:lib
var files embed.FS

// Policy is the content security policy of both pages. They repeat it in a <meta>, for a proxy that
// drops headers; frame-ancestors has no effect there.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
	"form-action 'none'; require-trusted-types-for 'script'; trusted-types lit-html"

// Miner serves the page for miners at /, and the files that it needs.
func Miner() http.Handler { return serve("miner.html") }

// Member serves the page for the operator at /, and the files that it needs.
func Member() http.Handler { return serve("member.html") }

// A file is one of the embedded files, ready to be sent.
type file struct {
	content []byte
	etag    string
}

// loaded has the files by name. Anybody can ask for them, so a request must not have to copy or hash one.
var loaded = sync.OnceValue(func() map[string]file {
	all := make(map[string]file)
	// Embedded files can always be read, so an error means that the name is a folder.
	_ = fs.WalkDir(files, ".", func(name string, _ fs.DirEntry, _ error) error {
		if content, err := fs.ReadFile(files, name); err == nil {
			all[name] = file{content, fmt.Sprintf(`"%x"`, sha256.Sum256(content))}
		}
		return nil
	})
	return all
})

func serve(page string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/")
		if name == "" {
			name = page
		} else if strings.HasSuffix(name, ".html") {
			http.NotFound(w, r) // each listener has one page
			return
		}
		f, ok := loaded()[name]
		if !ok {
			http.NotFound(w, r)
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", Policy+"; frame-ancestors 'none'")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache") // the page of a newer version needs its own files
		h.Set("ETag", f.etag)
		r.Header.Del("Range") // thousands of ranges would make the response much larger than the file
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(f.content))
	})
}
