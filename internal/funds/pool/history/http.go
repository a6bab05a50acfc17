package history

import (
	"encoding/json"
	"net/http"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/pool"
)

// Pattern is the [http.ServeMux] pattern under which a [History] must be served.
const Pattern = "GET /history/{miner...}"

// A response is specified in docs/spec/funds/pool-files.md.
type response struct {
	Status string `json:"status"`
	*minerHistory
}

// A minerHistory leaves out the miner's other balances, because the pool's signed files have them.
type minerHistory struct {
	Height   bitcoin.Height `json:"height"`
	Time     int64          `json:"time"`
	Start    bitcoin.Height `json:"startHeight"`
	InFlight bitcoin.Sat    `json:"inFlightSat,string"`
	Payments []Payment      `json:"payments"`
}

// ServeHTTP serves a miner's payments to anyone. It only reads the latest view, so requests never reach the event loop
// or the disk. The view may be old if either of those hangs, which is why the response is dated.
func (h *History) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code, body := h.lookUp(r.PathValue("miner"))
	header := w.Header()
	header.Set("Access-Control-Allow-Origin", "*")
	header.Set("Cache-Control", "no-cache")
	header.Set("Content-Type", "application/json")
	header.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client is gone
}

func (h *History) lookUp(login string) (code int, body response) {
	id := pool.ParseAccount(h.cfg.Network, login)
	if id == pool.NoAccount {
		return http.StatusBadRequest, response{Status: "malformed_address"}
	}
	view := h.view.Load()
	if !view.IsAvailable || h.hasLeft.Load() {
		return http.StatusServiceUnavailable, response{Status: "no_history"}
	}

	b := view.Balances.Of(id)
	found := &minerHistory{
		Height:   view.Height,
		Time:     view.Time,
		Start:    view.Start,
		InFlight: b.InFlight,
		Payments: view.Payments(id),
	}
	if b.Provisional+b.Credited+b.InFlight == 0 && len(found.Payments) == 0 {
		return http.StatusOK, response{"unknown_miner", found}
	}
	return http.StatusOK, response{"ok", found}
}
