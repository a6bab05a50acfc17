// Package ledger is a member's own view of the best chain: the last blocks, and one
// table of the outputs that matter to the federation. It believes the member's own
// node and nobody else.
//
// # What is in the table
//
//   - coins: outputs that a key of the federation can spend. A function of the caller
//     says which scripts those are;
//   - outputs that Watch asked for, and what the caller says that it needs;
//   - the first outputs of a transaction that spent one of others: when a transition
//     ends an epoch, its outputs are the next to matter.
//
// The heights at which an output was made and spent are enough to answer for any of the
// last Window blocks, not only for the tip: see At. A spent output stays in the table
// for Window blocks, and longer while the caller needs it.
//
// # Payments that were taken back
//
// A reorganisation can undo a payment, and its payer can then spend the same money
// otherwise. For outputs that it saw being made, a ledger remembers what their
// transactions spent, and View.Lost names the block that makes such an output
// impossible. It does not learn that from a transaction further back which made no
// output in the table.
//
// # Driving a ledger
//
// Connect and Disconnect follow the chain. Ask names outputs that are older than the
// blocks that were read; Found takes the answer. Methods that change what must survive
// a restart return records; Load reads them back. Watch is not recorded: its callers
// ask again after a restart.
package ledger
