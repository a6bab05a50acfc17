package daemon

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chaincfg/v2"

	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestAdviceForARefusedAddressNamesRPCAllowIP(t *testing.T) {
	refusals := map[string]http.HandlerFunc{
		"Bitcoin Core 31": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
		"Bitcoin Core 32": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	}
	for name, refuse := range refusals {
		t.Run(name, func(t *testing.T) {
			node := httptest.NewServer(refuse)
			defer node.Close()
			client := must.Get(rpc.New(rpc.Config{URL: node.URL, Params: &chaincfg.RegressionNetParams}))
			defer client.Close()

			err := client.Ready(t.Context())

			if got := ChainAdvice(err); !strings.Contains(got, "rpcallowip") {
				t.Errorf("ChainAdvice(%v) = %q, want it to name rpcallowip", err, got)
			}
		})
	}
}
