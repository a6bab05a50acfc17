package chainstate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Defaults for [ReactorConfig].
const (
	DefaultFeeMax bitcoin.SatPerKWU = 500 * bitcoin.MinFeeRate
	DefaultPoll   protocols.Time    = 5000
)

// maxLookups is the maximum number of imported outputs that one job looks up.
const maxLookups = 32

// ReactorConfig contains a member's local settings.
type ReactorConfig struct {
	// Node is the member's Bitcoin node.
	Node Node

	// FeeMax is the highest fee rate that the member allows. Zero means DefaultFeeMax.
	FeeMax bitcoin.SatPerKWU

	// Poll is the interval between polls of the node. Zero means DefaultPoll. If it's protocols.Never, the reactor only
	// polls at startup, after [Reactor.Wake], and when the state has a tip that the node hasn't reported.
	Poll protocols.Time
}

// A Reactor compares a member's Bitcoin node with the state, and votes for the blocks, reorgs and imported outputs that
// the node reports. It runs one job at a time and doesn't persist anything.
type Reactor struct {
	module.Passive

	state *Module
	cfg   ReactorConfig
	cache *addressCache

	// isBusy is true while a job is running.
	isBusy bool

	// node is the result of the last poll, and nextPoll is when the next poll is due.
	node     nodeView
	nextPoll protocols.Time

	// isWoken is true if Wake has been called since the last poll started.
	isWoken bool

	// comparedTip is the state's tip as of the last comparison with the node's chain.
	comparedTip chainhash.Hash

	// ahead contains the blocks above the state's tip that this member has filtered, or is nil.
	ahead *lookahead

	// watched lists the outputs whose spends the survey looks for. It may be nil. survey is nil unless the state has
	// lagged behind the node for SurveyDelay.
	watched func() []wire.OutPoint
	survey  *survey
	lag     lag

	// answers is the result of the last import lookup.
	answers []observation

	// jobErr is the error from the last scan or lookup. isRetryDue is true if a poll has finished since then.
	jobErr     error
	isRetryDue bool

	// changed is true if a job has finished since the last Advance.
	changed bool
}

var _ interface {
	module.Reactor
	module.Service
} = (*Reactor)(nil)

// A lookahead contains consecutive blocks above the state's tip that this member has filtered in advance.
type lookahead struct {
	// version is the state's filter version.
	version uint64

	// base is the parent of the first block. It's the state's current tip or an earlier one.
	base   header
	blocks []scannedBlock

	// filter is ready to process the block after the last one. Only the running job may touch it.
	filter *filter
}

func (l *lookahead) last() header {
	if len(l.blocks) == 0 {
		return l.base
	}
	return l.blocks[len(l.blocks)-1].header
}

// NewReactor returns a member's Reactor for state.
func NewReactor(state *Module, cfg ReactorConfig) *Reactor {
	cfg.FeeMax = clampRate(cmp.Or(cfg.FeeMax, DefaultFeeMax))
	cfg.Poll = cmp.Or(cfg.Poll, DefaultPoll)
	return &Reactor{state: state, cfg: cfg, cache: newAddressCache(), node: nodeView{err: errNotPolled}, isWoken: true}
}

var errNotPolled = errors.New("the first check, which verifies its headers, hasn't finished")

// Start does nothing, since the reactor doesn't persist any records.
func (r *Reactor) Start([]protocols.Record) error { return nil }

// Wake makes the next Advance poll the node. The driver calls it when the node has a new tip.
func (r *Reactor) Wake() { r.isWoken = true }

// A jobResult is a callback that stores a job's result in the reactor.
type jobResult func(now protocols.Time)

func (r *Reactor) startJob(id string, run func() jobResult) module.Effects {
	r.isBusy = true
	return module.Effects{Work: []protocols.Job{{ID: id, Run: func() any { return run() }}}}
}

// Handle processes job results. The reactor doesn't exchange messages.
func (r *Reactor) Handle(local module.Local, input module.Input) module.Effects {
	if done, ok := input.(module.JobDone); ok {
		r.isBusy = false
		r.changed = true
		done.Result.(jobResult)(local.Now())
	}
	return module.Effects{}
}

// Advance starts the next job: polling the node, filtering blocks, looking up imports or surveying.
func (r *Reactor) Advance(local module.Local) (out module.Effects, changed bool, deadline protocols.Time) {
	r.trimLookahead()
	changed = r.changed
	r.changed = false
	surveyAt := r.planSurvey(local.Now())

	mayRetry := r.jobErr == nil || r.isRetryDue
	mayRead := local.Committee().Has(local.Self()) && r.isNodeUsable() && mayRetry
	switch {
	case r.isBusy: // Only one job runs at a time.
	case r.isWoken || local.Now() >= r.nextPoll || r.comparedTip != r.state.tip().hash:
		out = r.startPoll()
	case mayRead && r.fork() == nil && r.needsBlocks():
		out = r.startScan()
	case mayRead && r.AtTip() && len(r.state.imports) > 0 && len(r.currentAnswers()) == 0:
		out = r.startLookup()
	case r.needsSurvey():
		out = r.startSurvey()
	default:
		return out, changed, min(r.nextPoll, surveyAt)
	}
	return out, changed, protocols.Never
}

// trimLookahead drops filtered blocks that have been connected or are no longer useful.
func (r *Reactor) trimLookahead() {
	tip := r.state.tip()
	if tip.hash == r.node.Hash {
		r.comparedTip = tip.hash
	}

	l := r.ahead
	if l == nil {
		return
	}
	if i := slices.IndexFunc(l.blocks, func(b scannedBlock) bool { return b.hash == tip.hash }); i >= 0 {
		l.base = tip
		l.blocks = slices.Delete(l.blocks, 0, i+1)
		r.comparedTip = tip.hash
	}

	if l.base.hash != tip.hash || l.version != r.state.filter {
		r.ahead = nil
	}
}

func (r *Reactor) startPoll() module.Effects {
	node := r.cfg.Node
	blocks := slices.Clone(r.state.headers)
	if r.ahead != nil {
		for _, b := range r.ahead.blocks {
			blocks = append(blocks, b.header)
		}
	}

	var surveyed *header
	if r.survey != nil {
		surveyed = new(r.survey.last)
	}

	r.isWoken = false
	r.comparedTip = r.state.tip().hash
	return r.startJob("poll", func() jobResult {
		view := poll(node, blocks)
		if surveyed != nil {
			view = pollSurveyed(node, view, *surveyed)
		}
		return func(now protocols.Time) { r.endPoll(now, view) }
	})
}

func (r *Reactor) endPoll(now protocols.Time, view nodeView) {
	if view.Hash != r.node.Hash {
		r.answers = nil
	}
	r.node = view
	r.isRetryDue = true
	r.nextPoll = now + min(r.cfg.Poll, protocols.Never-now) // Avoid overflow if Poll is Never.
	r.updateSurvey(view)

	// Blocks filtered in advance are useless once they drop out of the node's best chain.
	if r.isNodeUsable() && r.ahead != nil && (view.replaced != nil || view.Height < r.ahead.last().height) {
		r.ahead = nil
	}
}

func (r *Reactor) isNodeUsable() bool { return r.node.err == nil && r.node.Synced }

// fork returns the lowest block in the state that the node has replaced, or nil.
func (r *Reactor) fork() *header {
	replaced := r.node.replaced
	if replaced == nil {
		return nil
	}
	if hash, _, ok := r.state.Header(replaced.height); !ok || hash != replaced.hash {
		return nil
	}
	return replaced
}

// needsBlocks reports whether the node has an unfiltered block that belongs in the next observation.
func (r *Reactor) needsBlocks() bool {
	if r.ahead == nil {
		return r.node.Height > r.state.tip().height
	}
	_, isFull := r.ahead.batch()
	return !isFull && r.node.Height > r.ahead.last().height
}

// batch returns the longest prefix of the blocks that fits in one observation. isFull is true if there's no room for
// another.
func (l *lookahead) batch() (blocks []scannedBlock, isFull bool) {
	size := 0
	for i, b := range l.blocks {
		size += len(b.encoded)
		if size > maxPayload {
			return l.blocks[:i], true
		}
	}
	return l.blocks, len(l.blocks) == maxBatch
}

func (r *Reactor) startScan() module.Effects {
	tip := r.state.tip()
	if r.ahead == nil {
		r.ahead = &lookahead{version: r.state.filter, base: tip, filter: r.state.newFilter(r.cache)}
	}

	l := r.ahead
	node := r.cfg.Node
	f := l.filter
	last := l.last()
	until := min(r.node.Height, tip.height+bitcoin.Height(maxBatch))
	return r.startJob("scan", func() jobResult {
		blocks, err := scan(node, f, last, until)
		return func(protocols.Time) {
			l.blocks = append(l.blocks, blocks...)
			r.jobErr = err
			r.isRetryDue = false
		}
	})
}

func (r *Reactor) startLookup() module.Effects {
	node := r.cfg.Node
	tip := r.state.tip().hash
	imports := slices.Clone(r.state.imports[:min(len(r.state.imports), maxLookups)])
	return r.startJob("imports", func() jobResult {
		answers, err := lookUp(node, tip, imports)
		return func(protocols.Time) {
			r.answers = answers
			r.jobErr = err
			r.isRetryDue = false
		}
	})
}

// Describe returns a one-line summary of a proposal.
func (r *Reactor) Describe(body []byte) string {
	imports, err := ParseProposal(body)
	if err != nil {
		return "malformed import"
	}
	if len(imports) == 1 {
		return fmt.Sprintf("import output %v", imports[0].OutPoint)
	}
	return fmt.Sprintf("import output %v and %d more", imports[0].OutPoint, len(imports)-1)
}
