package daemon

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// noArchive keeps nothing.
type noArchive struct{}

func (noArchive) PutFounding([][64]byte) error          { return nil }
func (noArchive) PutDescriptor(*epoch.Descriptor) error { return nil }
func (noArchive) PutProof(*epoch.Proof) error           { return nil }
func (noArchive) Height(uint32) bitcoin.Height          { return 0 }
func (noArchive) Count() int                            { return 0 }

// A founder whose database is from before the founding would wait for ever for others that have forgotten it. It gets the proofs of
// the epochs since, goes on with the newest, and says that it was expelled.
func TestFounderAfterTheFounding(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, r *rig) {
		if err := r.Stop(); err != nil {
			t.Fatal(err)
		}
		terms := membership.Terms{Terms: epoch.Terms{Delay: 60, DepositDelay: 40, Depth: 2, MinBond: epoch.MinBond, MaxFeeRate: bitcoin.PerVByte(16)},
			Num: 2, Den: 3, Final: 2, MinEpoch: 6, Refresh: 50, Window: 40, Round: 2, Keygen: 12, Bump: 6, Silent: 8, Joins: 2, Departs: 2}
		charter, err := membership.NewBonded("test", "regtest", r.cfg.Core.Charter.Cards, terms)
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		epochs := pastEpochs(t, charter, r.cfg.Core.Self)
		r.cfg.Core.Charter, r.cfg.Archive, r.cfg.Log = charter, noArchive{}, slog.New(slog.NewTextHandler(&log, nil))
		r.store.records = make(map[string][]byte)
		known := 1
		r.cfg.Missed = func(_ context.Context, members []protocols.NodeID) ([]epoch.Confirmed, error) {
			if len(members) != 4 {
				t.Errorf("it asks %d founders", len(members))
			}
			return epochs[:known], nil
		}
		r.run()
		for known = range 3 {
			r.chain.mine()
			r.pass(r.cfg.Poll)
			r.pass(0)
			if said := strings.Contains(log.String(), "no longer a member"); said != (known > 1) {
				t.Errorf("%d epochs: %v; %s", known, said, log.String())
			}
		}
	})
}

// pastEpochs are the first epoch of a charter, and one in which somebody was expelled.
func pastEpochs(t *testing.T, charter *membership.Charter, expelled protocols.NodeID) []epoch.Confirmed {
	t.Helper()
	d := epoch.Descriptor{Network: bitcoin.Regtest, Federation: charter.ID(), Key: charter.Cards[0].Host, Threshold: charter.Threshold, Terms: charter.Terms.Terms}
	for _, card := range charter.Cards {
		d.Members = append(d.Members, epoch.Member{Host: card.Host, Peer: string(card.NodeID()), Bond: card.Bond, Refund: append([]byte{0, 20}, make([]byte, 20)...), Value: epoch.MinBond})
	}
	d.Sort()
	first, err := epoch.New(d)
	if err != nil {
		t.Fatal(err)
	}
	state := epoch.State{Epoch: first, TxID: chainhash.Hash{1}}
	i := first.MemberByPeer(string(expelled))
	next, err := epoch.New(state.Successor(charter.Cards[1].Host, 3, slices.Delete(slices.Clone(d.Members), i, i+1),
		[]epoch.Change{{Bond: d.Members[i].Bond, Kind: epoch.Removed, Class: epoch.Silence}}))
	if err != nil {
		t.Fatal(err)
	}
	return []epoch.Confirmed{{State: state, Height: 1}, {State: epoch.State{Epoch: next}, Height: 1}}
}

// Others are asked only for epochs that this member did not see begin: the answers may take
// minutes, and what it saw it proves itself.
func TestProvable(t *testing.T) {
	begun := func(numbers ...uint32) (out []membership.Begun) {
		for _, n := range numbers {
			out = append(out, membership.Begun{Transition: &epoch.Transition{Next: &epoch.Epoch{Descriptor: epoch.Descriptor{Number: n}}}})
		}
		return out
	}
	founder := federation.History{Founding: new(federation.FoundingHistory), Begun: begun(1, 2)}
	for _, c := range []struct {
		name  string
		h     federation.History
		first int
		last  uint32
		want  bool
	}{
		{"a founder, nothing proved yet", founder, 0, 2, true},
		{"a founder, all proved", founder, 3, 2, true},
		{"a member that joined with epoch 2", federation.History{Begun: begun(3)}, 2, 3, false},
		{"and has its proof from others", federation.History{Begun: begun(3)}, 3, 3, true},
		{"the founding is forgotten, and not proved", federation.History{Begun: begun(1)}, 0, 1, false},
		{"an epoch is missing between others", federation.History{Begun: begun(1, 3)}, 1, 3, false},
	} {
		if got := provable(c.h, c.first, c.last); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

// Others may not have a proof yet when this member asks. It asks again before the next block, which may
// take long, until it has what it needs.
func TestInsists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		d := &Daemon{ctx: ctx, archived: make(chan struct{}, 1), cfg: Config{Log: slog.New(slog.DiscardHandler)}}
		asked := 0
		d.wg.Go(func() {
			d.insist(d.archived, "", func(context.Context) error {
				if asked++; asked < 3 {
					return errors.New("it shows fewer epochs than the chain")
				}
				return nil
			})
		})
		signal(d.archived)
		advance(time.Minute)
		if asked != 3 {
			t.Errorf("asked %d times", asked)
		}
		cancel()
		d.wg.Wait()
	})
}
