package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/legacy/agree"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// readyTimeout is how long the daemon's loop may take to answer. Its longest step
// is a durable write.
const readyTimeout = 2 * time.Second

// The most time that a request is charged, see httpd.Paced.
const (
	maxMetricsCost = 100 * time.Millisecond
	maxReadyCost   = 10 * time.Millisecond
)

// Unready is one reason why the member cannot sign now.
type Unready struct {
	Check  string `json:"check"` // stable name
	Reason string `json:"reason"`
	Action string `json:"action"` // what a person can do
}

// checks are the names that Unready uses, with what each means. docs/run/reference.md shows them.
var checks = []struct{ name, fails string }{
	{"daemon", "the daemon does not answer within 2 s: the disk is slow, or the process is stopping"},
	{"members", "fewer than *t* members are connected, or too few to pay while there is no key"},
	{"log", "too few members are connected to pay, or this member does not vote on the log of payments"},
	{"chain", "the Bitcoin node does not answer, is not in sync, or follows another chain"},
	{"tip", "no block has been read yet"},
	{"key", "no key is active"},
}

var unreadyDesc = prometheus.NewDesc("frostfed_unready", "1 while this check keeps the member from signing or paying: daemon, members, log, chain, tip or key. All are 0 if it can.", []string{"check"}, nil)

// ReadinessMetric shows the checks of Readiness as metrics.
type ReadinessMetric func(context.Context) []Unready

// Describe implements prometheus.Collector.
func (ReadinessMetric) Describe(ch chan<- *prometheus.Desc) { ch <- unreadyDesc }

// Collect implements prometheus.Collector.
func (ready ReadinessMetric) Collect(ch chan<- prometheus.Metric) {
	failing := ready(context.Background()) // it has a time limit of its own
	for _, check := range checks {
		value := 0.0
		if slices.ContainsFunc(failing, func(u Unready) bool { return u.Check == check.name }) {
			value = 1
		}
		ch <- prometheus.MustNewConstMetric(unreadyDesc, prometheus.GaugeValue, value, check.name)
	}
}

// Readiness returns a function that lists why the member cannot sign now. The
// list is empty, and not nil, if it can.
func Readiness(d *daemon.Daemon) func(context.Context) []Unready {
	return func(ctx context.Context) []Unready {
		ctx, cancel := context.WithTimeout(ctx, readyTimeout)
		defer cancel()
		var st federation.Status
		err := d.View(ctx, func(_ protocols.Time, core *federation.Core) { st = core.Status() })
		if err != nil {
			return []Unready{{"daemon", err.Error(), "read the log: the disk may be slow, or the process may be stopping"}}
		}
		return unready(st, d.ChainTrouble())
	}
}

func unready(st federation.Status, trouble error) []Unready {
	out := []Unready{}
	quorum := protocols.EchoQuorum(st.N)
	if st.Keys == 0 && st.Connected < max(st.T, quorum) { // members make keys together, so some may never have run
		out = append(out, Unready{"members", fmt.Sprintf("%d of %d members are connected, this one included; the others may not have started yet", st.Connected, st.N),
			"wait for them; 'frostfed peers' shows who is missing"})
	} else if st.Connected < st.T {
		out = append(out, Unready{"members", fmt.Sprintf("%d members are connected, this one included; %d must sign", st.Connected, st.T),
			"run 'frostfed peers' to see who is away and why"})
	} else if st.Connected < quorum {
		out = append(out, Unready{"log", fmt.Sprintf("%d members are connected, this one included; they can sign messages, but payments need %d", st.Connected, quorum),
			"run 'frostfed peers' to see who is away and why"})
	} else if why := st.Log.Silent; why != nil && (!errors.Is(why, agree.ErrOlder) || st.Connected == quorum) { // with an older database it signs, and votes when the others have made an entry
		reason, _, _ := strings.Cut(why.Error(), "; ")
		out = append(out, Unready{"log", reason, logAction(why)})
	}
	switch {
	case trouble != nil:
		out = append(out, Unready{"chain", trouble.Error(), ChainAction(trouble)})
	case !st.ChainReady:
		out = append(out, Unready{"chain", "the Bitcoin node has not answered yet", "wait a few seconds"})
	case st.Tip.Hash == chainhash.Hash{}:
		out = append(out, Unready{"tip", "no block has been read yet", "wait a few seconds"})
	case 2*len(st.Elsewhere) >= st.Connected: // else it is they who read this
		out = append(out, Unready{"chain", "this member's Bitcoin node follows another chain than " + list(st.Elsewhere),
			"ask them which node software and version they run, and use the same: see Another chain in docs/run/bitcoin-node.md"})
	case 2*len(st.Ahead) >= st.Connected:
		out = append(out, Unready{"chain", "this member's Bitcoin node is stuck or follows another chain: it lacks blocks of " + list(st.Ahead),
			"check that it has peers, and runs the same software and version as theirs: see Another chain in docs/run/bitcoin-node.md"})
	}
	if st.Keys == 0 {
		out = append(out, Unready{"key", "no key is active", "without bonds run 'frostfed key new LABEL' when all members are online; with bonds only members have a key, and 'frostfed epoch' shows this node's role"})
	}
	return out
}

// list joins names as people do.
func list(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// logAction is what a person can do about a member that does not vote.
func logAction(why error) string {
	switch {
	case errors.Is(why, agree.ErrListening):
		return "wait a few seconds; 'frostfed peers' shows who is away"
	case errors.Is(why, agree.ErrOlder):
		return "get another member online; or make sure that no other process runs with this identity, then run 'frostfed vouch --yes'"
	case errors.Is(why, agree.ErrCopied):
		return "stop the other process, then run 'frostfed vouch --yes'"
	case errors.Is(why, treasury.ErrRelease):
		return "update frostfed on this member"
	}
	return "see The log of payments in docs/run/paying.md"
}

// ChainAction is what a person can do about a chain backend that is not ready.
func ChainAction(err error) string {
	var why *chain.NotReadyError
	if errors.As(err, &why) {
		switch why.Kind {
		case chain.Unreachable:
			return "start the Bitcoin node; check address, cookie or password file and certificate in [chain], and that this user may read them"
		case chain.Syncing:
			return "wait until it is in sync; on regtest, generate a block. If its last block stays old, it has no peers, it refuses their blocks (see Another chain in docs/run/bitcoin-node.md), or this machine's clock is wrong"
		case chain.WrongNetwork:
			return "set [chain] to a node of this member's network"
		case chain.Stalled:
			return "name other peers in chain.peers, and check this machine's clock"
		case chain.OtherRules:
			return "run Bitcoin Core, or another node that follows the same chain: see Another chain in docs/run/bitcoin-node.md"
		case chain.Restricted:
			return "add the methods to rpcwhitelist in bitcoin.conf and restart the node: " +
				"see A restricted RPC user in docs/run/bitcoin-node.md"
		case chain.InvalidChain:
			return "check this machine's clock; if it is right, treat the node and the connection to it as " +
				"compromised, and use another node: see What a member verifies in docs/run/bitcoin-node.md"
		}
	}
	return cmp.Or(hint.Of(err), "check the Bitcoin node, and [chain] in the configuration")
}

// MetricsHandler serves /metrics for Prometheus, /livez (the process answers) and
// /readyz (the member can sign now: else 503, with the reasons as a JSON list).
// It is open to whoever can connect. Requests that arrive on loopback for a Host that is
// neither a loopback address nor localhost are refused, against DNS rebinding.
func MetricsHandler(registry prometheus.Gatherer, ready func(context.Context) []Unready) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", httpd.Paced(maxMetricsCost, promhttp.HandlerFor(registry, promhttp.HandlerOpts{})))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.Handle("GET /readyz", httpd.Paced(maxReadyCost, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		failing := ready(r.Context())
		w.Header().Set("Content-Type", "application/json")
		if len(failing) > 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_ = json.NewEncoder(w).Encode(failing) // the caller may have left
	})))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
		host := hostOf(r)
		addr, err := netip.ParseAddr(host)
		// Where the operator chose to serve others, it is under whatever name.
		if local := !ok || at.IP.IsLoopback(); local && host != "localhost" && !(err == nil && addr.Unmap().IsLoopback()) {
			http.Error(w, "this Host is not served here", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	})
}
