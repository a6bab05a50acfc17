package config

import "github.com/frostfed/frostfed/bitcoin"

// An Amount is a positive number with a unit, such as "0.5btc" or "2000 sat". An empty Amount is unset.
type Amount string

// Sat returns the amount in satoshis, or 0 if it's empty.
func (a Amount) Sat() (bitcoin.Sat, error) {
	if a == "" {
		return 0, nil
	}
	return bitcoin.ParseAmount(string(a))
}
