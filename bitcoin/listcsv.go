package bitcoin

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// csvList reads the rows of a CSV file.
type csvList struct {
	*listParser
	sawPayoutID bool
	columns     int  // 0 before the header or the first payee
	cells       int  // cells in the header or first payee row, including empty trailing cells
	unit        unit // zero if the file has no header
}

func (p *listParser) parseCSV(data []byte) {
	r := csv.NewReader(bytes.NewReader(data))
	r.FieldsPerRecord = -1 // the payout ID row is shorter; rows are checked below
	c := &csvList{listParser: p}

	for !p.stopped {
		row, err := r.Read()
		var bad *csv.ParseError
		switch {
		case errors.Is(err, io.EOF):
			if c.columns == 0 {
				p.fail(wholeFile, fmt.Errorf("%w: no header row", ErrFormat))
			}
			return
		case errors.As(err, &bad):
			p.fail(bad.StartLine, fmt.Errorf("%w: %w", ErrFormat, bad.Err))
		case err != nil: // unreachable: reading from memory does not fail
			p.stop(wholeFile, fmt.Errorf("%w: %w", ErrFormat, err))
		default:
			line, _ := r.FieldPos(0)
			c.row(line, row)
		}
	}
}

func (c *csvList) row(line int, row []string) {
	cells := len(row)
	for i := range row {
		row[i] = strings.TrimSpace(row[i])
	}
	// Spreadsheets often export empty trailing cells and empty rows.
	for len(row) > 0 && row[len(row)-1] == "" {
		row = row[:len(row)-1]
	}
	if len(row) == 0 {
		return
	}

	if c.columns == 0 {
		c.cells = cells
		if c.preamble(line, row) {
			return
		}
	}

	// Reject rows with more cells than the header, even if the extra cells are empty. Otherwise the amount "600,000"
	// followed by an empty label would be read as the amount 600 with the label "000".
	if cells < c.columns || cells > c.cells || len(row) > c.columns {
		err := fmt.Errorf("%w: %s has %d columns, expected %d",
			ErrFormat, quote(strings.Join(row, ",")), cells, c.columns)
		c.fail(line, hint.Add(err, "separate columns with commas, and don't use commas inside amounts"))
		return
	}

	row = append(row, make([]string, c.columns-len(row))...)
	label := strings.Join(row[2:], "")
	if strings.Contains(label, "\n") { // two stray quotation marks would turn the payees between them into a label
		err := fmt.Errorf("%w: label %s spans multiple lines", ErrFormat, quote(label))
		c.fail(line, hint.Add(err, "close the quotes on the same line"))
	}
	if c.unit.couldContinue(row[1], label) {
		err := fmt.Errorf("%w: %s could be one amount, or an amount and a label", ErrFormat, quote(row[1]+","+label))
		c.fail(line, hint.Add(err, "don't use commas inside amounts; if it's a label, put a # in front of it"))
		return
	}
	amount := c.rowAmount(line, row[1])
	c.add(line, row[0], amount, label)
}

var (
	// groupedAmount matches amounts with a thousands separator, such as 600,000 and 1.250,50.
	groupedAmount = regexp.MustCompile(`^(\d{1,3},\d{3}(\.\d+)?|\d+,000|[1-9]\d{0,2}\.\d{3},\d+)$`)
	trailingUnit  = regexp.MustCompile(`(?i)\s*(m?btc|bits|sats?)$`)
)

// couldContinue reports whether label could be the rest of an amount that has a comma in it.
func (u unit) couldContinue(amount, label string) bool {
	label = trailingUnit.ReplaceAllString(label, "")
	_, err := u.parse(amount + "." + label)
	hasDecimalComma := err == nil && u.decimals > 0
	return hasDecimalComma || groupedAmount.MatchString(amount+","+label)
}

// preamble reads a row that comes before the first payee. It returns false if the row is the first payee.
func (c *csvList) preamble(line int, row []string) bool {
	is := func(i int, name string) bool { return strings.EqualFold(row[i], name) }
	endsInAmount := len(row) == 2 && (strings.ContainsAny(row[1], "0123456789!") || isRest(row[1]))
	hasHeaderShape := len(row) == 2 || (len(row) == 3 && is(2, "label"))

	switch {
	case len(row) == 2 && is(0, "id") && !c.sawPayoutID:
		c.setPayoutID(line, row[1])
		c.sawPayoutID = true
		return true
	case endsInAmount && !is(0, "id"):
		c.columns = 2
		return false
	case hasHeaderShape && is(0, "address"):
		if u, ok := columnUnits[strings.ToLower(row[1])]; ok {
			c.columns = len(row)
			c.unit = u
			return true
		}
	}

	err := fmt.Errorf("%w: %s is not a valid header with a unit", ErrFormat, quote(strings.Join(row, ",")))
	c.stop(line, err)
	return true
}

// rowAmount parses an amount in the header's unit. Without a header, the amount must have exactly 8 decimal places,
// which is how Bitcoin software prints BTC. Anything else is ambiguous, because Electrum's lists don't have a header
// and use the wallet's display unit, mBTC by default.
func (c *csvList) rowAmount(line int, text string) Sat {
	if c.unit != (unit{}) {
		return c.amount(line, c.unit, text)
	}

	if trailingUnit.MatchString(text) {
		err := fmt.Errorf("%w: %s has a unit, which belongs in a header", ErrAmount, quote(text))
		c.fail(line, hint.Add(err, `add the header "address,btc" or "address,sats", and convert all amounts to that `+
			"unit, as plain numbers"))
		return invalidAmount
	}

	plain := withoutExponent(text)
	whole, decimals, _ := strings.Cut(plain, ".")
	if isDigits(whole+decimals) && (len(decimals) != unitBTC.decimals || plain != text) {
		err := fmt.Errorf("%w: no unit specified, so %s could be BTC or a smaller unit", ErrAmount, quote(text))
		c.failUnit(line, hint.Add(err, `add the header "address,btc", "address,mbtc", "address,bits" or `+
			`"address,sats" above the payees; Electrum uses its display unit, which is mBTC by default`))
		return invalidAmount
	}
	return c.amount(line, unitBTC, text)
}
