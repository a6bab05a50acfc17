package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

var doctorCommands = map[string]func(*testscript.TestScript, bool, []string){
	"bitcoind": bitcoind,
	"member":   member,
	"addr":     addr,
	"listens":  listens,
	"holds":    holds,
}

// bitcoind VAR NETWORK AHEAD serves as much of a Bitcoin node's JSON-RPC as doctor
// asks for, with twelve blocks of which the last is AHEAD of the clock, and sets
// VAR to its URL.
func bitcoind(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: bitcoind VAR NETWORK AHEAD")
	}
	network, err := bitcoin.ParseNetwork(args[1])
	ts.Check(err)
	ahead, err := time.ParseDuration(args[2])
	ts.Check(err)
	headers := headers(network.Params(), time.Now().Add(ahead))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call struct {
			Method string
			Params []any
		}
		if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		result, known := "", true
		switch call.Method {
		case "getblockhash":
			result = fmt.Sprintf("%q", network.Params().GenesisHash)
		case "getblockchaininfo":
			result = fmt.Sprintf(`{"blocks":%d,"headers":%d,"bestblockhash":%q}`, len(headers), len(headers), headers[len(headers)-1].BlockHash())
		case "getblockheader":
			known = false
			for _, h := range headers {
				if h.BlockHash().String() == call.Params[0] {
					var raw bytes.Buffer
					known = h.Serialize(&raw) == nil
					result = fmt.Sprintf("%q", hex.EncodeToString(raw.Bytes()))
				}
			}
		case "getnetworkinfo":
			result = "{}"
		default:
			known = false
		}
		if !known {
			fmt.Fprint(w, `{"result":null,"error":{"code":-5,"message":"not here"},"id":"frostfed"}`)
			return
		}
		fmt.Fprintf(w, `{"result":%s,"error":null,"id":"frostfed"}`, result)
	}))
	ts.Defer(server.Close)
	ts.Setenv(args[0], server.URL)
}

// headers are blocks ten minutes apart, oldest first, upon the genesis block.
func headers(params *chaincfg.Params, newest time.Time) (out []wire.BlockHeader) {
	prev := *params.GenesisHash
	const n = 12
	for i := range n {
		h := wire.BlockHeader{Version: 4, PrevBlock: prev, Bits: params.PowLimitBits,
			Timestamp: newest.Add(-time.Duration(n-1-i) * 10 * time.Minute).Truncate(time.Second)}
		out, prev = append(out, h), h.BlockHash()
	}
	return out
}

// member VAR DIR AGENT listens on loopback under the identity of a data folder, as
// software AGENT, and sets VAR to its address with its ID. With a fourth argument
// it speaks only that channel.
func member(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 3 {
		ts.Fatalf("usage: member VAR DIR AGENT [CHANNEL]")
	}
	keys, err := node.Dir(ts.MkAbs(args[1])).OpenKeys([]byte("correct horse battery"))
	ts.Check(err)
	identity, err := crypto.UnmarshalEd25519PrivateKey(keys.Identity)
	ts.Check(err)
	cfg := p2p.Config{Identity: identity, Agent: args[2], Listen: []string{"/ip4/127.0.0.1/tcp/0"}, AllowLoopback: true}
	for _, p := range args[3:] {
		cfg.Protocols = append(cfg.Protocols, protocols.Protocol(p))
	}
	h, err := p2p.New(context.Background(), cfg)
	ts.Check(err)
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		for range h.Events() {
		}
	}()
	ts.Defer(func() {
		h.Close()
		<-drained
	})
	ts.Setenv(args[0], h.Addrs()[0])
}

// canMount reports whether a process can have a file system of its own.
func canMount() bool {
	return os.Geteuid() == 0 && exec.Command("unshare", "-m", "sh", "-c", "mount -t tmpfs tmpfs /mnt").Run() == nil
}

// addr VAR FROM splits the address with an ID in variable FROM: VAR is the address,
// VAR_ID the ID.
func addr(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: addr VAR FROM")
	}
	address, id, found := strings.Cut(ts.Getenv(args[1]), "/p2p/")
	if !found {
		ts.Fatalf("%s is no address with an ID", args[1])
	}
	ts.Setenv(args[0], address)
	ts.Setenv(args[0]+"_ID", id)
}

// listens VAR reads the first address of a running member from the status that was
// just printed as JSON.
func listens(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: listens VAR")
	}
	var status struct{ ListenAddrs []string }
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &status))
	if len(status.ListenAddrs) == 0 {
		ts.Fatalf("it listens nowhere")
	}
	ts.Setenv(args[0], status.ListenAddrs[0])
}

// holds DIR keeps the database of a member open, as a process that hangs does.
func holds(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: holds DIR")
	}
	dir := node.Dir(ts.MkAbs(args[0]))
	contents, err := dir.ReadState()
	ts.Check(err)
	db, err := store.Open(dir.StatePath(), contents.Owner)
	ts.Check(err)
	ts.Defer(func() { db.Close() })
}
