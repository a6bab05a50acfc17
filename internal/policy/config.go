package policy

import (
	"fmt"
	"math"

	"github.com/frostfed/frostfed/bitcoin"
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

// Validate returns a *ConfigError for the first unusable value.
func (c Config) Validate(network bitcoin.Network) error {
	highest := int64(bitcoin.MaxFeeRate / bitcoin.PerVByte(1))
	switch {
	case !(c.LeastRate() >= bitcoin.LowestFeeRate && c.FeeMin <= float64(highest)): // also NaN
		return &ConfigError{"fee_min", fmt.Sprintf("%g sat/vB is not within 0.1 and %d", c.FeeMin, highest)}
	case float64(c.FeeMax) < c.FeeMin || c.FeeMax > highest:
		return &ConfigError{"fee_max", fmt.Sprintf("%d sat/vB is not within fee_min (%g) and %d", c.FeeMax, c.FeeMin, highest)}
	case c.MinConfirmations < 1:
		return &ConfigError{"min_confirmations", "must be at least 1: an unconfirmed coin may never exist"}
	case c.MaxWeight < 1 || c.MaxWeight > int64(bitcoin.MaxStandardWeight):
		return &ConfigError{"max_weight", fmt.Sprintf("%d is not within 1 and %d", c.MaxWeight, bitcoin.MaxStandardWeight)}
	case c.DailyLimit < 0 || c.DailyLimit > bitcoin.MaxMoney:
		return &ConfigError{"daily_limit", fmt.Sprintf("%d is not a number of satoshi (0 is no limit)", int64(c.DailyLimit))}
	case c.PayeeLimit < 0 || c.PayeeLimit > bitcoin.MaxMoney:
		return &ConfigError{"payee_limit", fmt.Sprintf("%d is not a number of satoshi (0 is no limit)", int64(c.PayeeLimit))}
	case c.ExternalTimeout < 1 || c.ExternalTimeout > maxExternalTimeout:
		return &ConfigError{"external_timeout", fmt.Sprintf("%d is not within 1 and %d seconds", c.ExternalTimeout, maxExternalTimeout)}
	case len(c.External) > 0 && c.External[0] == "":
		return &ConfigError{"external", "the command is empty"}
	case len(c.AllowList) > maxAllowList:
		return &ConfigError{"allow_list", fmt.Sprintf("%d addresses, at most %d", len(c.AllowList), maxAllowList)}
	}
	for _, a := range c.AllowList {
		if _, err := bitcoin.ParseAddress(network, a); err != nil {
			return &ConfigError{"allow_list", fmt.Sprintf("%q: %v", a, err)}
		}
	}
	return nil
}
