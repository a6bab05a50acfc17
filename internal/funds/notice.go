package funds

import (
	"log/slog"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

var detail, info = member.At(slog.LevelDebug), member.At(slog.LevelInfo)
var warning, alarm = member.At(slog.LevelWarn), member.At(slog.LevelError)

func (hooks) Describe(event module.Event) member.Notice {
	switch e := event.(type) {
	case chain.Extended:
		return detail(pb.Event_TYPE_BLOCKS_READ, nil, "the tip is block %d, %v", e.Height, e.Hash)
	case chain.Rewound:
		return warning(pb.Event_TYPE_CHAIN_REORGANISED, nil,
			"a reorganisation has removed the blocks %d to %d", e.Height+1, e.From)
	case chain.ImportEnded:
		if !e.Found {
			return info(pb.Event_TYPE_IMPORT_ENDED, e.Proposal, "%v is spent, or does not pay that address", e.OutPoint)
		}
		return info(pb.Event_TYPE_IMPORT_ENDED, e.Proposal, "%v has been imported", e.OutPoint)
	case chain.OutputsIgnored:
		return warning(pb.Event_TYPE_OUTPUTS_IGNORED, nil,
			"ignored %d small payments, %v in total, in block %d during a flood", e.Count, e.Total, e.Height)
	case wallet.Booked:
		return detail(pb.Event_TYPE_LEDGER_CHANGED, nil,
			"the account %s has the new ledger entry %s", e.Entry.Account, e.Entry.ID)
	case wallet.Unbooked:
		return detail(pb.Event_TYPE_LEDGER_CHANGED, nil, "the account %s has reversed the ledger entry %s",
			e.Entry.Account, e.Entry.ID)
	case wallet.AttemptAdded:
		p := e.Payment
		return info(pb.Event_TYPE_PAYMENT_CHANGED, p.ID,
			"payment %d of %s has the new transaction %v, with a fee of %v",
			p.ID, p.Owner, p.Newest().TxID, p.Newest().Fee())
	case wallet.StateChanged:
		return info(pb.Event_TYPE_PAYMENT_CHANGED, e.Payment.ID, "payment %d is %v", e.Payment.ID, e.Payment.State)
	case wallet.UnknownSpendSeen:
		return alarm(pb.Event_TYPE_UNKNOWN_SPEND, nil,
			"the unknown transaction %v has spent UTXOs, so all members pause", e.Spend.TxID)
	case chain.RetiredKeyPaid:
		return alarm(pb.Event_TYPE_RETIRED_KEY_USED, nil,
			"retired keys have received %v, including %v for the account %s; give the payer a current address",
			e.Total, e.Largest.OutPoint, e.Largest.Owner)
	case wallet.RetiredKeySpent:
		return alarm(pb.Event_TYPE_RETIRED_KEY_USED, nil,
			"the unknown transaction %v has spent from a retired key; the ledger shows the loss", e.Spend.TxID)
	case wallet.Resumed:
		return info(pb.Event_TYPE_SPENDING_RESUMED, nil, "the operators have resumed spending")
	case treasury.Reserved:
		return detail(pb.Event_TYPE_ADDRESS_RESERVED, e.Address, "%s is reserved", e.Address.Text)
	case treasury.PayoutChanged:
		return detail(pb.Event_TYPE_PAYOUT_CHANGED, e.Payout, "the payout %q is %v", e.Payout.ID, e.Payout.State)
	case bonds.TransitionBuilt:
		return detail(pb.Event_TYPE_BONDS_CHANGED, e.Payment, "the bond transition %v was built", e.TxID)
	case bonds.TransitionConfirmed:
		return info(pb.Event_TYPE_BONDS_CHANGED, nil, "the bond transition %v is in block %d", e.TxID, e.Height)
	case bonds.TransitionUnconfirmed:
		return warning(pb.Event_TYPE_BONDS_CHANGED, nil, "a reorganisation has removed the bond transition %v", e.TxID)
	case bonds.Exited:
		return warning(pb.Event_TYPE_BONDS_CHANGED, nil,
			"%s has withdrawn its bond in the transaction %v", e.Bond.Name, e.TxID)
	case hub.TableDecided:
		return info(pb.Event_TYPE_REWARD_DECIDED, e.Reward,
			"the reward %v is divided among %d miners", e.Reward, e.Accounts)
	case hub.TableMissing:
		reason := "this member " + e.Problem.String()
		if e.Err != nil {
			reason = e.Err.Error()
		}
		return warning(pb.Event_TYPE_POOL_CHANGED, nil,
			"cannot divide the reward of block %d: %s; see 'frostfed pool rewards %d'", e.Height, reason, e.Height)
	case hub.AddressCertified:
		return info(pb.Event_TYPE_POOL_CHANGED, nil, "the pool's blocks should now pay %s", e.Address)
	case hub.Published:
		return detail(pb.Event_TYPE_POOL_CHANGED, nil, "this member has published a statement")
	case hub.WillExecuted:
		return warning(pb.Event_TYPE_WILL_EXECUTED, nil,
			"the transaction %v executes the last will of %v", e.TxID, e.UTXO)
	}
	return member.Notice{}
}
