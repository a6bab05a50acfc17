package poolnode

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestErrorsHoldNoKeyOfTheURL(t *testing.T) {
	const key = "secret-key"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, fmt.Sprintf(`{"error":%q}`, r.RequestURI), http.StatusBadRequest)
	}))
	defer server.Close()
	n, err := newNode(server.URL + "/" + key)
	if err != nil {
		t.Fatal(err)
	}
	for _, state := range []string{"repeats the request", "is down"} {
		if _, err := n.get(t.Context(), 1000, "/payout", nil); err == nil || strings.Contains(err.Error(), key) {
			t.Errorf("a node that %s: error %v, want an error without %q", state, err, key)
		}
		server.Close()
	}
}
