package member

import (
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Monitor produces member reports for a core that's run by another driver, such as the simulator. It doesn't know
// about files, validators, bitcoin or peers' clocks. It isn't safe for concurrent use.
type Monitor struct {
	view   view
	prober prober
}

// NewMonitor returns a Monitor for a core created from cfg. now is the core's clock.
func NewMonitor(c *core.Core, cfg core.Config, now func() protocols.Time) *Monitor {
	return &Monitor{view: view{
		Core:        c,
		Self:        selfOf(cfg),
		invited:     cfg.Recent(),
		ext:         noExtension{},
		roster:      new(roster),
		clock:       &clock{wall: cfg.Date, now: now},
		approvalLog: new(approvalLog),
		inbox:       newInbox(),
		steps:       new(stepWatch),
		problems:    new(problems),
	}}
}

// Handle must be called with each event from the core.
func (m *Monitor) Handle(event module.Event) {
	switch e := event.(type) {
	case replica.Applied:
		m.prober.applied = m.view.clock.now()
	case replica.Confirmed:
		m.prober.confirm(e)
	}
}

// Probe submits a no-op like [Member.Probe]. The driver must then let the core run for a few seconds.
func (m *Monitor) Probe() { m.prober.submit(m.loopContext()) }

// Report returns the current report. A wait reason only counts as stuck after it has appeared in reports for a minute.
func (m *Monitor) Report() Report {
	m.view.steps.sample(m.loopContext())
	return m.loopContext().report(&m.prober)
}

func (m *Monitor) loopContext() LoopContext {
	return LoopContext{view: m.view, Now: m.view.clock.now()}
}
