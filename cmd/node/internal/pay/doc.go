// Package pay holds the commands of the treasury: payout and wallet.
package pay
