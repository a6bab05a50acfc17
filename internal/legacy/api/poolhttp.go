package api

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/internal/legacy/web"
	"github.com/frostfed/frostfed/protocols"
)

// PoolHandler serves what pool nodes and miners may read, and nothing else:
//
//	/                          page for miners, which reads and checks what follows
//	/pool/address?height=H     address that a coinbase at that height pays; 503 while there is none
//	/pool                      balances and coins, as GetPool answers
//	/pool/coins                the same, with those coins only that cover the balances
//	/pool/rewards              the same, with those coins only that blocks paid, also while members do not agree on their owners
//	/pool/paydays              as ListPaydays answers
//	/pool/miners/ADDRESS       as GetMiner answers
//	/pool/balances.csv         address,sats of all miners
//	/pool/wills/TXID:INDEX     as GetWill answers
//	/pool/wills/TXID:INDEX/1   its cheapest transaction in hex, and those that follow it, each on a line; /2 and /3 are dearer
//
// Each call returns a handler with budgets of its own.
func PoolHandler(deps Deps) http.Handler {
	s := &service{Deps: deps}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /pool/balances.csv", s.balances)
	coins := func(keep func(*v1.PoolCoin) bool) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			res, err := s.GetPool(r.Context(), connect.NewRequest(&v1.GetPoolRequest{}))
			if err == nil {
				res.Msg.Coins = slices.DeleteFunc(res.Msg.Coins, func(c *v1.PoolCoin) bool { return !keep(c) })
			}
			reply(w, res, err)
		}
	}
	mux.HandleFunc("GET /pool", coins(func(*v1.PoolCoin) bool { return true }))
	mux.HandleFunc("GET /pool/coins", coins(func(c *v1.PoolCoin) bool { return c.Accounts > 0 && c.State != string(federation.PoolOpen) }))
	mux.HandleFunc("GET /pool/rewards", coins(func(c *v1.PoolCoin) bool { return c.Reward }))
	mux.HandleFunc("GET /pool/paydays", func(w http.ResponseWriter, r *http.Request) {
		res, err := s.ListPaydays(r.Context(), connect.NewRequest(&v1.ListPaydaysRequest{}))
		reply(w, res, err)
	})
	mux.HandleFunc("GET /pool/miners/{address}", func(w http.ResponseWriter, r *http.Request) {
		res, err := s.GetMiner(r.Context(), connect.NewRequest(&v1.GetMinerRequest{Address: r.PathValue("address")}))
		reply(w, res, err)
	})
	will := func(r *http.Request) (*connect.Response[v1.GetWillResponse], error) {
		return s.GetWill(r.Context(), connect.NewRequest(&v1.GetWillRequest{Outpoint: r.PathValue("outpoint")}))
	}
	mux.HandleFunc("GET /pool/wills/{outpoint}", func(w http.ResponseWriter, r *http.Request) {
		res, err := will(r)
		if err == nil { // it never changes, and for 100,000 miners takes a second to make
			w.Header().Set("Cache-Control", "public, max-age=86400")
		}
		reply(w, res, err)
	})
	mux.HandleFunc("GET /pool/wills/{outpoint}/{rung}", func(w http.ResponseWriter, r *http.Request) {
		res, err := will(r)
		n, bad := strconv.Atoi(r.PathValue("rung"))
		if err == nil && (bad != nil || n < 1 || n > len(res.Msg.Rungs)) {
			err = connect.NewError(connect.CodeNotFound, errNoRung)
		}
		if err != nil {
			reply(w, res, err)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		rung := res.Msg.Rungs[n-1]
		_, _ = fmt.Fprintln(w, strings.Join(append([]string{rung.Transaction}, rung.More...), "\n")) // the caller may be gone
	})
	// The address has a budget of its own, so that it never waits behind a last will.
	data := httpd.Paced(maxDataCost, mux)
	root := http.NewServeMux()
	root.Handle("GET /", web.Miner())
	root.Handle("GET /pool/address", httpd.Paced(maxAddressCost, http.HandlerFunc(s.poolAddress)))
	root.Handle("GET /pool", data)
	root.Handle("GET /pool/", data)
	return root
}

// The most time that a request is charged, see httpd.Paced. A last will for 100,000 miners takes two seconds.
const (
	maxAddressCost = 10 * time.Millisecond
	maxDataCost    = 5 * time.Second
)

// reply writes a message of the API, or an error with its status.
func reply[M any, P interface {
	*M
	proto.Message
}](w http.ResponseWriter, res *connect.Response[M], err error) {
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		status := http.StatusServiceUnavailable
		switch connect.CodeOf(err) {
		case connect.CodeNotFound:
			status = http.StatusNotFound
		case connect.CodeInvalidArgument:
			status = http.StatusBadRequest
		}
		w.WriteHeader(status)
		said := map[string]string{"error": err.Error()}
		if failed := new(connect.Error); errors.As(err, &failed) {
			said["error"] = failed.Message() // the status has the code
		}
		if text := hint.Of(err); text != "" {
			said["hint"] = text
		}
		said["error"] = clip(said["error"], maxErrorText)
		_ = json.NewEncoder(w).Encode(said) // the caller may be gone
		return
	}
	body, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(P(res.Msg))
	if err != nil {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(body)
}

// poolAddress is for software that makes block templates: it asks again for each.
func (s *service) poolAddress(w http.ResponseWriter, r *http.Request) {
	var height uint64 // 0: the next block
	if text := r.URL.Query().Get("height"); text != "" {
		var err error
		if height, err = strconv.ParseUint(text, 10, 32); err != nil {
			reply[v1.GetPoolResponse](w, nil, connect.NewError(connect.CodeInvalidArgument, errHeight))
			return
		}
	}
	address, err := poolAddressAt(r.Context(), s.Deps, bitcoin.Height(height))
	if err != nil {
		reply[v1.GetPoolResponse](w, nil, asError(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(address) // the caller may be gone
}

func (s *service) balances(w http.ResponseWriter, r *http.Request) {
	var balances pool.Table
	if err := s.Daemon.View(r.Context(), func(_ protocols.Time, core *federation.Core) { balances = core.Balances() }); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/csv")
	out := csv.NewWriter(w)
	_ = out.Write([]string{"address", "sats"})
	for _, a := range balances {
		if address, err := bitcoin.EncodeAddress(s.Network, []byte(a.Script)); err == nil {
			_ = out.Write([]string{address, strconv.FormatInt(int64(a.Amount), 10)})
		}
	}
	out.Flush()
}
