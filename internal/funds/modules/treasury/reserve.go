package treasury

import (
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// DefaultUnpaid is the value of Quota.Unpaid until a Watch proposal raises it.
	DefaultUnpaid = 1000

	// MaxUnpaid is the maximum value of Quota.Unpaid.
	MaxUnpaid = 1_000_000
)

// A Quota limits how many addresses members can reserve (spec treasury-10).
type Quota struct {
	// GapLimit is the minimum number of addresses watched past the reserved ones. With n members, each can reserve
	// GapLimit/n addresses per block. The initial value comes from the charter (chainstate.Params.GapLimit), and the
	// maximum is chainstate.MaxGapLimit.
	GapLimit uint32

	// Unpaid is the maximum number of unpaid addresses that one member can have reserved at the current key.
	Unpaid uint32
}

func (q *Quota) layout(c *codec.Codec) { codec.Int(c, 4, &q.GapLimit, &q.Unpaid) }

func (q *Quota) check() error {
	if q.GapLimit > chainstate.MaxGapLimit || q.Unpaid > MaxUnpaid {
		return fmt.Errorf("%w: the maximum gap limit is %d, and the maximum unpaid address limit is %d",
			ErrWatch, chainstate.MaxGapLimit, MaxUnpaid)
	}
	return nil
}

// Quota returns the current quota.
func (m *Module) Quota() Quota { return m.quota }

// PerBlock returns how many addresses each member of committee can reserve per block.
func (q Quota) PerBlock(committee module.Committee) uint32 {
	return max(1, q.GapLimit/uint32(len(committee.Members)))
}

// QuotaUsed returns how many addresses member has reserved since the last block, and how many of its addresses are
// unpaid.
func (m *Module) QuotaUsed(member module.MemberID) (inBlock, unpaid uint32) {
	if i, found := m.findQuotaUse(member); found {
		return m.quotaUses[i].inBlock, m.quotaUses[i].unpaid
	}
	return 0, 0
}

// A quotaUse tracks how much of its quota a member has used (spec treasury-10).
type quotaUse struct {
	member module.MemberID

	// inBlock counts the addresses reserved since the last block. unpaid counts all whose PaidAt is 0.
	inBlock, unpaid uint32
}

func (m *Module) findQuotaUse(member module.MemberID) (int, bool) {
	return slices.BinarySearchFunc(m.quotaUses, member, func(a quotaUse, id module.MemberID) int {
		return strings.Compare(string(a.member), string(id))
	})
}

// Apply executes the module's only direct operation, which reserves an address (spec treasury-9).
func (m *Module) Apply(env module.Env, from module.MemberID, directOp []byte) error {
	var r reservation
	if !codec.Read(directOp, r.layout) {
		return ErrMalformed
	}
	if err := r.check(); err != nil {
		return err
	}
	if _, ok := m.Reservation(r.requestID, r.label); ok {
		return nil
	}
	if err := m.wallet.CheckUnrecognizedSpends(); err != nil {
		return err // A lagging member may have asked before it saw the spend.
	}

	i, found := m.findQuotaUse(from)
	used := quotaUse{member: from}
	if found {
		used = m.quotaUses[i]
	}
	if err := m.checkQuota(env.Committee(), used); err != nil {
		return err
	}
	address, err := m.nextAddress()
	if err != nil {
		return err
	}

	used.inBlock++
	used.unpaid++
	if found {
		m.quotaUses[i] = used
	} else {
		m.quotaUses = slices.Insert(m.quotaUses, i, used)
	}
	address.Member = from
	address.RequestID = r.requestID
	address.Label = r.label
	address.reservedAt, _ = m.chain.Tip()
	m.addresses.Set(numberKey(uint64(address.Number)), address)
	m.indexAddress(address)
	env.Emit(Reserved{address})
	return nil
}

func (m *Module) checkQuota(committee module.Committee, used quotaUse) error {
	if used.unpaid >= m.quota.Unpaid {
		return fmt.Errorf("%w (%d); use one of them, or have operators raise the limit", ErrUnpaid, used.unpaid)
	}
	if perBlock := m.quota.PerBlock(committee); used.inBlock >= perBlock {
		return fmt.Errorf("%w: it has reserved %d since the last block; wait for the next block", ErrQuota, perBlock)
	}
	return nil
}

// nextAddress returns the first unreserved address. It fails if the chain isn't already watching that address, so that
// a payment to it can't be missed.
func (m *Module) nextAddress() (Address, error) {
	key, ok := m.chain.CurrentKey()
	if !ok {
		return Address{}, ErrNoKey
	}
	index := uint32(len(m.byKey[key.PublicKey()]))
	if index >= m.chain.Watched(bitcoin.Receive) {
		return Address{}, fmt.Errorf("%w: all watched addresses are reserved; wait for the next block", ErrQuota)
	}

	derived, err := key.Derive(bitcoin.Path{Branch: bitcoin.Receive, Index: index})
	if err != nil {
		return Address{}, err
	}
	return Address{
		Number: uint32(m.addresses.Len()),
		Index:  index,
		Key:    key.PublicKey(),
		Text:   derived.Address,
		script: string(derived.Script),
	}, nil
}

// prepareWatch validates a proposal to raise the address limits (spec treasury-10).
func (m *Module) prepareWatch(quota Quota) (effect, error) {
	if quota == m.quota || quota.GapLimit < m.quota.GapLimit || quota.Unpaid < m.quota.Unpaid {
		err := fmt.Errorf("%w: the gap limit is %d and the unpaid address limit is %d; they can only be raised",
			ErrWatch, m.quota.GapLimit, m.quota.Unpaid)
		if quota.GapLimit <= m.quota.GapLimit && quota.Unpaid <= m.quota.Unpaid {
			err = module.Decided(err)
		}
		return nil, err
	}

	return func(module.Env) error {
		m.quota = quota
		m.watchAddresses()
		return nil
	}, nil
}

// watchAddresses keeps the watched range ahead of the reserved addresses. It only runs after a block or a decision,
// because changing the watched scripts invalidates the members' votes for the next block (spec replica-7).
//
// The range grows in large steps. A federation that's catching up votes on many blocks at once, and has to refilter and
// revote on the remaining ones whenever the range changes. With small steps, a member that keeps reserving addresses
// could force it to process one block at a time.
func (m *Module) watchAddresses() {
	step := max(1, m.quota.GapLimit/2)
	steps := (uint32(len(m.byKey[m.conditions().key])) + step - 1) / step
	m.chain.WatchBranch(Name, bitcoin.Receive, m.quota.GapLimit)
	m.chain.ExtendBranch(bitcoin.Receive, steps*step+m.quota.GapLimit)
}

// observer implements chainstate.Observer.
type observer struct{ m *Module }

func (o observer) Connected(_ module.Env, b *chainstate.Block) {
	for i := range o.m.quotaUses {
		o.m.quotaUses[i].inBlock = 0
	}
	o.m.watchAddresses()
	o.m.movePaidAt(b, notPaid, b.Height)
	for _, tx := range b.Txs {
		for _, output := range tx.Creates {
			o.m.noteHighestPaid(output)
			o.m.noteReconfirmed(output)
		}
	}
}

func (o observer) Disconnected(_ module.Env, b *chainstate.Block) {
	o.m.movePaidAt(b, b.Height, notPaid)
	o.m.rewindAttribution(b)
}

// Imported leaves PaidAt alone, because an import doesn't prove that a reserved address is in use.
func (o observer) Imported(_ module.Env, output chainstate.Output) {
	o.m.noteHighestPaid(output)
	o.m.noteReconfirmed(output)
}

// notPaid is the value of Address.PaidAt for an address with no confirmed payment.
const notPaid bitcoin.Height = 0

// movePaidAt changes PaidAt from one height to another for each reserved address paid in b.
func (m *Module) movePaidAt(b *chainstate.Block, from, to bitcoin.Height) {
	for _, tx := range b.Txs {
		for _, utxo := range tx.Creates {
			address, ok := m.attribute(utxo)
			if !ok || address.PaidAt != from {
				continue
			}

			address.PaidAt = to
			m.addresses.Set(numberKey(uint64(address.Number)), address)

			// Quotas only count addresses at the current key.
			i, ok := m.findQuotaUse(address.Member)
			if !ok || address.Key != m.conditions().key {
				continue
			}
			if to == notPaid {
				m.quotaUses[i].unpaid++
			} else {
				m.quotaUses[i].unpaid--
			}
		}
	}
}
