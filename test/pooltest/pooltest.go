// Package pooltest has vectors and a year of blocks of a mining pool with 1,000 miners, with what an implementation
// in another language makes of them. FROSTFED_POOLS names another folder with such files.
package pooltest

import (
	"cmp"
	"embed"
	"encoding/csv"
	"encoding/hex"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

//go:embed vectors.json year-1000
var embedded embed.FS

// Miner is one of the pool.
type Miner struct{ Class, Script string }

// Block is one that the pool found.
type Block struct {
	Height   bitcoin.Height
	Value    bitcoin.Sat
	Orphaned bool // it left the chain a few blocks later
	Weights  map[string]uint64
}

// File returns a file of the folder.
func File(t testing.TB, name string) []byte {
	t.Helper()
	var files fs.FS = embedded
	if dir := os.Getenv("FROSTFED_POOLS"); dir != "" {
		files = os.DirFS(dir)
	}
	raw, err := fs.ReadFile(files, name)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// Rows returns the lines of a file of the year, without the names of the columns.
func Rows(t testing.TB, name string) [][]string {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(string(File(t, "year-1000/"+name)))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	return rows[1:]
}

// Script reads a script in hex.
func Script(t testing.TB, s string) string {
	t.Helper()
	script, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return string(script)
}

// Number reads a whole number.
func Number(t testing.TB, s string) int64 {
	t.Helper()
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// Year returns the miners, and the blocks in order.
func Year(t testing.TB) (miners []Miner, blocks []Block) {
	t.Helper()
	for _, row := range Rows(t, "miners.csv") {
		miners = append(miners, Miner{row[1], Script(t, row[3])})
	}
	weights := Rows(t, "weights.csv")
	for i, row := range Rows(t, "blocks.csv") {
		b := Block{bitcoin.Height(Number(t, row[1])), bitcoin.Sat(Number(t, row[2])), row[3] == "1", make(map[string]uint64)}
		for m, w := range weights[i][1:] {
			if w != "" {
				b.Weights[miners[m].Script] = uint64(Number(t, w))
			}
		}
		blocks = append(blocks, b)
	}
	return miners, blocks
}

// Coinbase pays the largest miners exactly, and the rest in its last output to the hub.
func (b Block) Coinbase(outputs int, hub []byte) (out []*wire.TxOut) {
	var total uint64
	scripts := make([]string, 0, len(b.Weights))
	for s, w := range b.Weights {
		scripts = append(scripts, s)
		total += w
	}
	slices.SortFunc(scripts, func(x, y string) int { return cmp.Or(cmp.Compare(b.Weights[y], b.Weights[x]), strings.Compare(x, y)) })
	if len(scripts) > outputs {
		scripts = scripts[:outputs-1]
	}
	rest := b.Value
	for _, s := range scripts {
		sat := bitcoin.Sat(uint64(b.Value) * b.Weights[s] / total)
		out = append(out, wire.NewTxOut(int64(sat), []byte(s)))
		rest -= sat
	}
	return append(out, wire.NewTxOut(int64(rest), hub))
}
