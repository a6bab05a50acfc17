package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// TestSparesStillServeAfterALongWait checks rule membership-11. After each scenario a member dies, and the spare must
// replace it.
func TestSparesStillServeAfterALongWait(t *testing.T) {
	needMockCrypto(t)
	stories := map[string]struct {
		funds *Funds
		play  func(u *unattended, spare *Node)
	}{
		"it has missed two handovers": {nil, func(u *unattended, spare *Node) {
			spare.Stop()
			for range 2 {
				u.Rotate()
				u.Run(6 * shortHour)
			}
			spare.Start()
		}},
		"it has upgraded late": {nil, func(u *unattended, spare *Node) {
			u.upgradeWithout(spare)
			u.restart(spare)
		}},
		"it has no direct link to a member": {nil, func(u *unattended, spare *Node) {
			u.Cut(spare, u.founders[1], 30*shortDay)
		}},
		"it has an old disk": {nil, func(u *unattended, spare *Node) {
			backup := spare.Backup()
			u.Rotate()
			u.Run(6 * shortHour)
			spare.Restore(backup, Undeclared)
			spare.Start()
		}},
		"a member was restored": {nil, func(u *unattended, _ *Node) {
			u.founders[1].Restore(u.founders[1].Backup(), Declared)
			u.founders[1].Start()
		}},
		"all crash every day": {nil, func(u *unattended, _ *Node) {
			for day := range Time(10) {
				u.After(day*shortDay, func() {
					for _, n := range u.Nodes {
						n.Crash()
						n.Start()
					}
				})
			}
		}},
		"its pause has ended": {new(Funds), func(u *unattended, spare *Node) { u.Pause(spare, shortDay) }},
		"its bond was renewed while it was off": {&Funds{Bonds: true}, func(u *unattended, spare *Node) {
			spare.Stop()
			for range lockTime/chainstate.SafeDepth + 1 {
				u.Mine(chainstate.SafeDepth)
			}
			spare.Start()
		}},
	}

	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			u := newUnattended(t, 4, 1, story.funds)
			story.play(u, u.spares[0])
			u.wantNoPromotion(6 * shortHour)

			u.founders[0].SwitchOff()
			u.wantReplaced(u.founders[0])
		})
	}
}

// TestSparesGetTheirBondsBackAtTheEnd checks rules bonds-10 and bonds-14 for a spare that's never promoted.
func TestSparesGetTheirBondsBackAtTheEnd(t *testing.T) {
	t.Run("closing", func(t *testing.T) {
		u := newUnattended(t, 4, 1, &Funds{Bonds: true})
		u.PayRest()
		u.Close()
		u.Until("the spare has its whole bond, less the fee of the return", 10*shortDay, func() bool {
			return u.economy.received(walletScript(u.spares[0])) >= BTC*99/100
		})

		u.Leave(u.founders[0])
		u.wantNoPromotion(shortDay)
	})
	t.Run("all members die", func(t *testing.T) {
		newUnattended(t, 4, 1, &Funds{Bonds: true}).StopForever()
	})
}
