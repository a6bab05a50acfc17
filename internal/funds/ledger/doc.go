// Package ledger maintains a member's local copy of the ledger.
//
// The replicated state only stores the ledger's [wallet.Head]. Each row includes the previous head, so a member can
// verify any rows leading up to a trusted head and work out where they belong in the file. The same check covers new
// rows, the member's own file after startup, rows from peers, and every query. As a result, the file doesn't need
// checksums or transactions: any damaged rows are fetched again.
//
// A [Journal] is the file and its index. A [Fetcher] exchanges rows with other members. See rules wallet-22 and
// wallet-23 in docs/spec/funds/wallet.md.
package ledger
