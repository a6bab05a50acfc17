package reach

import (
	"context"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
)

// Public reports whether peers can dial this node directly, according to the operator or to AutoNAT.
func (m *Manager) Public() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.public
}

// startPublic translates AutoNAT v2's per-address results into the AutoNAT v1 reachability event, which is the only one
// that libp2p's address manager and the DHT subscribe to.
func (m *Manager) startPublic(ctx context.Context) error {
	sub, err := m.cfg.Host.EventBus().Subscribe(new(event.EvtHostReachableAddrsChanged), eventbus.BufSize(16))
	if err != nil {
		return err
	}
	emitter, err := m.cfg.Host.EventBus().Emitter(new(event.EvtLocalReachabilityChanged), eventbus.Stateful)
	if err != nil {
		sub.Close()
		return err
	}

	setPublic := func(public bool) {
		m.mu.Lock()
		m.public = public
		m.mu.Unlock()

		reachability := network.ReachabilityPrivate
		if public {
			reachability = network.ReachabilityPublic
		}
		m.cfg.Log.Info("reachability", "now", reachability.String())
		_ = emitter.Emit(event.EvtLocalReachabilityChanged{Reachability: reachability}) // fails only after Close

		if err := m.service.setRunning(public && !m.cfg.NoRelay); err != nil {
			m.cfg.Log.Warn("could not start or stop the relay service", "err", err)
		}
	}
	setPublic(m.cfg.Public)

	m.cfg.Go(func() {
		defer emitter.Close()
		defer sub.Close()

		// One reachable address makes the node public. If it loses the last one, for example during an address change,
		// it stays public for Timing.LeavePublic to give peers time to confirm a new one.
		leavePublic := time.NewTimer(0)
		leavePublic.Stop()
		defer leavePublic.Stop()

		for {
			select {
			case e := <-sub.Out():
				found := e.(event.EvtHostReachableAddrsChanged)
				switch {
				case !m.cfg.Learn: // reachability is configured, so the result is ignored
				case len(found.Reachable) > 0:
					leavePublic.Stop()
					if !m.Public() {
						setPublic(true)
					}
				case m.Public():
					leavePublic.Reset(m.cfg.Timing.LeavePublic)
				}
			case <-leavePublic.C:
				setPublic(false)
			case <-ctx.Done():
				return
			}
		}
	})
	return nil
}
