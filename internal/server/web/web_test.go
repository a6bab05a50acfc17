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

// libraries holds the checksums. After an update, compare the file with its authors' release before you change one.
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

func TestLibrariesAreAsPublished(t *testing.T) {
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

func get(path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	Member().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

func TestMembersPageHasThePolicyInItsHeaderAndItsText(t *testing.T) {
	page := get("/")
	if got, want := page.Header().Get("Content-Security-Policy"), Policy+"; frame-ancestors 'none'"; got != want {
		t.Errorf("policy = %q, want %q", got, want)
	}
	if !strings.Contains(page.Body.String(), `content="`+Policy+`"`) {
		t.Error("member.html does not repeat the policy")
	}
}

func TestOnlyAssetsAreServedBesideThePage(t *testing.T) {
	for path, want := range map[string]string{
		"/js/member/state.js": "text/javascript", "/css/frost.css": "text/css",
		"/favicon.svg": "image/svg+xml", "/lib/inter.woff2": "font/woff2",
	} {
		w := get(path)
		if got := w.Header().Get("Content-Type"); w.Code != http.StatusOK || !strings.HasPrefix(got, want) {
			t.Errorf("GET %s = %d with the type %s, want 200 with %s", path, w.Code, got, want)
		}
	}
	for _, path := range []string{"/member.html", "/miner.html", "/js", "/js/", "/../web.go", "//js/api.js"} {
		if w := get(path); w.Code != http.StatusNotFound {
			t.Errorf("GET %s = %d, want 404", path, w.Code)
		}
	}
}
