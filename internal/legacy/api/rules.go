package api

import (
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
)

// refusals says what each rule of a refusal means, and what people can do about it.
// docs/run/reference.md shows them in this order.
var refusals = []struct {
	rule          policy.Rule
	means, action string
}{
	{policy.ListDiffers, "the member has another list with the same reference", "compare the files: 'frostfed payouts list' shows the first row that differs; the operator with the wrong one adds the right one"},
	{policy.PayoutUnknown, "the content of the list has not arrived yet", "wait"},
	{policy.ConsentUnknown, "this member was restored, and has not read yet whether it still consents in the log", "wait"},
	{policy.PayeeOurs, "a row pays the federation itself", "remove that row"},
	{policy.PayeeLimit, "a row pays more than payee_limit", "check the amount, and raise payee_limit if it is right"},
	{policy.WrongNetwork, "the list is for another Bitcoin network", "make it for the network of the charter"},
	{policy.FundsMissing, "the coins do not suffice for the payees and the fee", "wait for coins, or pay less"},
	{policy.DailyLimit, "more would leave within 144 blocks than daily_limit", "wait, or raise daily_limit"},
	{policy.FeeTooLow, "the fee rate is below fee_min", "pay more, or lower fee_min"},
	{policy.FeeTooHigh, "the fee rate is above fee_max, or far above what members pay now", "pay less, or raise fee_max"},
	{policy.TooHeavy, "the transaction is heavier than max_weight, or than nodes relay", "split it"},
	{policy.NotAllowListed, "an output is neither on allow_list nor the federation's", "check the address, and add it to allow_list"},
	{policy.ExternalRefused, "the external command refused", "see the reason that it gave"},
	{policy.ExternalTimeout, "the external command did not answer within external_timeout", "find out why the command hangs; it is asked again"},
	{policy.ExternalFailed, "the external command did not run properly", "run the command by hand; it is asked again"},
	{policy.ExternalGarbage, "the external command wrote something that is not a verdict", "run the command by hand; it is asked again"},
	{federation.MessagesOff, "the member has no external command, and without one it signs no messages", "set policy.external"},
	{policy.KeyUnknown, "the key is not active on the member", "wait until the key is complete, or use another one"},
	{federation.EpochRule, "the next epoch takes these coins along", "propose it again when that has begun"},
	{policy.TipUnknown, "the Bitcoin node has not answered yet", "wait; 'frostfed doctor' says more"},
	{policy.TipStale, "the Bitcoin node is not in sync", "wait; 'frostfed doctor' says more"},
	{policy.CoinUnknown, "the member does not know the coin", "wait until a block holds it"},
	{policy.CoinUnconfirmed, "the coin has fewer than min_confirmations", "wait for blocks"},
	{policy.CoinImmature, "the coin is from a coinbase of less than 100 blocks ago", "wait for blocks"},
	{policy.CoinSpent, "the coin is spent", "see in 'frostfed requests' whether this was paid already; if not, compose the transaction again"},
	{policy.CoinNotOurs, "the coin does not belong to the key", "compose the transaction again, with coins of the key"},
	{policy.ChangeNotOurs, "the change goes to a reserved address", "use a change address of the key"},
	{policy.ChangeTooFar, "the change address is so far ahead that wallets would miss it", "use an earlier one, or one from 'frostfed address new'"},
	{policy.TxMalformed, "the PSBT does not decode, or contradicts itself", "compose it again"},
	{policy.BadVersion, "the transaction version is neither 2 nor 3", "compose it again with version 2"},
	{policy.BadLockTime, "the lock time is later than the newest block", "compose it again with an earlier one"},
	{policy.BadSequence, "an input has a relative lock that is not open yet", "compose it again without, or wait"},
	{policy.BadSighashType, "an input asks for another type than SIGHASH_DEFAULT or SIGHASH_ALL", "compose it again with one of these"},
	{policy.Dust, "an output is too small to be relayed", "pay more to it, or leave it out"},
	{daemon.NodeRefuses, "the Bitcoin node of the member that proposes the PSBT would not relay it", "change what the reason says"},
	{federation.ExpiredRule, "it was not signed within 144 blocks", "propose it again"},
	{federation.WithdrawnRule, "the operator took the consent back, or this member was restored and the log did not show its consent", "add or propose it again"},
}

// refusalAction returns what people can do about a refusal, or "" for a rule of a newer version.
func refusalAction(rule policy.Rule) string {
	for _, r := range refusals {
		if r.rule == rule {
			return r.action
		}
	}
	return ""
}
