package chainstate

import (
	"errors"
	"fmt"
	"maps"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file finds out what a member's node knows about some outputs while the state isn't following the chain, so that
// the operator can tell whether a payment has confirmed. The answers never affect a vote (spec chain-12).
//
// The lookahead can't provide them. It ends after one batch, and isn't built at all outside the committee or while the
// node disagrees with the state's tip.

// SurveyDelay is how long the state's tip can differ from the node's before the member starts a survey. The state
// usually catches up sooner, which saves downloading each block twice.
const SurveyDelay protocols.Time = 2000

// ErrUnread is returned by [Reactor.CheckSpends] while the member is still reading its node's latest blocks.
var ErrUnread = errors.New("this member hasn't checked its Bitcoin node's latest blocks yet")

// A NodeSpend is a transaction that spends an output in a block that the node has and the state doesn't.
type NodeSpend struct {
	TxID   chainhash.Hash
	Height bitcoin.Height

	// Confirmations is as of the last poll that found the node usable.
	Confirmations int
}

// A survey is a search of the node's best chain for the spends of some outputs.
type survey struct {
	// base is the last block that the state and the node have in common. The blocks after it have been searched up to
	// last.
	base, last header

	// nodeHeight is the height of the node's tip when it was last usable.
	nodeHeight bitcoin.Height

	// unspent and spends together contain the outputs that the survey is for.
	unspent map[wire.OutPoint]bool
	spends  map[wire.OutPoint]NodeSpend

	// err is the error from the last job. The next poll allows a retry by setting isRetryDue.
	err        error
	isRetryDue bool
}

// A lag is a period in which the state's tip stays the same and differs from the node's.
type lag struct {
	tip       chainhash.Hash // zero if there's no lag
	surveyAt  protocols.Time
	isLasting bool // whether surveyAt has passed
}

// WatchSpends sets the function that lists the outputs for [Reactor.SpendOf]. It's only called while the state lags.
func (r *Reactor) WatchSpends(outputs func() []wire.OutPoint) { r.watched = outputs }

// SpendOf returns the transaction that the node has confirmed for a watched output, if the state doesn't have it. If it
// returns false, the output is only known to be unspent if [Reactor.CheckSpends] returns nil.
func (r *Reactor) SpendOf(output wire.OutPoint) (NodeSpend, bool) {
	if r.survey == nil {
		return NodeSpend{}, false
	}
	spend, ok := r.survey.spends[output]
	if !ok {
		return NodeSpend{}, false
	}
	spend.Confirmations = int(r.survey.nodeHeight-spend.Height) + 1
	return spend, true
}

// CheckSpends returns nil if [Reactor.SpendOf] is up to date for a watched output. Otherwise, it returns [ErrUnread] or
// the problem with the node.
func (r *Reactor) CheckSpends(output wire.OutPoint) error {
	_, hasBase := r.commonTip()
	_, isSpent := r.SpendOf(output)
	isNodeBehind := r.fork() == nil && r.node.Height < r.state.tip().height
	s := r.survey
	switch {
	case r.node.err != nil:
		return fmt.Errorf("this member's Bitcoin node is unavailable: %w", r.node.err)
	case !r.node.Synced:
		return errors.New("this member's Bitcoin node is syncing or has no recent block")
	case !hasBase:
		return errors.New("this member's Bitcoin node has replaced a final block")
	case isNodeBehind && r.lag.isLasting:
		return fmt.Errorf("this member's Bitcoin node is only at block %d", r.node.Height)
	case isNodeBehind, r.AtTip(), isSpent:
		return nil
	case s != nil && s.err != nil && !errors.Is(s.err, errTipMoved):
		return fmt.Errorf("this member's Bitcoin node didn't return %w", s.err)
	case s == nil || !s.unspent[output] || s.last.height < r.node.Height:
		return ErrUnread
	}
	return nil
}

// HasReplaced reports whether the node has replaced the state's block at the given height.
func (r *Reactor) HasReplaced(height bitcoin.Height) bool {
	fork := r.fork()
	return fork != nil && fork.height <= height
}

// commonTip returns the state's last block that the node hasn't replaced. It returns false if there isn't one.
func (r *Reactor) commonTip() (header, bool) {
	height := r.state.tip().height
	if fork := r.fork(); fork != nil {
		height = fork.height - 1
	}
	hash, _, ok := r.state.Header(height)
	return header{height: height, hash: hash}, ok
}

// planSurvey starts, restarts or drops the survey. It returns when it must be called again.
func (r *Reactor) planSurvey(now protocols.Time) (deadline protocols.Time) {
	tip := r.state.tip().hash
	switch {
	case r.AtTip():
		r.lag = lag{}
		r.survey = nil
		return protocols.Never
	case !r.isNodeUsable(): // Keep what the node said last.
		return protocols.Never
	case r.lag.tip != tip:
		r.lag = lag{tip: tip, surveyAt: now + SurveyDelay}
	}

	var outputs []wire.OutPoint
	if r.watched != nil {
		outputs = r.watched()
	}
	base, hasBase := r.commonTip()
	if len(outputs) == 0 || !hasBase {
		r.survey = nil
		return protocols.Never
	}
	if now < r.lag.surveyAt {
		return r.lag.surveyAt
	}

	r.lag.isLasting = true
	if r.survey == nil || r.survey.base != base || !r.survey.covers(outputs) {
		r.survey = newSurvey(base, r.node.Height, outputs)
	}
	return protocols.Never
}

func newSurvey(base header, nodeHeight bitcoin.Height, outputs []wire.OutPoint) *survey {
	s := &survey{
		base:       base,
		last:       base,
		nodeHeight: nodeHeight,
		unspent:    make(map[wire.OutPoint]bool),
		spends:     make(map[wire.OutPoint]NodeSpend),
	}
	for _, output := range outputs {
		s.unspent[output] = true
	}
	return s
}

func (s *survey) covers(outputs []wire.OutPoint) bool {
	for _, output := range outputs {
		if _, isSpent := s.spends[output]; !isSpent && !s.unspent[output] {
			return false
		}
	}
	return true
}

// needsSurvey reports whether the survey has blocks to read.
func (r *Reactor) needsSurvey() bool {
	s := r.survey
	if s == nil || !r.lag.isLasting || !r.isNodeUsable() {
		return false
	}
	mayRetry := s.err == nil || s.isRetryDue
	return mayRetry && len(s.unspent) > 0 && s.last.height < r.node.Height
}

func (r *Reactor) startSurvey() module.Effects {
	s := r.survey
	node := r.cfg.Node
	last := s.last
	until := r.node.Height
	unspent := maps.Clone(s.unspent)
	return r.startJob("survey", func() jobResult {
		spends, last, err := findSpends(node, unspent, last, until)
		return func(protocols.Time) {
			for output, spend := range spends {
				delete(s.unspent, output)
				s.spends[output] = spend
			}
			s.last = last
			s.err = err
			s.isRetryDue = false
		}
	})
}

// updateSurvey updates the survey after a poll. After a reorg of any block that it has read, the survey starts over.
func (r *Reactor) updateSurvey(view nodeView) {
	switch {
	case r.survey == nil || !r.isNodeUsable():
	case view.lacksSurveyed:
		r.survey = nil
	default:
		r.survey.nodeHeight = view.Height
		r.survey.isRetryDue = true
	}
}
