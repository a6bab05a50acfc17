package funds

import (
	"context"
	"fmt"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	backend "github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/pool"
)

// Config describes a member that can hold bitcoin.
type Config struct {
	member.Config
	Settings       Settings
	Chain          backend.Backend
	SpendValidator SpendValidator
	WalletModules  []WalletModule
}

// A SpendValidator is like a [Validator], for a spend of the federation's UTXOs. proposer is empty for a draft.
type SpendValidator func(ctx context.Context, v approval.Validate, proposer string, n bitcoin.Network) approval.Verdict

// Settings are a member's own choices, apart from those about the network and the API. The zero value is valid.
type Settings struct {
	// ChainPoll is the interval at which the member polls its Bitcoin node for the chain tip. Zero means 5 seconds. A
	// backend that is a chain.Notifier is also polled as soon as it announces a block.
	ChainPoll time.Duration

	// FeeMax is the highest fee rate that this member allows. The federation's cap is the highest rate that at least t
	// members allow, and that cap applies to all members. Zero means 500 sat/vB; use bitcoin.PerVByte to convert.
	FeeMax bitcoin.SatPerKWU

	// Limits bound the spends that this member approves.
	Limits Limits

	// Pool is used if the federation runs a mining pool.
	Pool PoolConfig

	// RecoveryCopy is the path of a file outside the data folder, preferably on another disk or machine.
	// The member keeps a copy of its recovery file there. The members' secret seeds cannot spend anything without a
	// current recovery file; see package recovery. A failure to write the copy does not stop the member: it is logged,
	// and appears in its status.
	RecoveryCopy string
}

// Limits are this member's spending limits. They apply even if its validator or a call of Wallet.Pay approves a
// spend, and cover payouts, sweeps and paydays. An amount of 0 means no limit. Members may have different
// limits.
type Limits struct {
	Payee bitcoin.Sat // for one address in one spend
	Spend bitcoin.Sat // for one spend
	Daily bitcoin.Sat // for all spends within 144 blocks, including their fees
	Fee   bitcoin.Sat // for the fee of a sweep

	// Allowed lists the only addresses that payouts may pay. If it is empty, all addresses are allowed.
	Allowed []string
}

// parse returns the limits with the scripts of the allowed addresses.
func (l Limits) parse(network bitcoin.Network) (approval.Limits, error) {
	parsed := approval.Limits{Payee: l.Payee, Spend: l.Spend, Daily: l.Daily, Fee: l.Fee}
	for _, address := range l.Allowed {
		script, err := bitcoin.ParseAddress(network, address)
		if err != nil {
			return approval.Limits{}, fmt.Errorf("the allowed payee %q: %w", address, err)
		}
		parsed.Allowed = append(parsed.Allowed, script)
	}
	return parsed, nil
}

// PoolConfig holds one member's own settings for a federation with [Terms.Pool].
type PoolConfig struct {
	// Shares queries this member's own pool node for the division of a block's reward among miners. A reward is
	// credited when t members have the same result. After an error the member calls Shares again, at the latest with
	// the next block. ctx ends after 30 seconds. If Shares is nil, the member votes only for the divisions that its
	// operator submits.
	Shares func(ctx context.Context, block chainhash.Hash) (pool.Shares, error)

	// Folder receives the pool's statements, tables and last wills, which hold no secret. Serve it with any web server
	// or with keeper.Folder: the wills protect miners only if others have copied them. Empty means "public" in
	// Config.Dir. Files appear atomically, and are deleted a week after the last statement that needs them.
	Folder string

	// MaxAccounts is the largest number of miners in a reward that this member votes for. Zero means 2,000,000.
	MaxAccounts int

	// PublishDelay is how long this member waits before it signs a transaction, after it has published the last wills
	// for that transaction's outputs in Folder. Zero means one minute.
	PublishDelay time.Duration
}
