package daemon

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// actMembers does what the core asks for when the members change.
func (d *Daemon) actMembers(decision federation.Decision) {
	switch decision := decision.(type) {
	case federation.MembersChanged:
		d.setMembers(decision.Members)
	case federation.EraseHostKey:
		d.eraseHostKey(decision)
	case federation.EpochActive:
		d.cfg.Log.Info("epoch is now active", "epoch", decision.Epoch, "height", decision.Height, "members", decision.N, "threshold", decision.T,
			"member", decision.Member)
		d.look()
	case federation.EpochUndone:
		d.cfg.Log.Warn("a reorganisation undid the start of an epoch; the one before it is active again", "epoch", decision.Epoch)
	case federation.EpochClosed:
		d.cfg.Log.Info("deleted shares and records of a past epoch", "epoch", decision.Epoch)
	case federation.ProposalChanged:
		p := decision.Proposal
		fields := []any{"proposal", p.Proposal.ID().String()[:12], "kind", p.Proposal.Kind.String(), "by", d.Name(p.By), "approved", len(p.Approved),
			"rejected", len(p.Rejected), "needed", decision.T}
		if a := p.Proposal.Application; a != nil {
			fields = append(fields, "name", a.Card.Name)
		}
		d.cfg.Log.Info("members vote on a proposal", fields...)
	case federation.CoinLost:
		d.metrics.lost.Inc()
		d.cfg.Log.Error("nobody can spend this coin any longer, because it is at an address of a past epoch, whose shares are deleted; if it came only now, tell whoever paid to use a new address",
			"epoch", decision.Epoch, "outpoint", decision.OutPoint.String(), "sat", int64(decision.Amount), "height", decision.Height)
	case federation.RefundStands:
		d.cfg.Log.Warn("the other founders already know a refund address of this member, which stays, and bond.refund is another one; set it to the address that they know",
			"refund", decision.Address)
	case federation.Invited:
		d.cfg.Log.Info("application accepted; generating the key of the next epoch", "epoch", decision.Epoch)
	case federation.PassedOver:
		d.cfg.Log.Warn("the next epoch began without this applicant", "epoch", decision.Epoch)
	}
}

// reminders is how often a coin that waits is named at least before it is lost: each day where an epoch lasts two weeks.
const reminders = 14

// remind names the coins of past epochs that will be lost if nobody moves them, says how many are too small for that,
// and in which of these epochs this member abstains.
func (d *Daemon) remind(height int32, waiting, small []federation.LostCoin, abstentions []uint32) {
	if len(waiting)+len(small)+len(abstentions) == 0 || height%max(1, min(144, int32(d.cfg.Core.Charter.Terms.MinEpoch)/reminders)) != 0 {
		return
	}
	for _, coin := range waiting {
		d.cfg.Log.Error("a coin of a past epoch is not moved yet, and nobody can spend it when the next epoch begins; start the members of that epoch that are away, and ask them to run 'frostfed doctor'",
			"epoch", coin.Epoch, "outpoint", coin.OutPoint.String(), "sat", int64(coin.Amount), "height", coin.Height)
	}
	for _, number := range abstentions {
		d.cfg.Log.Error("the members of a past epoch have coins to move, and this node does not vote, since its database may lack votes that it cast; run 'frostfed doctor'",
			"epoch", number)
	}
	if len(small) > 0 { // strangers can make thousands
		largest := slices.MaxFunc(small, func(a, b federation.LostCoin) int { return cmp.Compare(a.Amount, b.Amount) })
		d.cfg.Log.Info("coins of past epochs are worth less than the fee to move them; they are lost with the old shares, unless fees fall before",
			"coins", len(small), "largest", largest.OutPoint.String(), "sat", int64(largest.Amount))
	}
}

// setMembers changes the members that the network connects to. The core ignored those that
// connected before it knew them.
func (d *Daemon) setMembers(contacts []federation.Contact) {
	var members []p2p.Member
	for _, c := range contacts {
		d.names.Store(c.ID, c.Name)
		members = append(members, p2p.Member{ID: c.ID, Addrs: c.Addrs})
	}
	if err := d.cfg.Network.SetMembers(members); err != nil {
		d.cfg.Log.Error("could not connect to the new members", "err", err)
		return
	}
	up := d.up
	for id := range up { // no PeerDown follows for former members
		if !slices.ContainsFunc(members, func(m p2p.Member) bool { return m.ID == id }) {
			delete(up, id)
		}
	}
	d.enqueueLater(input{apply: func(now protocols.Time, core *federation.Core) (out federation.Effects, _ error) {
		for _, m := range members {
			if up[m.ID] {
				out.Append(core.PeerUp(now, m.ID))
			}
		}
		return out, nil
	}})
}

// Name returns the name in a member's card, or "" if this node never received that card:
// of members that joined before it, only the peer ID is known.
func (d *Daemon) Name(id protocols.NodeID) string {
	name, _ := d.names.Load(id)
	text, _ := name.(string)
	return text
}

// enqueueLater is enqueue for the loop itself, which would wait for itself if the
// inputs are full.
func (d *Daemon) enqueueLater(in input) {
	d.wg.Go(func() { d.enqueue(in) })
}

// eraseHostKey destroys a host key, beside the loop since it waits for the disk.
func (d *Daemon) eraseHostKey(e federation.EraseHostKey) {
	if d.cfg.EraseHostKey == nil {
		d.cfg.Log.Warn("cannot erase the host key of a past epoch: it is derived from the seed", "epoch", e.Epoch)
		return
	}
	d.wg.Go(func() {
		if err := d.cfg.EraseHostKey(e.Number, e.Public); err != nil {
			d.cfg.Log.Error("could not erase the host key of a past epoch; will retry at the next start", "epoch", e.Epoch, "err", err)
			return
		}
		d.cfg.Log.Info("erased the host key of a past epoch, and with it this member's share", "epoch", e.Epoch, "key", e.Number)
		d.enqueue(input{apply: func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
			return core.HostKeyErased(now, e.Epoch), nil
		}})
	})
}

// noteUp keeps a list of connected peers, because the core may learn later that they are members.
func (d *Daemon) noteUp(ev p2p.Event) {
	switch ev := ev.(type) {
	case p2p.PeerUp:
		d.up[ev.ID] = true
	case p2p.PeerDown:
		delete(d.up, ev.ID)
	}
}
