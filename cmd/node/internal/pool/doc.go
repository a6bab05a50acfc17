// Package pool holds the commands of a mining pool: pool for its operators and watchtowers, and 'verify balance' for
// its miners.
package pool
