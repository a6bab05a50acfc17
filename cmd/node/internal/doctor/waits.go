package doctor

import (
	"cmp"
	"slices"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// A remedy says how serious some reasons for waiting are, and what an operator can do about them.
type remedy struct {
	verdict Verdict
	action  string
	reasons []pb.Wait_Reason
}

func when(verdict Verdict, action string, reasons ...pb.Wait_Reason) remedy {
	return remedy{verdict, action, reasons}
}

const (
	askOperators = "if this lasts, ask the operators of these members to run 'frostfed doctor'"
	unknownSpend = "assume that the key is stolen until you can explain the transaction; " +
		"then t operators run 'frostfed admin resume --after TXID', " +
		"after 'frostfed key retire' if former members have used an old key"
)

// remedies has each reason of the API once. The verdict is OK for the steps of normal operation.
var remedies = []remedy{
	when(OK, "", pb.Wait_REASON_COMMAND, pb.Wait_REASON_ENTRIES, pb.Wait_REASON_CLOSING_ENTRY,
		pb.Wait_REASON_KEY_QUEUED, pb.Wait_REASON_SIGNER_QUEUE,
		pb.Wait_REASON_SIGNER_VALIDATOR, pb.Wait_REASON_SIGNER_PROPOSER, pb.Wait_REASON_UNCONFIRMED,
		pb.Wait_REASON_UTXOS_BUSY, pb.Wait_REASON_DEPOSIT_PENDING, pb.Wait_REASON_IMMATURE, pb.Wait_REASON_PAYDAY),

	when(Warning, askOperators, pb.Wait_REASON_SNAPSHOT, pb.Wait_REASON_BLOB, pb.Wait_REASON_QUORUM,
		pb.Wait_REASON_LEDGER_ROWS,
		pb.Wait_REASON_FOUNDERS_MISSING, pb.Wait_REASON_RECONFIGURATION, pb.Wait_REASON_APPLICANT_AT_GATE,
		pb.Wait_REASON_KEY_GENERATION, pb.Wait_REASON_DEALINGS, pb.Wait_REASON_TRANSCRIPT,
		pb.Wait_REASON_ACKNOWLEDGEMENTS, pb.Wait_REASON_KEY_PROOF, pb.Wait_REASON_SIGNERS, pb.Wait_REASON_SIGNATURE,
		pb.Wait_REASON_SIGNER_BINDING,
		pb.Wait_REASON_SIGNER_APPROVALS, pb.Wait_REASON_SIGNER_SIGNATURES, pb.Wait_REASON_FEE_REPORTS,
		pb.Wait_REASON_IMPORT, pb.Wait_REASON_WILLS, pb.Wait_REASON_POOL_ADDRESS, pb.Wait_REASON_ENDORSEMENTS_MISSING),
	when(Warning, "if this lasts, "+readLog, pb.Wait_REASON_MODULE, pb.Wait_REASON_COMMAND_BUDGET,
		pb.Wait_REASON_KEY_SHARE, pb.Wait_REASON_SIGNING_STOPPED, pb.Wait_REASON_SIGNER_MEMBERSHIP,
		pb.Wait_REASON_SIGNER_KEY, pb.Wait_REASON_OLD_STATE),
	when(Warning, "'frostfed proposal list' shows the proposals and their votes",
		pb.Wait_REASON_VOTES, pb.Wait_REASON_OPERATOR),
	when(Warning, "send your card to the members, and ask them to run 'frostfed member admit'",
		pb.Wait_REASON_ADMISSION),
	when(Warning, "wait; only if the log cannot advance and no copy of this member runs, use 'frostfed admin vouch'",
		pb.Wait_REASON_NOT_VOTING),
	when(Warning, "agree on one release with the other operators; see docs/run/upgrade.md", pb.Wait_REASON_UPGRADE),
	when(Warning, "keep the daemon running", pb.Wait_REASON_RELEASE),
	when(Warning, "if this lasts, check the program in policy.external",
		pb.Wait_REASON_SIGNER_RETRY, pb.Wait_REASON_VALIDATOR),
	when(Warning, "'frostfed proposal list' shows the requests to sign; answer them, or start the program that does",
		pb.Wait_REASON_SIGNER_OPERATOR),
	when(Warning, endRequests, pb.Wait_REASON_SIGNER_LIMIT),
	when(Warning, "if this lasts, compare your Bitcoin node's tip with the other operators' nodes",
		pb.Wait_REASON_CHAIN_BEHIND, pb.Wait_REASON_NODE_BEHIND, pb.Wait_REASON_CHAIN_FORK),
	when(Warning, "ask payers for larger amounts; 'frostfed wallet import' adds a payment that was ignored",
		pb.Wait_REASON_DUST_FLOOD),
	when(Warning, "find the payer in 'frostfed wallet history', and give it an address "+
		"from 'frostfed wallet address' or 'frostfed pool status'", pb.Wait_REASON_RETIRED_KEY_PAID),
	when(Warning, "wait for lower fees; t operators lift fee_max by raising policy.fee_max and restarting, "+
		"and a payout's ceiling with 'frostfed payout bump'", pb.Wait_REASON_AT_LIMIT),
	when(Warning, "'frostfed payout list' shows the payouts; do not pay them in another way",
		pb.Wait_REASON_REORGANISED, pb.Wait_REASON_REPLACED, pb.Wait_REASON_TOO_MANY_PAYMENTS),
	when(Warning, "see the findings about spending and pauses", pb.Wait_REASON_SPENDING_HELD, pb.Wait_REASON_WALLET,
		pb.Wait_REASON_SIGNER_PAUSED),
	when(Warning, limitActions[pb.Usage_BOUND_DAILY_SAT], pb.Wait_REASON_DAILY_LIMIT),
	when(Warning, "compare 'frostfed wallet limits' with the other operators, and look for a refusal in the log",
		pb.Wait_REASON_DRAFT_REFUSED, pb.Wait_REASON_PAYDAY_LIMIT),
	when(Warning, "pay into an address from 'frostfed wallet address', or use 'frostfed payout cancel'",
		pb.Wait_REASON_FUNDS),
	when(Warning, "wait for lower fees, or for more payouts to share the fee", pb.Wait_REASON_TOO_SMALL),
	when(Warning, "each of these nodes pays once, as its 'frostfed member bonds' shows, and then waits for a block",
		pb.Wait_REASON_DEPOSIT_MISSING),
	when(Warning, "'frostfed member bonds' shows the fee reserve, and the address for donations to it",
		pb.Wait_REASON_TRANSITION_DUE, pb.Wait_REASON_FEE_RESERVE_LOW),
	when(Warning, "keep the members running, and finish the steps of 'Close a federation' in docs/run/members.md",
		pb.Wait_REASON_CLOSING),
	when(Warning, "check that t members' pool nodes agree about the reward; see docs/run/pools.md",
		pb.Wait_REASON_UNDECIDED, pb.Wait_REASON_CORRECTION),
	when(Warning, "compare clocks with that member's operator, and enable NTP", pb.Wait_REASON_PEER_CLOCK),
	when(Warning, "if this lasts, ask that operator why it sends so much, or remove the member",
		pb.Wait_REASON_OVER_SHARE),

	when(Problem, correctClock, pb.Wait_REASON_OWN_CLOCK),
	when(Problem, readLog+"; this member needs a corrected or newer program", pb.Wait_REASON_STOPPED),
	when(Problem, readLog+", and fix the error that it names",
		pb.Wait_REASON_LOCAL_PROBLEM, pb.Wait_REASON_KEYS_FAILED),
	when(Problem, "talk to the other operators; 'frostfed status' shows how to replace or remove these members",
		pb.Wait_REASON_TOO_FEW_MEMBERS, pb.Wait_REASON_MEMBER_OVERDUE),
	when(Problem, "check the proof in 'frostfed member evidence', then use 'frostfed member remove'",
		pb.Wait_REASON_PROOF_TOO_LARGE),
	when(Problem, checkNode, pb.Wait_REASON_BITCOIN_NODE),
	when(Problem, "run 'frostfed admin pause', and compare your Bitcoin node with the other operators' nodes",
		pb.Wait_REASON_DEEP_REORGANISATION),
	when(Problem, unknownSpend, pb.Wait_REASON_UNKNOWN_SPEND),
	when(Problem, "assume that the key is stolen, and withdraw your bond with 'frostfed member exit'",
		pb.Wait_REASON_STATE_OUTPUT_SPENT),
	when(Problem, "make the folder of the pool's public files writable, or free space on its disk",
		pb.Wait_REASON_PUBLISHING_FAILED),
}

// remedyFor returns the remedy for a reason, or a general remedy for a reason that only a newer daemon knows.
func remedyFor(reason pb.Wait_Reason) remedy {
	for _, r := range remedies {
		if slices.Contains(r.reasons, reason) {
			return r
		}
	}
	return when(Warning, "if this lasts, "+readLog)
}

// rateWaits returns one finding for each wait.
func rateWaits(waits []*pb.Wait) (checks []Check) {
	for _, w := range waits {
		seen := cli.Until(w)
		if who := names(w.Members); who != "" && !strings.HasSuffix(seen, who) {
			seen += " (" + who + ")"
		}
		r := remedyFor(w.Reason)
		if w.Reason == pb.Wait_REASON_OWN_CLOCK {
			checks = append(checks, problem("clock", seen, r.action))
			continue
		}
		subject := cmp.Or(w.ModuleReason, enumText(w.Reason, "REASON_"))
		checks = append(checks, Check{Name: "wait", Subject: subject, Verdict: r.verdict, Seen: seen, Action: r.action})
	}
	if len(checks) == 0 {
		return []Check{ok("waits", "this member waits for nothing")}
	}
	return checks
}
