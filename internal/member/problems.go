package member

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/module"
)

// problems tracks failures outside the core that need the operator's attention but don't stop the member. It's safe for
// concurrent use, and the zero value is ready to use.
type problems struct {
	mu       sync.Mutex
	byRemedy map[string]error // written by SetProblem; values are never nil
}

// SetProblem shows a failure in the status, and therefore in alerts, until it's called again with the same remedy and a
// nil error (spec replica-10). remedy completes the sentence "the member waits until ...", and must come from a fixed
// set of strings.
func (m *Member) SetProblem(remedy string, err error) {
	p := &m.problems
	p.mu.Lock()
	defer p.mu.Unlock()

	if err == nil {
		delete(p.byRemedy, remedy)
		return
	}
	if p.byRemedy == nil {
		p.byRemedy = make(map[string]error)
	}
	p.byRemedy[remedy] = err
}

func (p *problems) waits() []Wait {
	p.mu.Lock()
	defer p.mu.Unlock()

	var waits []Wait
	for _, remedy := range slices.Sorted(maps.Keys(p.byRemedy)) {
		until := fmt.Sprintf("%s: %v", remedy, p.byRemedy[remedy])
		waits = append(waits, Wait{Wait: module.Wait{Reason: replica.WaitProblem, Until: until}})
	}
	return waits
}
