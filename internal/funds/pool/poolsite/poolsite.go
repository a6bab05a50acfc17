// Package poolsite serves a pool's public files and the miners' page.
//
// The handler only reads from a directory and from files embedded in the binary. Requests therefore never reach a
// member's event loop, and a watchtower can serve the same site as a member.
package poolsite

import (
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/frostfed/frostfed/internal/server/web"
	"github.com/frostfed/frostfed/pool"
)

// Handler serves the miners' page at / and the pool's files under their own names.
func Handler(files http.Handler) http.Handler {
	page := web.Miner()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
		if isRead && !pool.IsPublicName(strings.TrimPrefix(r.URL.Path, "/")) {
			page.ServeHTTP(w, r)
			return
		}
		r.Header.Del("Range") // Thousands of ranges would make the response much larger than the file.
		files.ServeHTTP(w, r)
	})
}

// Link returns the page's URL on listener. The URL includes the federation ID, so the page will reject files from any
// other federation.
func Link(listener net.Addr, federation [32]byte) string {
	return fmt.Sprintf("http://%v/#federation=%x", listener, federation)
}
