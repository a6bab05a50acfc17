package web

import "net/http"

// Miner serves the page for the miners of a pool at /, and the files that it needs. The page fetches the pool's public
// files from beside itself, and verifies them in the browser.
func Miner() http.Handler { return serve("miner.html") }
