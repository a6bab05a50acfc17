//go:build legacy

package federation

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// past is what verified proofs say of all epochs up to the current one.
func (w *club) past(so []epoch.Confirmed) []epoch.Confirmed {
	v, _ := w.people[0].core.Membership()
	if int(v.Epoch) != len(so) || !v.Alive {
		w.Fatalf("epoch %d acts: %v", v.Epoch, v.Alive)
	}
	return append(so, epoch.Confirmed{State: *v.State, Height: v.Since})
}

// forgotten reports whether members have deleted what led to the end of an epoch.
func (w *club) forgotten(number uint32) bool {
	return !slices.ContainsFunc(w.people, func(p *person) bool { return p.core != nil && p.core.eraOfEpoch(number) != nil })
}

func (w *club) leap(p *person, epochs []epoch.Confirmed) {
	w.Helper()
	if !p.core.Behind() {
		w.Fatalf("%s is not behind", p.card.Name)
	}
	w.do(p, func(c *Core) (Effects, error) { return c.LeapTo(w.Now, epochs) })
}

// A member helps to make the next key, and is away until the others have forgotten how
// the epoch ended. It goes on as a member by proofs, signs, and destroys its old share. A
// crash in between changes nothing.
func TestLeapAsMember(t *testing.T) {
	t.Parallel()
	for _, crash := range []bool{true, false} {
		if !crash && !*full {
			continue
		}
		w := foundedClub(t, 5)
		epochs := w.past(nil)
		late := w.people[4]
		w.renewWithout(late)
		w.until("epoch 1 acts, and epoch 0 is forgotten", 40, func() bool { return w.acts(1) && w.forgotten(0) })
		epochs = w.past(epochs)
		w.earn(w.people[0], 500_000)

		w.start(late)
		w.run()
		if crash {
			w.restart(late) // with all blocks read
			w.run()
		}
		for name, c := range map[string]struct {
			epochs []epoch.Confirmed
			want   error
		}{
			"that end too early":    {epochs[:1], ErrRolledBack},
			"none":                  {nil, ErrRolledBack},
			"of another past":       {[]epoch.Confirmed{epochs[1], epochs[1]}, ErrOtherPast},
			"of a block to be read": {[]epoch.Confirmed{epochs[0], {State: epochs[1].State, Height: epochs[1].Height + 1000}}, ErrNoTip},
		} {
			if fx, err := late.core.LeapTo(w.Now, c.epochs); !errors.Is(err, c.want) || len(fx.Persist) > 0 {
				t.Errorf("proofs %s: %v", name, err)
			}
		}
		w.leap(late, epochs)
		if crash {
			w.restart(late)
			w.run()
		}
		w.until("it belongs to epoch 1", 3, func() bool { return w.acts(1) && len(w.members()) == 5 })
		if _, err := late.core.LeapTo(w.Now, epochs); !errors.Is(err, ErrNotBehind) {
			t.Errorf("again: %v", err)
		}
		id := w.payout("back", 50_000)
		w.settled(late, id, StateSigned)
		w.mine(1)
		w.settled(late, id, StateConfirmed)
		if !late.erased[0] || late.core.eraOfEpoch(0) != nil {
			t.Error("its share of epoch 0 is still there")
		}
		w.clean(late)
		w.do(late, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
		w.until("it leaves as others do", 40, func() bool { return w.acts(2) && len(w.members()) == 4 })
	}
}

// A member that was away for so long that it was expelled learns it from proofs, and follows later
// epochs in the same way.
func TestLeapAsOutsider(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	epochs := w.past(nil)
	mute := w.people[4]
	w.kill(mute)
	w.until("epoch 1 acts with four", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
	epochs = w.past(epochs)
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 2 acts, and epoch 1 is forgotten", 60, func() bool { return w.acts(2) && w.forgotten(1) })
	epochs = w.past(epochs)
	w.start(mute)
	w.run()
	w.leap(mute, epochs)
	w.until("it knows epoch 2", 3, func() bool { v, _ := mute.core.Membership(); return v.Epoch == 2 && v.Alive })
	if v, _ := mute.core.Membership(); v.Role != RoleOutsider || !mute.erased[0] {
		t.Errorf("%+v; erased %v", v, mute.erased)
	}
	w.clean(mute)
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 3 acts, and epoch 2 is forgotten", 60, func() bool {
		v, _ := w.people[0].core.Membership()
		return v.Epoch == 3 && v.Alive && w.people[0].core.eraOfEpoch(2) == nil
	})
	w.leap(mute, w.past(epochs))
	w.until("it knows epoch 3", 3, func() bool { v, _ := mute.core.Membership(); return v.Epoch == 3 && v.Alive })
}

// Two strangers apply. One helps to make the key and goes away; it is admitted, and expelled for silence. The other one is passed over.
// When they come back, the members no longer have that history, so both learn it from proofs.
func TestLeapAsApplicant(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	epochs := w.past(nil)
	admitted := w.apply(10)
	w.after = func(p *person, e *Effects) {
		if p == admitted && hasNextKey(e) {
			w.cut[p] = true
		}
	}
	w.until("the next key is there", 30, func() bool { return w.cut[admitted] })
	w.kill(admitted)
	passed := w.person(11)
	passed.cfg.Charter, passed.cfg.Start = w.charter, &epochs[0].State
	w.after, w.cut[admitted] = nil, false
	w.until("epoch 1 acts with five", 20, func() bool { return w.acts(1) && len(w.state().Members) == 5 })
	epochs = w.past(epochs)
	w.until("epoch 2 acts with four", 80, func() bool { return w.acts(2) && len(w.state().Members) == 4 })
	w.until("epoch 1 is forgotten", 30, func() bool { return w.forgotten(1) })
	epochs = w.past(epochs)
	for _, p := range []*person{admitted, passed} {
		w.start(p)
		w.run()
		w.leap(p, epochs)
	}
	w.mine(1)
	if v, _ := admitted.core.Membership(); v.Role != RoleOutsider || v.Epoch != 2 {
		t.Errorf("who was expelled: %+v", v)
	}
	if v, _ := passed.core.Membership(); v.Role != RoleApplicant || len(decisions[PassedOver](passed)) != 1 || passed.core.Behind() {
		t.Errorf("who was passed over: %+v", v)
	}
}

// The folder of a founder is replaced by one from before the founding. The others have forgotten that. It continues with the newest
// epoch by proofs: as a member, or as an outsider if it was expelled meanwhile.
func TestLeapAsFounder(t *testing.T) {
	t.Parallel()
	for name, expelled := range map[string]bool{"still a member": false, "expelled": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := foundedClub(t, 5)
			p := w.people[4]
			epochs := w.past(nil)
			if expelled {
				w.kill(p)
				w.until("epoch 1 acts with four", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
			} else {
				w.renew(1)
			}
			w.until("epoch 0 is forgotten", 60, func() bool { return w.forgotten(0) })
			epochs = w.past(epochs)
			w.kill(p)
			w.mine(1)
			p.Disk, p.erased, p.older = make(map[string][]byte), make(map[uint32]bool), true
			w.start(p)
			w.run()
			if v, _ := p.core.Membership(); v.Role != RoleFounder || !p.core.Founding() {
				t.Fatalf("%+v", v)
			}
			if _, err := p.core.LeapTo(w.Now, epochs[:1]); !errors.Is(err, ErrNotBehind) {
				t.Errorf("with the first epoch alone: %v", err)
			}
			w.do(p, func(c *Core) (Effects, error) { return c.LeapTo(w.Now, epochs) })
			w.until("it knows epoch 1", 3, func() bool { v, _ := p.core.Membership(); return v.Epoch == 1 && v.Alive })
			w.restart(p)
			w.run()
			want := RoleMember
			if expelled {
				want = RoleOutsider
			}
			if v, _ := p.core.Membership(); v.Role != want || v.Epoch != 1 || !v.Alive || !p.erased[0] {
				t.Errorf("%+v; erased %v", v, p.erased)
			}
			w.clean(p)
			w.renew(2)
			if v, _ := p.core.Membership(); v.Role != want || !expelled && (v.Epoch != 2 || !v.Alive) {
				t.Errorf("after the next epoch began: %+v", v)
			}
		})
	}
}

// The folder of a member is replaced by one so old that its epoch is forgotten. It continues with
// proofs, in an epoch in which it has spoken before.
func TestLeapIsNoLie(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	epochs := w.past(nil)
	old := make(map[*person]map[string][]byte)
	w.after = func(p *person, e *Effects) {
		if hasNextKey(e) {
			old[p] = maps.Clone(p.Disk)
			for _, r := range e.Persist {
				old[p][r.Key] = r.Value
			}
		}
	}
	w.renew(1)
	epochs = w.past(epochs)
	var p *person
	w.until("epoch 0 is forgotten, and somebody has said something", 60, func() bool {
		i := slices.IndexFunc(w.people, func(o *person) bool {
			return o.core.acting.number == 1 && o.spoke()
		})
		if i >= 0 {
			p = w.people[i]
		}
		return p != nil && w.forgotten(0)
	})
	w.kill(p)
	w.mine(1)
	p.Disk, p.erased, p.older = old[p], make(map[uint32]bool), true
	w.start(p)
	w.run()
	w.leap(p, epochs)
	w.until("epoch 2 acts", 100, func() bool { return w.acts(2) && len(w.members()) == 4 })
}

// A database is put back that is so old that the host key of its epoch is destroyed. The
// member continues with proofs, says no more than others may hold it to, and takes part in the
// next key.
func TestLeapFromOlderDisk(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	epochs, late := w.past(nil), w.people[2]
	olds := []map[string][]byte{maps.Clone(late.Disk)}
	w.after = func(p *person, e *Effects) {
		if p == late && hasNextKey(e) {
			olds = append(olds, maps.Clone(p.Disk))
		}
	}
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts, and epoch 0 is forgotten", 60, func() bool { return w.acts(1) && w.forgotten(0) })
	epochs = w.past(epochs)
	if len(olds) != 2 || !late.erased[0] {
		t.Fatalf("%d older disks, erased %v", len(olds), late.erased)
	}
	for _, old := range olds {
		w.kill(late)
		w.mine(1)
		late.Disk, late.older = maps.Clone(old), true
		w.start(late)
		w.run()
		w.leap(late, epochs)
		w.until("it belongs to epoch 1", 3, func() bool { return w.acts(1) && len(w.members()) == 4 })
		w.clean(late)
	}
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 2 acts", 60, func() bool { return w.acts(2) && len(w.members()) == 4 })
}

// A member is away while the others promise the transition, and comes back while they still
// can tell how the epoch ended. Later, with that forgotten, it starts again.
func TestBackInTimeWithoutPromise(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	late := w.people[4]
	w.renewWithout(late)
	w.until("epoch 1 acts", 20, func() bool { return w.acts(1) })
	w.mine(1) // else nobody gets its addresses
	w.earn(w.people[0], 500_000)
	w.start(late)
	w.run()
	w.mine(1)
	if got, want := late.earned(), w.people[0].earned(); len(want) != 1 || !reflect.DeepEqual(got, want) {
		t.Errorf("it knows coins %v, others %v", got, want)
	}
	w.until("it belongs to epoch 1, and epoch 0 is forgotten", 40, func() bool { return w.acts(1) && len(w.members()) == 5 && w.forgotten(0) })
	w.restart(late)
	w.run()
	w.mine(1)
	if v, _ := late.core.Membership(); v.Epoch != 1 || !v.Alive || !w.acts(1) {
		t.Errorf("after a restart: epoch %d, acts %v, waits for %q", v.Epoch, v.Alive, v.Waits)
	}
}

// A member with a database from the epoch before comes back when the next one is final. While the others still have the log of its epoch,
// it waits for that and not for proofs: these do not say how the key was made.
func TestShareBeforeProofs(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4, func(terms *membership.Terms) { terms.MinEpoch = 3 * terms.Final })
	w.found()
	late := w.people[2]
	old := maps.Clone(late.Disk)
	w.renew(1)
	w.mine(int(w.charter.Terms.Final))
	w.kill(late)
	late.Disk, late.older, w.cut[late] = old, true, true
	w.start(late)
	w.run()
	w.mine(1)
	if late.core.Behind() {
		t.Error("it would no longer get its share")
	}
	w.cut[late] = false
	w.connect()
	w.run()
	w.mine(1)
	if k := late.core.bonded.keyMade(w.state().Key); k == nil || !k.active {
		t.Error("it has no part of the key")
	}
}

// A member that has left starts once without its database, and so has no share of its last epoch. With the host key a backup
// brings the share back. So that key stays as long as the shares of the others do.
func TestStartWithoutDatabaseDestroysNothing(t *testing.T) {
	t.Parallel()
	for name, proofs := range map[string]bool{"from the log": false, "from proofs": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newClub(t, 5, func(terms *membership.Terms) { terms.MinEpoch = 4 * terms.Final })
			w.found()
			epochs, d, left := w.past(nil), w.address(w.people[0], "epoch-0"), w.people[4]
			w.do(left, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
			w.until("epoch 1 acts with four", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
			w.mine(int(w.charter.Terms.Final))
			epochs = w.past(epochs)
			w.kill(left)
			backup, cfg := left.Disk, left.cfg

			left.Disk, left.older, w.cut[left] = make(map[string][]byte), true, proofs
			if !proofs {
				left.cfg.Start, left.cfg.StartHeight = &epochs[0].State, epochs[0].Height
			}
			w.start(left)
			w.run()
			if proofs {
				w.do(left, func(c *Core) (Effects, error) { return c.LeapTo(w.Now, epochs) })
			}
			clear(w.cut)
			w.mine(1)
			w.restart(left)
			w.mine(1)
			if v, _ := left.core.Membership(); v.Epoch != 1 || left.erased[0] {
				t.Fatalf("it knows epoch %d; host key erased: %v", v.Epoch, left.erased[0])
			}
			w.kill(left)
			empty := left.Disk

			left.Disk, left.cfg = backup, cfg
			w.start(left)
			w.run()
			w.do(left, func(c *Core) (Effects, error) { return c.Vouch(w.Now), nil })
			w.kill(w.people[3]) // so that it is needed
			w.pay(d.Script, 300_000)
			w.until("the coin is at the new key", 12, func() bool { return w.balance("epoch-1") > 290_000 })

			w.kill(left) // without the backup the host key goes in time, too
			left.Disk = empty
			w.start(left)
			w.until("the host key is gone", int(w.charter.Terms.MinEpoch), func() bool { return left.erased[0] })
		})
	}
}

// A member starts without the host key of the current epoch. It can only watch, and says why.
func TestMissingHostKeyIsNamed(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	p := w.people[0]
	for _, missing := range []bool{true, false} {
		p.erased[0] = missing
		w.restart(p)
		w.run()
		if v, _ := p.core.Membership(); strings.Contains(v.Waits, "host key") != missing || (v.Role == RoleMember) == missing {
			t.Errorf("missing: %v; %s, waits for %q", missing, v.Role, v.Waits)
		}
	}
}
