package rpc

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
)

func TestRelayPolicyReportsWhichNodesEnforceTRUC(t *testing.T) {
	const knots = `{"version":290400,"subversion":"/Satoshi:29.4.0/Knots:20260508/"}`
	for _, test := range []struct {
		name, software, mempool string
		want                    bool
	}{
		{"Core 27", `{"version":270200,"subversion":"/Satoshi:27.2.0/"}`, `{}`, false},
		{"Core 28", `{"version":280000,"subversion":"/Satoshi:28.0.0/"}`, `{}`, true},
		{"Knots by default", knots, `{"truc_policy":"accept"}`, false},
		{"Knots without truc_policy", knots, `{}`, false},
		{"Knots that enforces", knots, `{"truc_policy":"enforce"}`, true},
	} {
		c := fakeNode(t, map[string]string{
			"getnetworkinfo": test.software, "getmempoolinfo": test.mempool, "estimatesmartfee": `{}`,
		})
		got, err := c.RelayPolicy(t.Context(), 3)
		if err != nil || got != (chain.RelayPolicy{EnforcesTRUC: test.want}) {
			t.Errorf("%s: policy = %+v, %v, want EnforcesTRUC %v and no estimate", test.name, got, err, test.want)
		}
	}
}

func TestRelayPolicyOnlyReportsNoPeersIfTheNodeSaysSo(t *testing.T) {
	for info, want := range map[string]bool{`{"connections":0}`: true, `{"connections":1}`: false, `{}`: false} {
		c := fakeNode(t, map[string]string{"getnetworkinfo": info, "getmempoolinfo": `{}`, "estimatesmartfee": `{}`})
		if got, err := c.RelayPolicy(t.Context(), 3); err != nil || got.HasNoPeers != want {
			t.Errorf("%s: policy = %+v, %v, want HasNoPeers %t", info, got, err, want)
		}
	}
}

func TestEstimateIsAtLeastTheFloorOfTheMempool(t *testing.T) {
	for _, test := range []struct {
		estimate, floor string // BTC per 1,000 vB
		want            bitcoin.SatPerKWU
	}{
		{`{"feerate":0.00002}`, "0.00001", 500},
		{`{"feerate":0.00002}`, "0.00008", 2000},
		{`{"feerate":0.000002}`, "0.000005", 125},
		{`{}`, "0.00008", 2000},
		{`{}`, "0.00001", 0},
	} {
		c := fakeNode(t, map[string]string{
			"estimatesmartfee": test.estimate,
			"getmempoolinfo":   `{"minrelaytxfee":0.00001,"mempoolminfee":` + test.floor + `}`,
		})
		if got, err := c.RelayPolicy(t.Context(), 3); err != nil || got.FeeRate != test.want {
			t.Errorf("%+v: rate = %v, %v", test, got.FeeRate, err)
		}
	}
}

func TestBtcdGivesItsOwnEstimate(t *testing.T) {
	for estimate, want := range map[string]bitcoin.SatPerKWU{"0.0001": 2500, "1e-6": 250, "0": 0, "-1": 0} {
		c := fakeNode(t, map[string]string{"estimatefee": estimate})
		c.node = &identity{hasSmartFee: false}
		if got, err := c.RelayPolicy(t.Context(), 3); err != nil || got != (chain.RelayPolicy{FeeRate: want}) {
			t.Errorf("estimatefee %s: policy = %+v, %v, want %v and no TRUC", estimate, got, err, want)
		}
	}
}
