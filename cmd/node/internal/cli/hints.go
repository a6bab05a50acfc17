package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/errno"
)

const refundAddressHint = "the card's owner runs 'frostfed admin card --refund-address ADDRESS' with an address of " +
	"their own wallet; then repeat this with the new card"

// reasonHints maps the API's error reasons to hints. They replace the API's own hints, which refer to API calls instead
// of commands. Do not list a reason whose remedy varies from case to case, because that would hide the member's more
// specific hint.
var reasonHints = map[pb.ErrorInfo_Reason]string{
	pb.ErrorInfo_REASON_OUTCOME_UNKNOWN: "this may still take effect; see 'frostfed status', and repeat the command",
	pb.ErrorInfo_REASON_NOT_MEMBER:      "'frostfed status' shows this node's role, and what it waits for",
	pb.ErrorInfo_REASON_ENDED:           "'frostfed proposal list --all' shows how it has ended",
	pb.ErrorInfo_REASON_WRONG_KEY:       "choose a usable signer key of the right suite from 'frostfed key list'",
	pb.ErrorInfo_REASON_TIMEOUT:         "'frostfed status' shows what this member waits for",
	pb.ErrorInfo_REASON_PAYOUT_ID_USED:  "'frostfed payout list' shows that payout; a further payment needs a new ID",
	pb.ErrorInfo_REASON_POLICY:          "check the spend against 'frostfed wallet limits' and the validator",
	pb.ErrorInfo_REASON_NOT_APPROVED:    "'frostfed proposal list --all' shows the votes",
	pb.ErrorInfo_REASON_REFUND_ADDRESS:  refundAddressHint,
	pb.ErrorInfo_REASON_BITCOIN_NODE:    "'frostfed doctor' checks this member's Bitcoin node",

	pb.ErrorInfo_REASON_REQUEST_ID_REUSED: "give a new --request-id for new content",
	pb.ErrorInfo_REASON_LEDGER_INCOMPLETE: "try again later; 'frostfed doctor' shows how many rows are missing",

	pb.ErrorInfo_REASON_MALFORMED_REFERENCE: "give --reference NUMBER for a key that signs once, and for no other key",

	pb.ErrorInfo_REASON_BAD_TOKEN: "create a token with 'frostfed admin token new' on the member's machine, " +
		"and give its file as --token-file",
}

// commandTerms turns the API's terms in the member's own hints into those of the command line.
var commandTerms = strings.NewReplacer(
	"GetStatus", "'frostfed status'",
	"set weaken", "give --weaken",
	"approve that ID with an override", "lift that with 'frostfed proposal approve --override ID'",
	"end the pause", "end the pause with 'frostfed admin resume'",
	"reject it instead", "reject it with 'frostfed proposal reject ID' instead",
	"start the member,", "start the member with 'frostfed run',",
)

// commandsWithList are the top-level commands whose subcommand "list" shows the names that their other subcommands
// take.
var commandsWithList = []string{"proposal", "payout", "key", "sign", "member"}

// HintFor returns the next step after an error of the API.
func (a *App) HintFor(info *pb.ErrorInfo) string {
	noun, _, _ := strings.Cut(strings.TrimPrefix(a.command, "frostfed "), " ")
	hasList := slices.Contains(commandsWithList, noun)
	seeList := "see " + QuoteCommand("frostfed", noun, "list")

	reason := info.GetReason()
	switch {
	case reason == pb.ErrorInfo_REASON_INVALID_ARGUMENT:
		return fmt.Sprintf("run '%s --help'", a.command)
	case reason == pb.ErrorInfo_REASON_NOT_FOUND && hasList:
		return seeList
	case reason == pb.ErrorInfo_REASON_NAME_TAKEN && hasList:
		return commandTerms.Replace(info.GetHint()) + "; " + seeList
	}
	return cmp.Or(reasonHints[reason], commandTerms.Replace(info.GetHint()))
}

// revokingCommands take back an approval, and need a running daemon.
var revokingCommands = []string{"sign cancel", "proposal reject", "payout cancel", "admin token revoke"}

// withPauseHint extends the hint of a failed command that should have taken back an approval. It suggests 'admin
// pause', which stops the member from signing, and needs neither an ID nor a running daemon (rule G17 in
// docs/spec/signer.md).
func (a *App) withPauseHint(err error, code int, hint string) string {
	if !slices.Contains(revokingCommands, strings.TrimPrefix(a.command, "frostfed ")) {
		return hint
	}

	pause := a.Next("admin pause")
	switch {
	case code == ExitNotReady && errno.IsNobodyListening(err):
		return "the member can sign as soon as it starts, so first run '" + pause + "' on its machine; then " + hint
	case code == ExitError:
		return strings.TrimPrefix(hint+"; '"+pause+"' stops this member from signing", "; ")
	}
	return hint
}

// QuoteCommand returns a command for a hint. Words with spaces or other special characters are quoted for a shell.
func QuoteCommand(words ...string) string {
	escaper := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`", "!", `"\!"`)
	for i, w := range words {
		if w == "" || strings.ContainsAny(w, " \"'\\$`!#&()*;<>?[]{}|~") {
			words[i] = `"` + escaper.Replace(w) + `"`
			// Clean would replace the second of two spaces, so separate them by quotes, which a shell removes.
			for strings.Contains(words[i], "  ") {
				words[i] = strings.ReplaceAll(words[i], "  ", ` "" `)
			}
		}
	}
	return "'" + strings.Join(words, " ") + "'"
}
