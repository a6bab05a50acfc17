package poolnode

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"

	"github.com/btcsuite/btcd/chainhash/v2"
)

const (
	maxRows    = 1_000_000
	maxAnswer  = 100 * maxRows // bytes; a row has less than 100
	maxAddress = 90            // characters of a bech32 string
)

// Parse reads how a pool shares out a block: JSON if the first character is {, else CSV.
//
// JSON is
//
//	{"version": 1, "block": "00000000000000000001a3…", "window": "share 5c1e…", "newest": 1207544,
//	 "fees": [{"address": "bc1q…", "sat": 3146000}],
//	 "weights": {"bc1q…": 177603, "bc1p…": "99371"}}
//
// Block, window, newest and fees are optional. Weights are whole numbers, or strings of digits, and only
// their ratio matters. Instead of weights a pool with its own rules may give credits: satoshi, which
// add up to the federation's output.
//
// CSV has the header address,weight. The last row needs a line end too. Without that rule a file
// that is still being written could pass for a complete one.
//
// An unknown field is an error, as is an address that appears twice, a sum of 2^63 or more, and
// more than 1,000,000 rows. Each error has a hint.
func Parse(data []byte) (Window, error) {
	if len(data) > maxAnswer {
		return Window{}, tooLarge()
	}
	data = bytes.TrimPrefix(data, []byte("\ufeff")) // spreadsheets begin files with a byte order mark
	if bytes.HasPrefix(bytes.TrimLeft(data, " \t\r\n"), []byte("{")) {
		return parseJSON(data)
	}
	return parseCSV(data)
}

func tooLarge() error {
	return hint.Add(fmt.Errorf("the pool's answer has more than %d bytes", maxAnswer), "give at most %d addresses and nothing else", maxRows)
}

// table collects what each address gets.
type table struct {
	rows map[string]uint64
	sum  uint64
}

func (t *table) add(address, number string) error {
	n, err := parseNumber(number)
	_, twice := t.rows[address]
	switch {
	case err != nil:
		return err
	case address == "" || len(address) > maxAddress:
		return hint.Add(fmt.Errorf("%q is not an address", clip(address)), "give the address that the miner is paid to")
	case twice:
		return hint.Add(fmt.Errorf("%s is there twice", address), "add its numbers up in one row")
	case len(t.rows) == maxRows:
		return hint.Add(fmt.Errorf("more than %d addresses", maxRows), "leave out the smallest")
	case n > math.MaxInt64-t.sum:
		return hint.New("the sum is 2^63 or more", "divide all weights by the same number")
	}
	t.rows[address] = n
	t.sum += n
	return nil
}

// done returns the rows, unless nobody gets anything.
func (t *table) done() (map[string]uint64, error) {
	if t.sum == 0 {
		return nil, hint.New("nobody has a weight", "check that the pool has shares before this block")
	}
	return t.rows, nil
}

func parseNumber(s string) (uint64, error) {
	if s == "" || strings.Trim(s, "0123456789") != "" {
		return 0, hint.Add(fmt.Errorf("%q is not a whole number", clip(s)), "write digits only, without sign, point or exponent")
	}
	n, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		return 0, hint.Add(fmt.Errorf("%s is 2^63 or more", clip(s)), "divide all weights by the same number")
	}
	return n, nil
}

func parseCSV(data []byte) (Window, error) {
	const usage = `write the header "address,weight", then a row for each miner`
	r := csv.NewReader(bytes.NewReader(data))
	r.FieldsPerRecord = -1
	t := &table{rows: map[string]uint64{}}
	for header := true; ; header = false {
		row, err := r.Read()
		if errors.Is(err, io.EOF) && !header {
			break
		}
		var bad *csv.ParseError
		if errors.As(err, &bad) {
			return Window{}, hint.Add(fmt.Errorf("line %d: %w", bad.Line, bad.Err), usage)
		}
		if err != nil {
			return Window{}, hint.New("the pool's answer is empty", usage)
		}
		line, _ := r.FieldPos(0)
		for len(row) > 2 && strings.TrimSpace(row[len(row)-1]) == "" { // spreadsheets write empty cells
			row = row[:len(row)-1]
		}
		if len(row) != 2 {
			return Window{}, hint.Add(fmt.Errorf("line %d: %w", line, csv.ErrFieldCount), usage)
		}
		if !header && strings.TrimSpace(row[0]+row[1]) == "" { // and rows of them
			continue
		}
		address, weight := strings.TrimSpace(row[0]), strings.TrimSpace(row[1])
		if !header {
			err = t.add(address, weight)
		} else if address != "address" || weight != "weight" {
			err = hint.Add(fmt.Errorf("the header is %q", clip(address+","+weight)), usage)
		}
		if err != nil {
			return Window{}, fmt.Errorf("line %d: %w", line, err)
		}
	}
	if !bytes.HasSuffix(data, []byte("\n")) {
		return Window{}, hint.New("the last row has no line end", "check that the file is complete, then add a line end")
	}
	weights, err := t.done()
	return Window{Weights: weights}, err
}

// jsonReader reads tokens one by one: the standard decoder into maps takes the last of two
// equal keys, and knows no line numbers. After the first error nothing more is read.
type jsonReader struct {
	data []byte
	dec  *json.Decoder
	err  error
}

func parseJSON(data []byte) (Window, error) {
	r := &jsonReader{data: data, dec: json.NewDecoder(bytes.NewReader(data))}
	r.dec.UseNumber() // a float64 cannot hold every weight
	var w Window
	version := uint64(0)
	r.object(map[string]func(){
		"version": func() { version = r.number() },
		"block":   func() { w.Block = r.hash() },
		"window":  func() { w.Name = r.text() },
		"newest":  func() { w.Newest = r.number() },
		"fees":    func() { w.Fees = r.fees() },
		"weights": func() { w.Weights = r.table() },
		"credits": func() { w.Credits = r.table() },
	})
	if _, err := r.dec.Token(); r.err == nil && !errors.Is(err, io.EOF) {
		r.fail(hint.New("text after the closing brace", "print one JSON object and nothing else"))
	}
	switch {
	case r.err != nil:
		return Window{}, r.err
	case version != 1:
		return Window{}, hint.New("the pool's answer has no version that this member knows", `add "version": 1, or update frostfed`)
	case (w.Weights == nil) == (w.Credits == nil):
		return Window{}, hint.New("the pool's answer must have weights or credits, and not both", "give weights, or credits if the pool has its own rules")
	}
	return w, nil
}

// fail keeps the first error, with the line where reading stopped.
func (r *jsonReader) fail(err error) {
	if r.err == nil {
		r.err = fmt.Errorf("line %d: %w", 1+bytes.Count(r.data[:r.dec.InputOffset()], []byte("\n")), err)
	}
}

func (r *jsonReader) token() json.Token {
	if r.err != nil {
		return nil
	}
	token, err := r.dec.Token()
	if err != nil {
		r.fail(hint.Add(fmt.Errorf("not JSON: %w", err), "check that the answer is complete"))
	}
	return token
}

func (r *jsonReader) more() bool { return r.err == nil && r.dec.More() }

func (r *jsonReader) delim(want json.Delim) {
	if token := r.token(); r.err == nil && token != want {
		r.fail(hint.Add(fmt.Errorf("%q is missing", want.String()), `write {"version": 1, "weights": {"bc1q…": 177603}}`))
	}
}

// object reads an object whose fields are among those given, each at most once.
func (r *jsonReader) object(fields map[string]func()) {
	r.delim('{')
	for r.more() {
		name := r.text()
		read, known := fields[name]
		if !known {
			r.fail(hint.Add(fmt.Errorf("unknown or repeated field %q", clip(name)), "remove it; there may also be %s",
				strings.Join(slices.Sorted(maps.Keys(fields)), ", ")))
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
		r.fail(hint.Add(fmt.Errorf("%q is no text", clip(fmt.Sprint(token))), "put it in quotation marks"))
	}
	return s
}

// digits reads a number, or text that has to be one.
func (r *jsonReader) digits() string {
	token := r.token()
	if n, ok := token.(json.Number); ok {
		return n.String()
	}
	s, _ := token.(string)
	return s
}

func (r *jsonReader) number() uint64 {
	n, err := parseNumber(r.digits())
	if err != nil {
		r.fail(err)
	}
	return n
}

func (r *jsonReader) hash() (h chainhash.Hash) {
	s := r.text()
	if err := chainhash.Decode(&h, s); err != nil || len(s) != 2*len(h) {
		r.fail(hint.Add(fmt.Errorf("%q is not the hash of a block", clip(s)), "give its 64 hex digits, as Bitcoin nodes show them"))
	}
	return h
}

func (r *jsonReader) table() map[string]uint64 {
	t := &table{rows: map[string]uint64{}}
	r.delim('{')
	for r.more() {
		address, number := r.text(), r.digits()
		if err := t.add(address, number); err != nil {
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

func (r *jsonReader) fees() (fees []Fee) {
	r.delim('[')
	for r.more() {
		var fee Fee
		r.object(map[string]func(){
			"address": func() { fee.Address = r.text() },
			"sat":     func() { fee.Sat = bitcoin.Sat(r.number()) },
		})
		if r.err == nil && (fee.Address == "" || fee.Sat > bitcoin.MaxMoney) {
			r.fail(hint.New("a fee needs an address and an amount", `write {"address": "…", "sat": 1000}`))
		}
		fees = append(fees, fee)
	}
	r.delim(']')
	return fees
}

// clip keeps long input short in errors.
func clip(s string) string {
	if len(s) > 40 {
		return strings.ToValidUTF8(s[:40], "") + "…"
	}
	return s
}
