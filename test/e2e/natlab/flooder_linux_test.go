package natlab

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/flood"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// flooderEnv specifies a member's data directory. It makes the test binary run a flooder instead of the tests.
const flooderEnv = "FROSTFED_NATLAB_FLOODER"

// startFlooder replaces a member's daemon with a flooder. The returned function starts a flood, or stops it if the kind
// is empty.
func (f *federation) startFlooder(m *daemons.Member) (order func(flood.Kind)) {
	m.Kill()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{flooderEnv + "=" + m.Dir}
	orders, err := cmd.StdinPipe()
	must.Do(f.T, err)
	m.Launch(cmd)
	return func(kind flood.Kind) {
		_, err := fmt.Fprintln(orders, kind)
		must.Do(f.T, err)
	}
}

// A flooder is a faulty member. It acknowledges the others' messages, but doesn't sign or forward anything.
type flooder struct {
	host    *p2p.Host
	machine *channels.Machine
	source  flood.Source
}

// runFlooder runs a flooder until its stdin is closed. Each input line names a kind of flood.
func runFlooder(dir datadir.Dir) error {
	keys, err := dir.Keys([]byte("correct horse battery"))
	if err != nil {
		return err
	}
	charter, err := dir.Charter()
	if err != nil {
		return err
	}

	x := &flooder{source: flood.Source{Identity: keys.Identity}}
	cfg := p2p.Config{Peering: p2p.Peering{Listen: []string{"/ip4/0.0.0.0/tcp/9470"}, NoRelay: true}}
	var roster []channels.Peer
	for _, card := range charter.Founders {
		cfg.Members = append(cfg.Members, peer.ID(card.NodeID()))
		x.source.Members = append(x.source.Members, card.NodeID())
		roster = append(roster, channels.Peer{ID: card.NodeID(), Overlay: card.Overlay})
	}
	if cfg.Identity, err = crypto.UnmarshalEd25519PrivateKey(keys.Identity); err != nil {
		return err
	}
	if x.host, err = p2p.New(context.Background(), cfg); err != nil {
		return err
	}
	defer x.host.Close()

	x.machine, _, err = channels.New(0, channels.Config{
		Self:          x.host.ID(),
		Federation:    charter.ID(),
		Identity:      keys.Identity,
		OverlaySecret: keys.OverlaySecret,
		Rand:          rand.Reader,
	}, nil)
	if err != nil {
		return err
	}
	x.machine.SetRoster(0, roster)

	orders := make(chan flood.Kind)
	go func() {
		defer close(orders)
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			orders <- flood.Kind(lines.Text())
		}
	}()
	x.run(orders)
	return nil
}

func (x *flooder) run(orders <-chan flood.Kind) {
	start := time.Now()
	now := func() protocols.Time { return protocols.Time(time.Since(start).Milliseconds()) }
	tick := time.Tick(flood.Interval * time.Millisecond)

	var kind flood.Kind
	for isRunning := true; isRunning; {
		select {
		case kind, isRunning = <-orders:
		case event := <-x.host.Events():
			x.receive(now(), event)
		case <-tick:
			for _, e := range x.machine.Tick(now()).Send {
				if e.Protocol != protocols.Overlay {
					x.host.Send(e.To, e.Protocol, e.Body)
				}
			}
			if kind != "" {
				e := x.source.Next(kind)
				x.host.Send(e.To, e.Protocol, e.Body)
			}
		}
	}
}

func (x *flooder) receive(now protocols.Time, event p2p.Event) {
	switch event := event.(type) {
	case p2p.PeerUp:
		x.machine.LinkUp(now, event.ID)
	case p2p.Frame:
		if event.Protocol == protocols.Overlay {
			x.source.Roster = flood.RosterOf(event.Body)
		} else {
			x.machine.Step(now, event.From, event.Protocol, event.Body)
		}
	}
}
