// Package bond records a federation's membership on Bitcoin. It builds the scripts and transactions for members' bonds,
// lets an owner withdraw a bond without the federation, and lets anyone verify the federation's history from block
// headers. It's deterministic and does no I/O. To run a federation with bonds, use package funds. See
// docs/spec/funds/bonds.md for the specification, which includes the admission rules.
//
// This package is experimental: its API may change until it has been audited.
//
// # Bond transactions
//
// Each member locks a bond. The federation's treasury key can spend it at any time, and the member can spend it
// unilaterally once it's [Terms.Delay] blocks old. A bond transaction moves all the bonds, which restarts their delay.
// It also turns new members' deposits into bonds and refunds the bonds of departed members:
//
//	   deposits            bond tx 0                 bond tx 1
//	                    +--------------+          +--------------+
//	                    | state output |--------->| state output |-----> ...
//	member A  >-------->| bond of A    |--------->| bond of A    |
//	member B  >-------->| bond of B    |--------->| refund to B  |
//	member C  >-------->| bond of C    |--+       | bond of D    |
//	                    +--------------+  |       +--------------+
//	                                  C's exit            ^
//	member D  >-------------------------------------------+
//
// Each bond transaction spends the previous one's state output, so the history can't fork. The state output's value is
// the fee reserve, which pays for bond transactions and collects entry fees, penalties and donations.
//
// A new member first pays a deposit that the federation can spend. If the bond transaction instead spent a UTXO from
// the new member's own wallet, the member could double-spend it at any time or refuse to sign a fee bump.
//
// A refund stays with the federation until a separate payment returns it to the owner's wallet.
//
// # Scripts
//
// K is a treasury key, and M is the x-only bond key on a member's card. A [Descriptor] describes the outputs of one
// bond transaction. Its hash goes into K's BIP 32 chain code, so the commitment doesn't use any space on chain:
//
//	xpub         K with the chain code of all its ordinary addresses (bitcoin.ChainCode)
//	xpub'        K with the chain code H(K || hash of the descriptor)
//
//	deposit      tr(xpub/3/0,  and_v(v:pk(M), older(DepositDelay)))
//	donation     tr(xpub/4/0)
//	bond         tr(xpub'/2/0, and_v(v:pk(M), older(Delay)))
//	state output tr(xpub'/4/1)
//	refund       the same as a bond
//
// # Limitations
//
//   - A quorum of members can take all the bonds, deposits and the fee reserve. A bond protects its owner if the other
//     members disappear, but not if they collude.
//   - Slashing is a rule that the signers follow; Script doesn't enforce it. A member escapes the penalty if its bond's
//     delay expires first.
//   - A history shows which keys are bonded, but not that they belong to different people.
//   - The caller must verify the headers' proof of work.
//
// # Sources
//
// BIP 32, 68, 112, 141, 328, 340, 341, 342, 371, 379, 380 and 386. Merkle trees: CVE-2012-2459 and CVE-2017-12842.
package bond
