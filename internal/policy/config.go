package policy

import (
	"fmt"
	"math"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
)

// Config is what the operator wants. Keys and comments are those of the configuration file.
type Config struct {
	FeeMin           float64     `toml:"fee_min" comment:"Lowest fee rate, 0.1 to 10000. Nodes estimate no less than they relay, so set it only to pay more."`
	FeeMax           int64       `toml:"fee_max" comment:"Highest fee rate, fee_min to 10000."`
	MinConfirmations uint32      `toml:"min_confirmations" comment:"Of every coin that is spent, at least 1: the block that holds the coin counts."`
	MaxWeight        int64       `toml:"max_weight" comment:"Weight units of a signed transaction that was composed elsewhere, at most 400000."`
	DailyLimit       bitcoin.Sat `toml:"daily_limit" comment:"The most that this member approves within 144 blocks: payout lists without their fees, PSBTs with them. Paydays of a pool are not limited. Transactions that other members proposed are refused above half of it. 0: no limit."`
	PayeeLimit       bitcoin.Sat `toml:"payee_limit" comment:"The most that one row of a payout list may pay, against typing errors. 0: no limit."`
	AllowList        []string    `toml:"allow_list" comment:"Addresses that transactions composed elsewhere may pay, at most 1000."`
	External         []string    `toml:"external" comment:"Command and arguments, asked last. Empty: none, and this member signs no messages."`
	ExternalStays    bool        `toml:"external_stays" comment:"Whether that command keeps running and answers one line for each request, which saves the start of a process."`
	ExternalTimeout  int64       `toml:"external_timeout" comment:"Seconds, 1 to 600, until the silence of that command counts as refusal."`
}

// LeastRate returns FeeMin as a fee rate.
func (c Config) LeastRate() bitcoin.SatPerKWU {
	return bitcoin.SatPerKWU(math.Round(c.FeeMin * float64(bitcoin.PerVByte(1))))
}

// Limits of Config.
const (
	maxAllowList       = 1000 // compared one by one, each time a transaction is checked
	maxExternalTimeout = 600  // s; a signing request does not live longer
)

// DefaultConfig is cautious on every network: six confirmations, and a fee ceiling
// that a busy day does not reach. What is too low is for the member's own node to say: it
// estimates no less than it relays, and judges transactions composed elsewhere.
func DefaultConfig() Config {
	return Config{
		FeeMin:           0.1,
		FeeMax:           500,
		MinConfirmations: 6,
		MaxWeight:        int64(bitcoin.MaxStandardWeight),
		ExternalTimeout:  10,
	}
}

// ConfigError names the key whose value is not usable.
type ConfigError struct {
	Key    string
	Reason string
}

func (e *ConfigError) Error() string { return fmt.Sprintf("policy.%s: %s", e.Key, e.Reason) }

// Validate returns a *ConfigError for each unusable value, joined by hint.Join.
func (c Config) Validate(network bitcoin.Network) error {
	var problems []error
	require := func(ok bool, key, format string, args ...any) {
		if !ok {
			problems = append(problems, &ConfigError{key, fmt.Sprintf(format, args...)})
		}
	}
	const notAmount = "%d is not a number of satoshi (0 is no limit)"
	highest := int64(bitcoin.MaxFeeRate / bitcoin.PerVByte(1))
	minOK := c.LeastRate() >= bitcoin.LowestFeeRate && c.FeeMin <= float64(highest) // false for NaN
	require(minOK, "fee_min", "%g sat/vB is not within 0.1 and %d", c.FeeMin, highest)
	require((!minOK || float64(c.FeeMax) >= c.FeeMin) && c.FeeMax <= highest,
		"fee_max", "%d sat/vB is not within fee_min (%g) and %d", c.FeeMax, c.FeeMin, highest)
	require(c.MinConfirmations >= 1, "min_confirmations", "must be at least 1: an unconfirmed coin may never exist")
	require(c.MaxWeight >= 1 && c.MaxWeight <= int64(bitcoin.MaxStandardWeight),
		"max_weight", "%d is not within 1 and %d", c.MaxWeight, bitcoin.MaxStandardWeight)
	require(c.DailyLimit >= 0 && c.DailyLimit <= bitcoin.MaxMoney, "daily_limit", notAmount, int64(c.DailyLimit))
	require(c.PayeeLimit >= 0 && c.PayeeLimit <= bitcoin.MaxMoney, "payee_limit", notAmount, int64(c.PayeeLimit))
	require(c.ExternalTimeout >= 1 && c.ExternalTimeout <= maxExternalTimeout,
		"external_timeout", "%d is not within 1 and %d seconds", c.ExternalTimeout, maxExternalTimeout)
	require(len(c.External) == 0 || c.External[0] != "", "external", "the command is empty")
	require(len(c.AllowList) <= maxAllowList, "allow_list", "%d addresses, at most %d", len(c.AllowList), maxAllowList)
	for _, a := range c.AllowList[:min(len(c.AllowList), maxAllowList)] {
		_, err := bitcoin.ParseAddress(network, a)
		require(err == nil, "allow_list", "%v", err)
	}
	return hint.Join(problems...)
}
