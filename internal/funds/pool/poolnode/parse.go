package poolnode

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/pool"
)

// maxAnswer is the maximum response size in bytes. It's enough for 2,000,000 miners.
const maxAnswer = 200 << 20

// maxRows limits the memory used by a response with many short rows.
const maxRows = 4_000_000

// Parse decodes a pool node's JSON description of how to split a block reward:
//
//	{"version": 1, "block": "00000000000000000001a3…",
//	 "fees": [{"address": "bc1q…", "sat": 3146000}],
//	 "weights": {"bc1q…": 177603, "bc1p….rig1": "99371"}}
//
// The block, fees and sat fields are optional, but see [pool.AllPaid]. Weights are whole numbers or strings of digits,
// and only their ratios matter. A pool with its own payout rules sends credits instead of weights and fees (see
// [pool.Shares]). Miner names are interpreted by [pool.ParseAccount], so any name is accepted.
//
// Parse rejects unknown fields, duplicate names and sums of 2^63 or more. It gives up once ctx is done, so that retries
// don't pile up. Every error includes a hint.
func Parse(ctx context.Context, data []byte) (Answer, error) {
	if len(data) > maxAnswer {
		return Answer{}, tooLarge()
	}

	data = bytes.TrimPrefix(data, []byte("\ufeff")) // some tools write a byte order mark
	r := &jsonReader{ctx: ctx, data: data, dec: json.NewDecoder(bytes.NewReader(data))}
	r.dec.UseNumber() // float64 can't represent every weight

	var answer Answer
	version := uint64(0)
	r.object(map[string]func(){
		"version": func() { version = r.number() },
		"block":   func() { answer.Block = r.hash() },
		"fees":    func() { answer.Fees = r.fees() },
		"weights": func() { answer.Weights = r.table() },
		"credits": func() { answer.Credits = r.table() },
	})
	if _, err := r.dec.Token(); r.err == nil && !errors.Is(err, io.EOF) {
		r.fail(hint.New("unexpected text after the closing brace", "print one JSON object and nothing else"))
	}

	if r.err != nil {
		return Answer{}, r.err
	}
	if version != 1 {
		return Answer{}, hint.New("the pool's response has a missing or unknown version",
			`add "version": 1, or update frostfed`)
	}
	if (answer.Weights == nil) == (answer.Credits == nil) {
		return Answer{}, hint.New("the pool's response must have either weights or credits, but not both",
			"send weights, or credits if the pool has its own payout rules")
	}
	if answer.Credits != nil && answer.Fees != nil {
		return Answer{}, hint.New("the pool's response has both credits and fees", "remove the fees")
	}
	return answer, nil
}

func tooLarge() error {
	return hint.Add(fmt.Errorf("the pool's response exceeds %d bytes", maxAnswer),
		"combine each miner's workers")
}

// A table collects each miner's weight or credit.
type table struct {
	rows map[string]uint64
	sum  uint64
}

func (t *table) add(name, number string) error {
	n, err := parseNumber(number)
	if err != nil {
		return err
	}
	if _, twice := t.rows[name]; twice {
		return hint.Add(fmt.Errorf("%q appears twice", truncate(name)), "combine its values into one row")
	}
	if len(t.rows) == maxRows {
		return hint.Add(fmt.Errorf("too many rows (maximum is %d)", maxRows), "combine each miner's workers")
	}
	if n > math.MaxInt64-t.sum {
		return hint.New("the sum is 2^63 or more", "divide all weights by the same number")
	}

	t.rows[name] = n
	t.sum += n
	return nil
}

// done returns the rows, or an error if all numbers are 0.
func (t *table) done() (map[string]uint64, error) {
	if t.sum == 0 {
		return nil, hint.New("all weights are 0", "check that the pool has shares before this block")
	}
	return t.rows, nil
}

func parseNumber(s string) (uint64, error) {
	if s == "" || strings.Trim(s, "0123456789") != "" {
		return 0, hint.Add(fmt.Errorf("%q is not a whole number", truncate(s)),
			"use only digits, with no sign, decimal point or exponent")
	}
	n, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		return 0, hint.Add(fmt.Errorf("%s is 2^63 or more", truncate(s)), "divide all weights by the same number")
	}
	return n, nil
}

// A jsonReader parses JSON token by token, because decoding into a map would silently keep the last duplicate key and
// wouldn't report line numbers. It stops reading after the first error.
type jsonReader struct {
	ctx  context.Context
	data []byte
	dec  *json.Decoder
	err  error
}

// fail records the first error, along with the current line number.
func (r *jsonReader) fail(err error) {
	if r.err == nil {
		r.err = fmt.Errorf("line %d: %w", 1+bytes.Count(r.data[:r.dec.InputOffset()], []byte("\n")), err)
	}
}

func (r *jsonReader) token() json.Token {
	if err := r.ctx.Err(); err != nil {
		r.fail(hint.Add(fmt.Errorf("parse the pool's response: %w", err), "combine each miner's workers"))
	}
	if r.err != nil {
		return nil
	}
	token, err := r.dec.Token()
	if err != nil {
		r.fail(hint.Add(fmt.Errorf("invalid JSON: %w", err), "check that the response is complete"))
	}
	return token
}

func (r *jsonReader) more() bool { return r.err == nil && r.dec.More() }

func (r *jsonReader) delim(want json.Delim) {
	if token := r.token(); r.err == nil && token != want {
		r.fail(hint.Add(fmt.Errorf("expected %q", want.String()),
			`write {"version": 1, "weights": {"bc1q…": 177603}}`))
	}
}

// object reads an object that may contain each of the given fields at most once, and no others.
func (r *jsonReader) object(fields map[string]func()) {
	r.delim('{')
	for r.more() {
		name := r.text()
		read, known := fields[name]
		if !known {
			r.fail(hint.Add(fmt.Errorf("unknown or repeated field %q", truncate(name)),
				"remove it; the remaining fields are %s", strings.Join(slices.Sorted(maps.Keys(fields)), ", ")))
			return
		}
		delete(fields, name)
		read()
	}
	r.delim('}')
}

func (r *jsonReader) text() string {
	token := r.token()
	s, ok := token.(string)
	if !ok && r.err == nil {
		r.fail(hint.Add(fmt.Errorf("%q is not a string", truncate(fmt.Sprint(token))), "put it in quotation marks"))
	}
	return s
}

// digits reads a number or string and returns its text.
func (r *jsonReader) digits() string {
	token := r.token()
	if n, ok := token.(json.Number); ok {
		return n.String()
	}
	s, _ := token.(string) // other tokens yield "", which parseNumber rejects
	return s
}

func (r *jsonReader) number() uint64 {
	n, err := parseNumber(r.digits())
	if err != nil {
		r.fail(err)
	}
	return n
}

func (r *jsonReader) hash() chainhash.Hash {
	var h chainhash.Hash
	s := r.text()
	if err := chainhash.Decode(&h, s); err != nil || len(s) != 2*len(h) {
		r.fail(hint.Add(fmt.Errorf("%q is not a block hash", truncate(s)),
			"use 64 hex digits, as displayed by Bitcoin nodes"))
	}
	return h
}

func (r *jsonReader) table() map[string]uint64 {
	t := &table{rows: map[string]uint64{}}
	r.delim('{')
	for r.more() {
		name := r.text()
		number := r.digits()
		if err := t.add(name, number); err != nil {
			r.fail(err)
		}
	}
	r.delim('}')

	rows, err := t.done()
	if err != nil {
		r.fail(err)
	}
	return rows
}

// fees reads a list of fees and totals them by address.
func (r *jsonReader) fees() map[string]bitcoin.Sat {
	fees := make(map[string]bitcoin.Sat)
	r.delim('[')
	for r.more() {
		var address string
		sat := pool.AllPaid
		r.object(map[string]func(){
			"address": func() { address = r.text() },
			"sat":     func() { sat = bitcoin.Sat(r.number()) },
		})
		if r.err == nil && (address == "" || sat > bitcoin.MaxMoney-fees[address]) {
			r.fail(hint.New("a fee needs an address and a valid amount", `write {"address": "…", "sat": 1000}`))
		}
		fees[address] += sat
	}
	r.delim(']')
	return fees
}

// truncate shortens long input for use in error messages.
func truncate(s string) string {
	const maxShown = 40 // bytes
	if len(s) > maxShown {
		return strings.ToValidUTF8(s[:maxShown], "") + "…"
	}
	return s
}
