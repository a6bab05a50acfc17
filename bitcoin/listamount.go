package bitcoin

import (
	"errors"
	"fmt"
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
}

// parse converts a decimal number in unit u to satoshis without using floating point. The number must be a whole number
// of satoshis. Errors wrap ErrAmount.
func (u unit) parse(s string) (Sat, error) {
	if strings.HasSuffix(s, "!") {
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
