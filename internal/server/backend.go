package server

import (
	"context"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/member/recoveryfile"
	"github.com/frostfed/frostfed/internal/node"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// service implements the calls. Its methods may return any error; see toStatus.
//
// The interfaces in this file are all that the calls can reach of a member. No handler sees the core. Package member
// documents the methods.
type service struct {
	charter *membership.Charter
	card    *membership.Card // of this member

	federation federationSource
	network    networkSource
	events     eventSource
	proofs     evidenceSource
	proposals  proposalSource
	signer     signerSource
	wallet     walletSource
	ledger     ledgerSource
	payouts    payoutSource
	policy     policySource
	bonds      bondSource
	pool       poolSource
	recovery   func() recoveryfile.Status
}

func newService(n *node.Node, dir node.Dir) *service {
	return &service{
		charter: n.Charter, card: n.Card,
		federation: n, network: n.Host, events: n, proofs: dir, proposals: n, signer: n,
		wallet: n.Wallet(), ledger: n.Ledger(), payouts: n.Payouts(), policy: n.Policy(),
		bonds: n.Bonds(), pool: n.Pool(), recovery: n.Recovery.Status,
	}
}

func (s *service) self() module.MemberID { return s.card.NodeID() }

type federationSource interface {
	Directory(context.Context) (member.Directory, error)
	Report(context.Context) (member.Report, error)
	Probe(context.Context) error
	Nodes(context.Context) (member.Nodes, error)
	Committees(context.Context) ([]member.PastCommittee, error)
	Invite(context.Context) (*membership.Invitation, error)
	Preview(ctx context.Context, request []byte) (*member.Preview, error)
	PreviewLeave(context.Context) (*member.Preview, error)
	Leave(context.Context) error
	Vouch(context.Context) error
}

type networkSource interface {
	Peers() []p2p.PeerInfo
	Seeds() []p2p.SeedInfo
	Reach() p2p.ReachInfo
}

type eventSource interface {
	Subscribe(context.Context) <-chan member.Event
	Err() error
}

type evidenceSource interface {
	EvidenceIDs() ([]string, error)
	Evidence(id string) (file []byte, written time.Time, err error)
}

type proposalSource interface {
	OpenOnce(context.Context, member.Opening) (archive.Proposal, error)
	Proposal(context.Context, module.ProposalID) (member.Proposal, error)
	Proposals(ctx context.Context, q archive.ProposalQuery, limit int) (member.Page[member.Proposal], error)
	OpenProposals(context.Context) ([]archive.Proposal, error)
	AwaitProposal(context.Context, module.ProposalID) error
	Vote(ctx context.Context, id module.ProposalID, yes bool) error
	Withdraw(context.Context, module.ProposalID) error
}

type signerSource interface {
	DecidedKeys(context.Context) ([]keys.Key, error)
	RequestSigning(ctx context.Context, public []byte, p signer.RequestParams) (signer.Status, error)
	Signing(context.Context, module.Hash) (signer.Status, error)
	Signings(context.Context, signer.Query) (page []signer.Status, next uint64, err error)
	AwaitSigning(context.Context, module.Hash) (signer.Status, error)
	CancelSigning(context.Context, module.Hash) (signer.Status, error)
}

type walletSource interface {
	Balance(context.Context) (member.Balance, error)
	ChainStatus(context.Context) (member.ChainStatus, error)
	NewAddress(ctx context.Context, token, label string) (treasury.Address, error)
	Addresses(ctx context.Context, from uint32, limit int) (member.Page[treasury.Address], error)
	UTXOs(ctx context.Context, account string, after wire.OutPoint, limit int) (member.Page[member.UTXO], error)
	Payment(context.Context, wallet.PaymentID) (member.Payment, error)
	UnconfirmedPayments(context.Context) ([]member.Payment, error)
}

type ledgerSource interface {
	Rows(context.Context, member.LedgerQuery) (member.Page[member.LedgerRow], error)
	Await(ctx context.Context, after uint64) error
}

type payoutSource interface {
	PayProposal(ctx context.Context, request []byte, deadline int64) (member.Payout, error)
	Forecast(ctx context.Context, request []byte) (member.Forecast, error)
	Payout(ctx context.Context, reference string) (member.Payout, error)
	NextPayout(ctx context.Context, reference string, last member.Payout) (member.Payout, error)
	List(ctx context.Context, q treasury.Query, limit int) (member.Page[member.Payout], error)
	Drop(ctx context.Context, reference string) error
}

type policySource interface {
	Limits(context.Context) (member.Limits, error)
	ApproveSpend(context.Context, module.ProposalID) error
	Pause(ctx context.Context, reason string) error
	Unpause(context.Context) error
}

type bondSource interface {
	Status(context.Context) (member.BondStatus, error)
	DepositAddress(context.Context, *membership.Card) (member.Deposit, error)
	VerifyDeposit(context.Context, *membership.Card, wire.OutPoint) (bond.Deposit, error)
	Transitions(ctx context.Context, from uint32, limit int) (member.Page[bonds.Transition], error)
	ProvenTransition(ctx context.Context, number uint32) (bonds.Transition, *bond.Proof, error)
	Claims(ctx context.Context, bondKey [32]byte) ([]bond.UTXO, error)
}

type poolSource interface {
	Status(context.Context) (member.PoolStatus, error)
	Account(ctx context.Context, miner string) (hub.Balance, error)
	UTXOs(context.Context) ([]hub.UTXO, error)
	Rewards(context.Context) ([]member.Reward, error)
	TableOf(ctx context.Context, matches func(hub.UTXO) bool) (pool.Table, error)
	PaydayPayees(context.Context, module.ProposalID) (pool.Table, error)
	Correct(ctx context.Context, reward wire.OutPoint, table pool.Table) error
	WithdrawCorrection(ctx context.Context, reward wire.OutPoint) error
}
