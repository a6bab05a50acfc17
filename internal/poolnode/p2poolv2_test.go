package poolnode

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"

	"github.com/btcsuite/btcd/chainhash/v2"
)

// recording is a file in testdata.
type recording struct {
	Hub     string
	Headers []map[string]any // of the share chain, by height
	Forks   []map[string]any // answers of /share for those off the chain
	Late    []struct {
		Hash   string `json:"blockhash"`
		Parent string `json:"prev_blockhash"`
		Miner  string `json:"miner_address"`
		Height int
	}
	Blocks []foundBlock
}

type foundBlock struct {
	Hash    string
	Height  int
	Outputs [][2]any // satoshi, address
}

// fakeNode answers like p2poolv2 0.13 from a recording.
type fakeNode struct {
	recording
	url   string
	forks []map[string]any // answers of /share for those off the chain
	asked []string
}

func newFake(t *testing.T) *fakeNode {
	t.Helper()
	f := replay(t, "p2poolv2.json.gz")
	for _, l := range f.Late {
		f.fork(l.Hash, l.Parent, l.Miner, l.Height, strings.Repeat("0", 64))
	}
	// The simulation of p2poolv2 gave four of the blocks another nonce than the shares that found them. So
	// shares off the chain are made up here, with the same parents.
	for block, parent := range map[int]int{113: 26, 114: 29, 117: 55, 118: 59} {
		i := slices.IndexFunc(f.Blocks, func(b foundBlock) bool { return b.Height == block })
		f.fork(fmt.Sprintf("%064x", block), f.hash(parent), "nobody", parent+1, f.Blocks[i].Hash)
	}
	return f
}

// replay starts a node that answers from a file.
func replay(t *testing.T, name string) *fakeNode {
	t.Helper()
	f := &fakeNode{}
	file, err := os.Open(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	plain, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	dec := json.NewDecoder(plain)
	dec.UseNumber()
	if err := dec.Decode(&f.recording); err != nil {
		t.Fatal(err)
	}
	for _, s := range f.Forks {
		height, err := s["height"].(json.Number).Int64()
		if err != nil {
			t.Fatal(err)
		}
		s["height"] = int(height)
		f.forks = append(f.forks, s)
	}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

// fork adds a share that is not on the chain.
func (f *fakeNode) fork(hash, parent, miner string, height int, block string) {
	f.forks = append(f.forks, f.share(hash, parent, miner, "BlockValid", height, block))
}

func (f *fakeNode) share(hash, parent, miner, status string, height int, block string) map[string]any {
	return map[string]any{
		"blockhash": hash, "parent": parent, "miner_address": miner, "height": height, "status": status, "uncles": []string{}, "bits": "0x1b384bd7",
		"bitcoin_header": map[string]any{"block_hash": block, "prev_blockhash": strings.Repeat("0", 64), "bits": "0x207fffff"},
	}
}

// hash is that of the share at a height, which the next one names.
func (f *fakeNode) hash(height int) string {
	if height+1 == len(f.Headers) {
		return strings.Repeat("f", 64)
	}
	return f.Headers[height+1]["prev_share_blockhash"].(string)
}

func (f *fakeNode) header(t testing.TB, height int) header {
	t.Helper()
	var h header
	raw, err := json.Marshal(f.Headers[height])
	if err == nil {
		err = json.Unmarshal(raw, &h)
	}
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func (f *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.asked = append(f.asked, r.URL.Path)
	refuse := func(status int, text string) {
		w.WriteHeader(status)
		json.NewEncoder(w).Encode(map[string]string{"error": text})
	}
	to, _ := strconv.Atoi(r.FormValue("to"))
	num, _ := strconv.Atoi(r.FormValue("num"))
	if num > 100 {
		refuse(http.StatusBadRequest, "num must be between 1 and 100")
		return
	}
	if len(f.Headers) == 0 {
		refuse(http.StatusNotFound, "No confirmed chain tip found")
		return
	}
	to = min(to, len(f.Headers)-1)
	from := max(0, to-num+1)
	switch r.URL.Path {
	case "/share_headers":
		json.NewEncoder(w).Encode(map[string]any{"from_height": from, "to_height": to, "headers": f.Headers[from : to+1]})
	case "/dag":
		entries := []any{map[string]any{"blockhash": f.hash(to), "status": "Confirmed"}}
		for _, s := range f.forks {
			if h := s["height"].(int); h >= from && h <= to {
				entries = append(entries, s)
			}
		}
		json.NewEncoder(w).Encode(map[string]any{"entries": entries})
	case "/share":
		hash := r.FormValue("hash")
		for _, s := range f.forks {
			if s["blockhash"] == hash {
				json.NewEncoder(w).Encode([]any{s})
				return
			}
		}
		for i := range f.Headers {
			if f.hash(i) == hash {
				var h header
				raw, _ := json.Marshal(f.Headers[i])
				json.Unmarshal(raw, &h)
				json.NewEncoder(w).Encode([]any{f.share(hash, h.Parent.String(), h.Miner, "Confirmed", i, h.Bitcoin.hash().String())})
				return
			}
		}
		refuse(http.StatusNotFound, "Share not found")
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// source returns one with small pages. The window is longer than the recording if multiplier is 0:
// the recorded nodes measured it by the difficulty of shares.
func (f *fakeNode) source(t *testing.T, multiplier uint64) *p2pool {
	t.Helper()
	if multiplier == 0 {
		multiplier = 1 << 62
	}
	s, err := New(Config{Kind: "p2poolv2", URL: f.url, Network: bitcoin.Regtest, Multiplier: multiplier})
	if err != nil {
		t.Fatal(err)
	}
	p := s.(*p2pool)
	p.page = 7
	return p
}

func mustHash(t testing.TB, s string) chainhash.Hash {
	t.Helper()
	h, err := chainhash.NewHashFromStr(s)
	if err != nil {
		t.Fatal(err)
	}
	return *h
}

// TestP2PoolWeightsAreThoseOfTheCoinbase: from the weights follows what real coinbases paid, to the satoshi.
func TestP2PoolWeightsAreThoseOfTheCoinbase(t *testing.T) {
	f := newFake(t)
	p := f.source(t, 0)
	for _, b := range f.Blocks {
		if b.Height == 118 {
			if _, err := p.Window(t.Context(), mustHash(t, b.Hash)); !errors.Is(err, ErrNotYet) {
				t.Errorf("block 118, found by the newest share: %v", err)
			}
			continue
		}
		w := mustWindow(t, p, mustHash(t, b.Hash))
		f.compare(t, b, w)
		onChain := []int{111, 112, 115, 116}
		if want := []Fee{{f.Hub, 20_0000_0000}}; slices.Contains(onChain, b.Height) != reflect.DeepEqual(w.Fees, want) {
			t.Errorf("block %d: fees %v", b.Height, w.Fees)
		}
	}

	// What was read once is not asked for again.
	f.asked = nil
	mustWindow(t, p, mustHash(t, f.Blocks[0].Hash))
	if want := []string{"/share_headers", "/share_headers"}; !slices.Equal(f.asked, want) {
		t.Errorf("asked %v, want %v", f.asked, want)
	}
}

// compare says if a block paid its miners otherwise than by the weights.
func (f *fakeNode) compare(t *testing.T, b foundBlock, w Window) {
	t.Helper()
	paid, total := map[string]uint64{}, uint64(0)
	for _, output := range b.Outputs {
		if sat, _ := output[0].(json.Number).Int64(); output[1] != f.Hub {
			paid[output[1].(string)] = uint64(sat)
			total += uint64(sat)
		}
	}
	if due := asP2Pool(total, w.Weights); !maps.Equal(due, paid) {
		t.Errorf("block %d: computed %v, the coinbase paid %v", b.Height, due, paid)
	}
}

// TestP2PoolForksAndWindows: a window has some 40 shares here, and four of the 25 blocks were found by shares that lost their place on
// the chain.
func TestP2PoolForksAndWindows(t *testing.T) {
	f := replay(t, "forks.json.gz")
	p := f.source(t, 600_000_000_000_000)
	offChain := 0
	for _, b := range f.Blocks {
		w := mustWindow(t, p, mustHash(t, b.Hash))
		f.compare(t, b, w)
		if w.Fees == nil {
			offChain++
		}
	}
	if len(f.Blocks) != 25 || offChain != 4 {
		t.Errorf("%d of %d blocks were found off the chain", offChain, len(f.Blocks))
	}
}

// asP2Pool is p2poolv2's own rule: rounded down, and the last address in order of text gets the rest.
func asP2Pool(total uint64, weights map[string]uint64) map[string]uint64 {
	sum, left := uint64(0), total
	for _, w := range weights {
		sum += w
	}
	due := map[string]uint64{}
	for a, w := range weights {
		due[a] = muldiv(total, w, sum)
		left -= due[a]
	}
	due[slices.Max(slices.Collect(maps.Keys(due)))] += left
	return due
}

func muldiv(a, b, c uint64) uint64 {
	high, low := bits.Mul64(a, b)
	q, _ := bits.Div64(high, low, c)
	return q
}

func TestP2PoolWindowEnds(t *testing.T) {
	f := newFake(t)
	found := f.header(t, 26).Bitcoin.hash()
	last, before := f.header(t, 25), f.header(t, 24)
	one := f.source(t, 0).difficulty(last.Bits)
	for _, c := range []struct {
		multiplier uint64
		want       map[string]uint64
	}{
		{1, map[string]uint64{last.Miner: 10 * one}},
		{one, map[string]uint64{last.Miner: 10 * one}},
		{one + 1, map[string]uint64{last.Miner: 10 * one, before.Miner: 10 * one}}, // counts whole
	} {
		if w := mustWindow(t, f.source(t, c.multiplier), found); !maps.Equal(w.Weights, c.want) {
			t.Errorf("multiplier %d: %v, want %v", c.multiplier, w.Weights, c.want)
		}
	}
}

// TestP2PoolFork: shares that are off the chain count for a block found on top of them.
func TestP2PoolFork(t *testing.T) {
	f := newFake(t)
	p := f.source(t, 0)
	i := slices.IndexFunc(f.forks, func(s map[string]any) bool { return s["height"] == 40 }) // its parent is late, too
	block := strings.Repeat("ab", 32)
	f.fork(strings.Repeat("cd", 32), f.Late[i].Hash, "nobody", 41, block)
	f.Headers[42]["bitcoin_header"].(map[string]any)["prev_blockhash"] = block
	want := mustWindow(t, p, f.header(t, 39).Bitcoin.hash()).Weights // from share 38, where the fork begins
	one := p.difficulty(f.header(t, 38).Bits)
	for _, l := range f.Late {
		if l.Height == 39 || l.Height == 40 {
			want[l.Miner] += 10 * one
		}
	}
	if w := mustWindow(t, p, mustHash(t, block)); !maps.Equal(w.Weights, want) {
		t.Errorf("%v, want %v", w.Weights, want)
	}
}

func TestP2PoolReorganisation(t *testing.T) {
	f := newFake(t)
	p := f.source(t, 0)
	gone := f.header(t, 55).Bitcoin.hash()
	mustWindow(t, p, gone)
	for _, h := range f.Headers[45:] {
		h["bitcoin_header"].(map[string]any)["nonce"] = 1
		h["miner_bitcoin_address"] = f.Hub
	}
	block := f.header(t, 55).Bitcoin.hash()
	if got, want := mustWindow(t, p, block), mustWindow(t, f.source(t, 0), block); !maps.Equal(got.Weights, want.Weights) {
		t.Errorf("%v with shares of the old chain, want %v", got.Weights, want.Weights)
	}
	if w, err := p.Window(t.Context(), gone); !errors.Is(err, ErrNotYet) {
		t.Errorf("a block of the old chain: %v, %v", w, err)
	}
}

// TestP2PoolOldBlock: each call looks further back, so that one for a new block is quick.
func TestP2PoolOldBlock(t *testing.T) {
	f := newFake(t)
	for i := range 3 * searchShares {
		h, b := maps.Clone(f.Headers[60]), maps.Clone(f.Headers[60]["bitcoin_header"].(map[string]any))
		b["nonce"], h["bitcoin_header"] = i, b
		f.Headers = append(f.Headers, h)
	}
	p, block := f.source(t, 1), f.header(t, 26).Bitcoin.hash()
	p.page = pageShares
	for calls := 1; ; calls++ {
		_, err := p.Window(t.Context(), block)
		if err == nil && calls == 3 {
			return
		}
		if !errors.Is(err, ErrNotYet) {
			t.Fatalf("call %d: %v", calls, err)
		}
	}
}

func TestP2PoolWithoutAnAnswer(t *testing.T) {
	f := newFake(t)
	p := f.source(t, 0)
	if _, err := p.Window(t.Context(), f.header(t, 58).Bitcoin.hash()); !errors.Is(err, ErrNotYet) {
		t.Errorf("a block whose share may still be replaced: %v", err)
	}
	if _, err := p.Window(t.Context(), f.header(t, 1).Bitcoin.Below); !errors.Is(err, ErrNoShare) {
		t.Errorf("a block that others found: %v", err)
	}
	if _, err := p.Window(t.Context(), chainhash.Hash{1}); !errors.Is(err, ErrNotYet) {
		t.Errorf("a block that the node does not know: %v", err)
	}
	f.Headers = nil
	if _, err := p.Window(t.Context(), chainhash.Hash{1}); !errors.Is(err, ErrNotYet) {
		t.Errorf("a node without shares: %v", err)
	}
}

type answerer func(path string) []byte

func (a answerer) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(a(r.URL.Path))), Request: r}, nil
}

// FuzzP2PoolAnswers: whatever a node answers, a call ends, and weights are some that can be shared by.
func FuzzP2PoolAnswers(f *testing.F) {
	f.Fuzz(func(t *testing.T, headers, found, dag, share []byte, block []byte) {
		s, err := New(Config{Kind: "p2poolv2", URL: "http://node", Network: bitcoin.Regtest, Multiplier: 1 << 62})
		if err != nil {
			t.Fatal(err)
		}
		p, pages := s.(*p2pool), 0
		p.http.Transport = answerer(func(path string) []byte {
			switch path {
			case "/dag":
				return dag
			case "/share":
				return share
			}
			if pages++; pages == 1 {
				return headers
			}
			return found
		})
		var hash chainhash.Hash
		copy(hash[:], block)
		w, err := p.Window(t.Context(), hash)
		if err != nil {
			return
		}
		sum := uint64(0)
		for _, n := range w.Weights {
			sum += n
		}
		if sum == 0 || sum >= 1<<63 {
			t.Fatalf("weights add up to %d", sum)
		}
	})
}
