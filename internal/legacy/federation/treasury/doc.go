// Package treasury is what the members of an epoch see alike about money: debts, who
// consents to them, the transactions that pay them, fees and addresses. It is a fold over
// the entries of the members' log (package agree): the same entries give the same State
// everywhere, whatever each member's chain, clock or operator says.
//
// # From a debt to a payment
//
//	known --t members consent--> due --attempt in the log--> trying --100 blocks deep--> settled
//
// A debt is something that is to be paid once: a payout list, named by its reference, or one
// transaction that somebody composed elsewhere. Members consent to payloads: two lists with
// one reference are two payloads of one debt, and a member consents to one of them at a time.
// While t members consent to the same payload, the leader of the log may enter an attempt:
// the transaction that pays it. Everybody can build that transaction from the payload and the
// inputs named, and Check compares it with the chain up to the block that the entry names
// (its anchor). Fold needs no chain: members with other tips, and strangers, get the same State.
//
// # One payment per debt
//
// All live attempts for a debt exclude each other in pairs: together with the unconfirmed
// transactions that they need, they spend at least one output twice (Exclusive). That is a
// fact about inputs, so no chain holds two of them, whoever signs what and when.
//
// # Nothing is frozen
//
// An attempt keeps its coins from other debts only while it is young or signed, see holds.
// An attempt that is not signed is tried again after twice the time, so debts that too few
// members really want cost the others less and less.
//
// # What a member adds
//
// This package orders and checks; it does not consent. Package federation decides by the
// member's own policy to which debts it consents, and signs live attempts for these alone.
package treasury
