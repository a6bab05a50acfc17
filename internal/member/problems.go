package member

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// problems holds the failures outside the core that need the operator, but do not stop the member. Any goroutine may
// use it, and the zero value is ready for use.
type problems struct {
	mu     sync.Mutex
	byCure map[string]error // SetProblem writes it; no error is nil
}

// SetProblem shows a failure in the status, and so in the alerts, until it is called with the same cure and a nil
// error (R10). cure completes the sentence "the member waits until", and must be one of a fixed set of texts.
func (m *Member) SetProblem(cure string, err error) {
	p := &m.problems
	p.mu.Lock()
	defer p.mu.Unlock()

	if err == nil {
		delete(p.byCure, cure)
		return
	}
	if p.byCure == nil {
		p.byCure = make(map[string]error)
	}
	p.byCure[cure] = err
}

func (p *problems) waits() []Wait {
	p.mu.Lock()
	defer p.mu.Unlock()

	var waits []Wait
	for _, cure := range slices.Sorted(maps.Keys(p.byCure)) {
		until := fmt.Sprintf("%s: %v", cure, p.byCure[cure])
		waits = append(waits, Wait{Wait: module.Wait{Reason: replica.WaitProblem, Until: until}})
	}
	return waits
}
