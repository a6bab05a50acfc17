package bitcoin

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// A unit is a denomination for the amounts in a payout file.
type unit struct {
	name     string
	decimals int // one unit is 10^decimals satoshis
}

var (
	unitBTC = unit{"BTC", 8}
	unitSat = unit{"satoshis", 0}
)

var errZero = errors.New("zero")

// columnUnits maps each allowed CSV amount column heading to its unit. These are the units that Electrum offers.
var columnUnits = map[string]unit{
	"btc":  unitBTC,
	"mbtc": {"mBTC", 5},
	"bits": {"bits", 2},
	"sats": unitSat,
	"sat":  unitSat,

	"satoshi":  unitSat,
	"satoshis": unitSat,
}

// parse converts a decimal number in unit u to satoshis without using floating point. The number must be a whole number
// of satoshis. Errors wrap ErrAmount.
func (u unit) parse(s string) (Sat, error) {
	if strings.TrimLeft(s, "0123456789") == "!" { // but not a spreadsheet's #REF!
		err := fmt.Errorf("%w: %s is Electrum's shorthand for the remaining balance", ErrAmount, quote(s))
		return 0, hint.Add(err, `specify an amount, or use "rest" if you mean to empty the wallet`)
	}

	whole, decimals, _ := strings.Cut(withoutExponent(s), ".")
	// Ignore trailing zeros beyond the unit's precision, unless there are exactly three decimal places: "600.000" means
	// 600,000 in many countries and must not be read as 600.
	if len(decimals) > u.decimals && len(decimals) != 3 {
		decimals = strings.TrimRight(decimals, "0")
	}
	isNumber := whole != "" && !strings.HasSuffix(s, ".") && isDigits(whole+decimals)
	if !isNumber || len(decimals) > u.decimals {
		if u.decimals == 0 {
			return 0, fmt.Errorf("%w: %s is not a positive whole number of %s", ErrAmount, quote(s), u.name)
		}
		err := fmt.Errorf("%w: %s is not a positive number of %s with at most %d decimal places",
			ErrAmount, quote(s), u.name, u.decimals)
		return 0, hint.Add(err, "use digits and a decimal point, as in 0.25, and round to whole satoshis")
	}

	padding := strings.Repeat("0", u.decimals-len(decimals))
	v, err := strconv.ParseInt(whole+decimals+padding, 10, 64)
	if err != nil || Sat(v) > MaxMoney {
		err := fmt.Errorf("%w: %s %s exceeds 21 million BTC", ErrAmount, quote(s), u.name)
		return 0, hint.Add(err, "check the amount and its unit")
	}
	if v == 0 {
		return 0, fmt.Errorf("%w: %s is %w", ErrAmount, quote(s), errZero)
	}
	return Sat(v), nil
}

var (
	twoReadings = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)

	// thousands matches 1,234.5, 1.234,5 and 1 234,5. Only one group matches, and it captures the thousands separator.
	thousands = regexp.MustCompile(
		`^[1-9]\d{0,2}(?:(?:(,)\d{3})+(?:\.\d+)?|(?:(\.)\d{3})+(?:,\d+)?|(?:([\p{Zs}'’])\d{3})+(?:[.,]\d+)?)$`)
)

// plainNumber removes a cell's thousands separators and replaces its decimal comma. separator is the one between cells.
func (u unit) plainNumber(s string, separator rune) (string, error) {
	// Commas between cells imply a decimal point. Even so, only satoshis are sure not to have a decimal comma.
	if separator == ',' && !strings.Contains(s, ",") && strings.Count(s, ".") == 1 {
		return s, nil
	}
	if twoReadings.MatchString(s) && (separator != ',' || u != unitSat) {
		err := fmt.Errorf("%w: %s could be a decimal or have a thousands separator", ErrAmount, quote(s))
		return "", hint.Add(err, "remove the thousands separator, or add a zero to the decimals")
	}

	if match := thousands.FindStringSubmatch(s); match != nil {
		s = strings.ReplaceAll(s, strings.Join(match[1:], ""), "")
	}
	return strings.Replace(s, ",", ".", 1), nil
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// withoutExponent expands a small number in scientific notation, turning 1.5e-05 into 0.000015. Anything else is
// returned unchanged. That includes positive exponents, since spreadsheets round large numbers when they print them
// that way.
func withoutExponent(s string) string {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(s), "e-")
	shift, err := strconv.Atoi(exponent)
	if err != nil || shift < 1 || shift > unitBTC.decimals {
		return s
	}

	whole, decimals, hasPoint := strings.Cut(mantissa, ".")
	isOneDigit := len(whole) == 1 && isDigits(whole)
	if !isOneDigit || (hasPoint && !isDigits(decimals)) {
		return s
	}
	return "0." + strings.Repeat("0", shift-1) + whole + decimals
}
