package kit

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"
	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// RPCUser is the node's RPC user. Its password is in Bitcoin.PasswordFile.
const RPCUser = "frostfed"

const rpcPassword = "regtest, worth nothing"

// Bitcoin is a regtest Bitcoin node, either bitcoind or btcd. Its constructors skip the test below level ci.
type Bitcoin struct {
	Binary string   // see FindBitcoind and FindBtcd
	Args   []string // extra command-line arguments
	Conf   []string // lines for bitcoind's configuration file, where unknown options are ignored
	Dir    string
	Addr   string // host and port of the RPC server
	Peer   string // address for bitcoind's peer connections; may be empty

	// These fields are used to start the node and reach Addr if the node runs in another network namespace.
	StartBy func(*exec.Cmd) error
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)

	address string        // the address that its coinbases pay
	ahead   time.Duration // how far its clock is set ahead
}

// FindBitcoind returns the bitcoind on PATH, which may be Bitcoin Core or a fork of it.
func FindBitcoind() (string, error) {
	path, err := exec.LookPath("bitcoind")
	if err != nil {
		return "", errors.New("needs a bitcoind on PATH, of version 28 or later")
	}
	return path, nil
}

// FindBtcd returns the path of btcd. The go command builds it from the btcd module, unless it is already cached.
var FindBtcd = sync.OnceValues(func() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("needs a cache directory to build btcd in: %w", err)
	}
	// Packages are tested in parallel. The lock makes one process build btcd while the other processes wait.
	unlock, err := lockedfile.MutexAt(filepath.Join(cache, "frostfed-btcd.lock")).Lock()
	if err != nil {
		return "", fmt.Errorf("wait for another process that builds btcd: %w", err)
	}
	defer unlock()
	out, err := exec.Command("go", "tool", "-n", "btcd").Output()
	if err != nil {
		return "", fmt.Errorf("needs the go command and the btcd module to build it with (go tool -n btcd): %w",
			explain(err))
	}
	return strings.TrimSpace(string(out)), nil
})

// NewBitcoin prepares a bitcoind if one is installed, and otherwise a btcd. If neither is available, it skips the test.
// The node's addresses are known before it starts.
func NewBitcoin(t testing.TB, dir string) *Bitcoin {
	t.Helper()
	return newBitcoin(t, dir, func() (string, error) {
		if path, err := FindBitcoind(); err == nil {
			return path, nil
		}
		path, err := FindBtcd()
		if err != nil {
			err = fmt.Errorf("there is no bitcoind on PATH, and btcd %w", err)
		}
		return path, err
	})
}

// NewBitcoind prepares a bitcoind, or skips the test if there isn't one.
func NewBitcoind(t testing.TB, args ...string) *Bitcoin {
	t.Helper()
	b := newBitcoin(t, t.TempDir(), FindBitcoind)
	b.Args = args
	return b
}

// NewSplitBitcoind prepares a bitcoind that hard-forks to BLAKE2b proof of work at the given height, as Bitcoin Knots
// did. It skips the test if the installed bitcoind does not support that.
func NewSplitBitcoind(t testing.TB, height int, args ...string) *Bitcoin {
	t.Helper()
	b := NewBitcoind(t, append(args, fmt.Sprintf("-testactivationheight=blake2b@%d", height))...)
	help, err := exec.Command(b.Binary, "-help-debug").Output()
	if err != nil || !bytes.Contains(help, []byte("blake2b@")) {
		t.Skip("this bitcoind lacks the BLAKE2b fork; Bitcoin Knots has it since 29.4.1")
	}
	return b
}

// NewBtcd prepares a btcd, or skips the test if there isn't one.
func NewBtcd(t testing.TB) *Bitcoin {
	t.Helper()
	return newBitcoin(t, t.TempDir(), FindBtcd)
}

func newBitcoin(t testing.TB, dir string, find func() (string, error)) *Bitcoin {
	t.Helper()
	level.Need(t, level.CI)
	binary, err := find()
	if err != nil {
		t.Skip(err)
	}
	b := &Bitcoin{Binary: binary, Dir: dir, Addr: FreeAddress(t)}
	b.Prepare(t)
	return b
}

// PasswordFile returns the path of the RPC password file, which Prepare creates.
func (b *Bitcoin) PasswordFile() string { return filepath.Join(b.Dir, "password") }

// Prepare creates the files that a member's configuration refers to. It can be called before the node starts.
func (b *Bitcoin) Prepare(t testing.TB) {
	t.Helper()
	if err := os.MkdirAll(b.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(b.PasswordFile(), []byte(rpcPassword+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (b *Bitcoin) isBtcd() bool { return filepath.Base(b.Binary) == "btcd" }

// Start runs the node, with coinbases paying address. btcd starts a new regtest chain each time, whereas bitcoind
// continues its existing one.
func (b *Bitcoin) Start(t testing.TB, address string) *Process {
	t.Helper()
	b.address = address
	args := b.bitcoind(t)
	if b.isBtcd() {
		args = b.btcd()
	}
	p := Start(t, filepath.Join(b.Dir, "log"), exec.Command(b.Binary, append(args, b.Args...)...), b.StartBy)
	Eventually(t, "the Bitcoin node answers", func(ctx context.Context) error {
		if !p.Running() {
			t.Fatalf("%s ended", b.Binary)
		}
		var height int
		return b.Call(ctx, &height, "getblockcount")
	})
	return p
}

func (b *Bitcoin) btcd() []string {
	path := func(name string) string { return filepath.Join(b.Dir, name) }
	return []string{"--regtest", "--rejectnonstd", "--limitfreerelay=0", "--utxocachemaxsize=16", "--nolisten",
		"--nodnsseed", "--notls", "--rpclisten=" + b.Addr, "--rpcuser=" + RPCUser, "--rpcpass=" + rpcPassword,
		"--miningaddr=" + b.address, "--configfile=" + path("none.conf"),
		"--datadir=" + path("data"), "--logdir=" + path("logs")}
}

func (b *Bitcoin) bitcoind(t testing.TB) []string {
	t.Helper()
	host, port, err := net.SplitHostPort(b.Addr)
	if err != nil {
		t.Fatal(err)
	}
	// Bitcoin Knots rejects lock time 21, which wallets and members choose on a short chain. Bitcoin Core ignores this
	// line.
	conf := []byte("rejectparasites=0\n" + strings.Join(b.Conf, "\n") + "\n")
	confPath := filepath.Join(b.Dir, "bitcoin.conf")
	if err := errors.Join(os.MkdirAll(b.Dir, 0o700), os.WriteFile(confPath, conf, 0o600)); err != nil {
		t.Fatal(err)
	}
	args := []string{"-regtest", "-server", "-datadir=" + b.Dir, "-printtoconsole", "-nodebuglogfile",
		"-dbcache=4", "-acceptnonstdtxn=0",
		"-rpcbind=" + host, "-rpcallowip=" + host, "-rpcport=" + port,
		"-rpcuser=" + RPCUser, "-rpcpassword=" + rpcPassword,
		"-maxtipage=2000000000"} // otherwise it reports syncing until its tip is recent
	if b.Peer == "" {
		return append(args, "-listen=0")
	}
	return append(args, "-bind="+b.Peer, "-dnsseed=0", "-fixedseeds=0", "-discover=0", "-natpmp=0", "-listenonion=0")
}

// Mine adds n blocks and returns their hashes.
func (b *Bitcoin) Mine(t testing.TB, n int) []string {
	t.Helper()
	var hashes []string
	method := "generatetoaddress"
	args := []any{n, b.address}
	if b.isBtcd() {
		method = "generate"
		args = args[:1]
	}
	if err := b.Call(t.Context(), &hashes, method, args...); err != nil {
		t.Fatalf("mine %d blocks: %v", n, err)
	}
	return hashes
}

// InStep waits until the node has the same tip as the given peer.
func (b *Bitcoin) InStep(t testing.TB, with *Bitcoin) {
	t.Helper()
	Eventually(t, "both nodes have the same blocks", func(ctx context.Context) error {
		var here, there string
		err := errors.Join(b.Call(ctx, &here, "getbestblockhash"), with.Call(ctx, &there, "getbestblockhash"))
		if err == nil && here != there {
			err = fmt.Errorf("the tips are %s and %s", here, there)
		}
		return err
	})
}

// Invalidate removes a block and its descendants from the best chain.
func (b *Bitcoin) Invalidate(ctx context.Context, hash string) error {
	if err := b.Call(ctx, new(any), "invalidateblock", hash); err != nil || b.isBtcd() {
		return err
	}
	// Within the same second, bitcoind would mine the same block again and reject it.
	b.ahead += time.Minute
	return b.Call(ctx, new(any), "setmocktime", time.Now().Add(b.ahead).Unix())
}

// Block returns a block from the best chain.
func (b *Bitcoin) Block(t testing.TB, hash string) *wire.MsgBlock {
	t.Helper()
	var text string
	if err := b.Call(t.Context(), &text, "getblock", hash, 0); err != nil {
		t.Fatalf("get block: %v", err)
	}
	raw, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	block := new(wire.MsgBlock)
	if err := block.Deserialize(bytes.NewReader(raw)); err != nil {
		t.Fatal(err)
	}
	return block
}

// InMempool returns an error unless the transaction is in the node's mempool.
func (b *Bitcoin) InMempool(ctx context.Context, txid string) error {
	var txids []string
	if err := b.Call(ctx, &txids, "getrawmempool"); err != nil {
		return err
	}
	if strings.Contains(strings.Join(txids, " "), txid) {
		return nil
	}
	return fmt.Errorf("transaction %s is not among %q", txid, txids)
}

// Call makes one JSON-RPC request. It exists because package rpc's client has no mining methods.
func (b *Bitcoin) Call(ctx context.Context, result any, method string, params ...any) error {
	if params == nil {
		params = []any{}
	}
	body, err := json.Marshal(map[string]any{"jsonrpc": "1.0", "id": 1, "method": method, "params": params})
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+b.Addr, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.SetBasicAuth(RPCUser, rpcPassword)

	client := http.Client{Transport: &http.Transport{DialContext: b.Dial, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	var answer struct {
		Result json.RawMessage
		Error  *struct{ Message string }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return fmt.Errorf("%s: %s: %w", method, resp.Status, err)
	}
	if answer.Error != nil {
		return fmt.Errorf("%s: %s", method, answer.Error.Message)
	}
	return json.Unmarshal(answer.Result, result)
}
