package demo

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/legacy/puppet"
	"github.com/frostfed/frostfed/protocols"
)

type now = protocols.Time

// member is one of the daemons; node is nil while it is down.
type member struct {
	name    string
	dir     node.Dir
	config  node.Config
	charter *membership.Charter
	keys    *node.Keys
	log     *os.File
	node    *node.Node
	puppet  *puppet.Puppet // makes it lie; nil: a correct member
	bonded  bool           // it belongs to a federation with bonds
}

var names = []string{"alice", "bob", "carol", "dave", "erin", "frank", "grace", "heidi", "ivan", "judy",
	"kim", "leo", "mia", "nina", "oscar", "peggy", "quinn", "rupert", "sybil", "trent"}

// newMember returns a member that has no folder yet.
func (s *show) newMember(name string) *member {
	m := &member{name: name, dir: node.Dir(filepath.Join(s.dir, name)), config: node.DefaultConfig(name, "regtest")}
	m.config.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	return m
}

// gather makes data folders, exchanges cards, and gives all the charter that is made of them.
func (s *show) gather(phase Phase, founders []*member, found func([]*membership.Card) (*membership.Charter, error)) (*membership.Charter, error) {
	var cards []*membership.Card
	for _, m := range founders {
		card, err := m.init()
		if err != nil {
			return nil, err
		}
		cards, s.members = append(cards, card), append(s.members, m)
		phase.Progress(fmt.Sprintf("%d of %d cards", len(cards), len(founders)))
	}
	charter, err := found(cards)
	if err != nil {
		return nil, err
	}
	for _, m := range s.members {
		if err := m.dir.Adopt(charter); err != nil {
			return nil, err
		}
		m.charter = charter
	}
	return charter, nil
}

func (s *show) found(_ context.Context, phase Phase) error {
	founders := protocols.Map(names[:s.Nodes], s.newMember)
	if yes, err := exec.LookPath("true"); s.Keep && err == nil {
		for _, m := range founders {
			m.config.Policy.External = []string{yes} // so that whoever tries the API gets messages signed
		}
	}
	charter, err := s.gather(phase, founders, func(cards []*membership.Card) (*membership.Charter, error) {
		return membership.NewCharter("demo", "regtest", s.Threshold, cards)
	})
	if err != nil {
		return err
	}
	for _, m := range s.liars() {
		m.puppet = puppet.New(charter, m.keys.ID(), m.keys.HostKey)
		m.puppet.SignWrongly()
		m.config.Overlay = false // DealWrongly asks for it
	}
	phase.Done(fmt.Sprintf("federation %s, %d of %d", charter.ID().String()[:16], charter.Threshold, charter.N()))
	return nil
}

// init makes the folder and the log of the member.
func (m *member) init() (card *membership.Card, err error) {
	if m.keys, card, err = node.NewTestMember(m.dir, m.config, m.bonded); err != nil {
		return nil, err
	}
	m.log, err = os.OpenFile(filepath.Join(string(m.dir), "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	return card, err
}

// start starts the daemon; seeds tell it where to look for the others.
func (s *show) start(ctx context.Context, m *member, seeds []string) error {
	o := node.Options{
		Dir: m.dir, Config: m.config, Charter: m.charter, Keys: m.keys, Chain: s.chain, Version: s.Version, Seeds: seeds,
		Pool: s.poolNode(m), Log: slog.New(slog.NewTextHandler(m.log, nil)),
	}
	if m.puppet != nil {
		o.Network = m.puppet.Network(ctx)
	}
	n, err := node.Start(ctx, o)
	if err != nil {
		return fmt.Errorf("start %s: %w", m.name, err)
	}
	m.node = n
	if s.Serve != nil {
		if err := s.Serve(ctx, n, m.dir, m.charter); err != nil {
			return fmt.Errorf("serve the API of %s: %w", m.name, err)
		}
	}
	return nil
}

// connect starts all daemons. Only the first one's address is known to the rest.
func (s *show) connect(ctx context.Context, phase Phase) error {
	if err := s.start(ctx, s.members[0], nil); err != nil {
		return err
	}
	for _, m := range s.members[1:] {
		if err := s.start(ctx, m, s.seed()); err != nil {
			return err
		}
	}
	watch := s.watch()
	defer watch.close()
	if err := s.waitMesh(ctx, watch, phase); err != nil {
		return err
	}
	phase.Done(fmt.Sprintf("%d of %d, found from one seed address; TCP, Noise, yamux", s.Nodes, s.Nodes))
	return nil
}

func (s *show) seed() []string { return s.members[0].node.Host.Addrs() }

// waitMesh waits until every running member is connected to every other.
func (s *show) waitMesh(ctx context.Context, watch *watch, phase Phase) error {
	running := 0
	for _, m := range s.members {
		if m.node != nil {
			running++
		}
	}
	last := 0
	full := func() bool {
		least := running
		for _, m := range s.members {
			if m.node == nil {
				continue
			}
			connected := 0
			if err := m.view(ctx, func(core *federation.Core) { connected = core.Status().Connected }); err != nil {
				return false
			}
			least = min(least, connected)
		}
		if least != last {
			last = least
			phase.Progress(fmt.Sprintf("members connected %d of %d", least, running))
		}
		return least == running
	}
	if full() {
		return nil
	}
	return watch.until(ctx, func(_ int, d federation.Decision) bool {
		_, changed := d.(federation.PeerChanged)
		return changed && full()
	})
}

func (m *member) do(ctx context.Context, apply func(now now, core *federation.Core) (federation.Effects, error)) error {
	return m.node.Daemon.Do(ctx, apply)
}

func (m *member) view(ctx context.Context, read func(core *federation.Core)) error {
	return m.node.Daemon.View(ctx, func(_ now, core *federation.Core) { read(core) })
}

func (m *member) stop() error {
	if m.node == nil {
		return nil
	}
	n := m.node
	m.node = nil
	return n.Close()
}

func (s *show) stop() {
	for _, m := range s.members {
		// An error here changes nothing for the result; the log of the member has it.
		if err := m.stop(); err != nil && m.log != nil {
			fmt.Fprintln(m.log, "stop:", err)
		}
		if m.log != nil {
			m.log.Close()
		}
	}
}
