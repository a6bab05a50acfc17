package web

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// After an update, compare a library with what its authors publish, and write its checksum here.
var libraries = map[string]string{
	"lib/LICENSES.txt":    "b92960212ba7801259739dfe531d67ee27ef1cadd4c6d7b115704b2f703aa5c2",
	"lib/base.js":         "4bd334e6606db7216143c7bffbc5c00716d2c137744a0c48b51495fa6d05444a",
	"lib/ed25519.js":      "a4f631d1876b5d9e43a86cd71194ca27b5e1451edf4ba4db9a418f40a475569a",
	"lib/hashes/_md.js":   "42e514786ef8c7f68c07c9c421a3163541106fd1bec17b97ca3237335cce1807",
	"lib/hashes/_u64.js":  "7d77cd3ac53dff972d8b1287c179a704c073f1699c9b9ecb701bec6d37d29c04",
	"lib/hashes/sha2.js":  "795faf0867cf58ba80587d2b0e717228c75522b45fed04859745e0e5dec69ee6",
	"lib/hashes/utils.js": "5b3845842f4fb7c85cf33eb1071ed1d8db73a7405a72e17223c1d74b6e78f212",
	"lib/inter.woff2":     "7607354f1c7c3affaa83d5efbc70b35528d5f4a9d2976f5537c21a5ffc9caa90",
	"lib/lit-html.js":     "22115ca1002e4afc0dd2cb208f28d9c71a577a8989d4185028e26b29676e7842",
	"lib/secp256k1.js":    "ba5aadb469e9208f2da1c9878ab6bb93d2c894f84e6c7ebf9dbf9462741b9fb7",
}

func TestLibraries(t *testing.T) {
	found := 0
	if err := fs.WalkDir(files, "lib", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		found++
		content, err := fs.ReadFile(files, path)
		if sum := fmt.Sprintf("%x", sha256.Sum256(content)); sum != libraries[path] {
			t.Errorf("%s has the checksum %s", path, sum)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if found != len(libraries) {
		t.Errorf("%d files of libraries, want %d", found, len(libraries))
	}
}

func TestPages(t *testing.T) {
	for name, handler := range map[string]http.Handler{"member.html": Member()} {
		get := func(path string) *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			return w
		}
		page := get("/")
		if policy := page.Header().Get("Content-Security-Policy"); policy != Policy+"; frame-ancestors 'none'" {
			t.Errorf("%s: policy %q", name, policy)
		}
		if !strings.Contains(page.Body.String(), `content="`+Policy+`"`) {
			t.Errorf("%s does not repeat the policy", name)
		}
		for path, kind := range map[string]string{"/js/format.js": "text/javascript", "/css/frost.css": "text/css", "/favicon.svg": "image/svg+xml", "/lib/inter.woff2": "font/woff2"} {
			if w := get(path); w.Code != http.StatusOK || !strings.HasPrefix(w.Header().Get("Content-Type"), kind) {
				t.Errorf("%s: %s: status %d, type %s", name, path, w.Code, w.Header().Get("Content-Type"))
			}
		}
		for _, path := range []string{"/member.html", "/miner.html", "/js", "/js/", "/web.go", "/../web.go", "//js/check.js"} {
			if w := get(path); w.Code != http.StatusNotFound {
				t.Errorf("%s: %s: status %d", name, path, w.Code)
			}
		}
	}
}
