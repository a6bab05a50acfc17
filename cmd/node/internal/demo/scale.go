package demo

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/libp2p/go-libp2p/core/host"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/protocols"
)

// Federation sizes supported by [Scale].
const (
	MinMembers = 4
	MaxMembers = 100
)

// With more than largeFederation members, [Scale] prints its resource requirements first and connects the founders
// before starting them. memberMB is a daemon's peak memory use from docs/performance.md, plus a margin for the extra
// connections.
const (
	largeFederation = 31
	memberMB        = 120
)

// progressInterval is how often a running step reports its progress.
const progressInterval = 3 * time.Second

// A scaleDemo measures each step in a federation of configurable size.
type scaleDemo struct {
	*stage
	size int
	key  *frostfed.Key

	// began is the start time of the current step. sent counts the frame bytes sent by all members since then.
	began time.Time
	sent  atomic.Int64

	// stopProgress stops the current step's progress reports and waits for the reporter to exit.
	stopProgress func()
}

// Scale runs a demo in which the given number of members create a federation, sign, and replace a member. It reports
// the time taken and bytes sent in each step.
func Scale(ctx context.Context, options Options, members int) error {
	s := &scaleDemo{stage: newStage(ctx, options), size: members}
	s.stepTimeout *= time.Duration(1 + members*members/500) // as in package frostfedtest
	if members > largeFederation {
		s.step("Running %d members takes over %d open files, %d GB of memory and many minutes",
			members, members*members, (members*memberMB+999)/1000)
	}
	if most := capacity(runtime.GOMAXPROCS(0)); members > most {
		s.step("This machine can handle about %d members in real time. With %d, links will time out and the demo "+
			"may not finish. Use --members %d or add cores", most, members, most)
	}

	s.begin("%d members start on %d shared cores, connect, and generate their first key", members, runtime.NumCPU())
	defer func() { s.stopProgress() }()
	steps := []func() error{s.finishSetup, s.generate, s.sign, s.replace, s.sign}
	return s.play(members, nil, steps, frostfedtest.WithConfig(s.configure))
}

// capacity estimates how many members can share the given number of cores before their links time out. In testing, two
// cores handled 70 members, and 100 only when they were fast and idle. The work that has to finish within a timeout
// grows with the number of pairs.
func capacity(cores int) int { return int(50 * math.Sqrt(float64(cores))) }

func (s *scaleDemo) configure(name string, cfg *frostfed.Config) {
	count := func(_ protocols.NodeID, _ protocols.Protocol, frame []byte) bool {
		s.sent.Add(int64(len(frame)))
		return true
	}
	before := len(s.hosts.byName)
	s.hosts.attach(name, cfg, count, nil)

	isNewFounder := before < len(s.hosts.byName) && before < s.size
	if isNewFounder && s.size > largeFederation {
		s.connect(cfg.Host)
	}
}

// connect connects a founder's host to the earlier hosts, one at a time. Left alone, the members would all dial
// simultaneously, and thousands of handshakes on one machine would time out waiting for CPU time.
func (s *scaleDemo) connect(newest host.Host) {
	for _, other := range s.hosts.byName {
		if other.ID() != newest.ID() && s.hosts.err == nil {
			s.hosts.err = newest.Connect(s.demoCtx, *host.InfoFromHost(other))
		}
	}
}

// begin starts a step and reports its progress until finish is called.
func (s *scaleDemo) begin(format string, args ...any) {
	s.step(format, args...)
	s.began = time.Now()
	s.sent.Store(0)

	ctx, cancel := context.WithCancel(s.demoCtx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for repeat.Pause(ctx, progressInterval) {
			s.report(Event{Kind: KindProgress, Text: s.cost()})
		}
	})
	s.stopProgress = func() {
		cancel()
		reporter.Wait()
	}
}

// finish reports a step's verified result and its cost.
func (s *scaleDemo) finish(format string, args ...any) {
	s.stopProgress()
	s.fact("%s: %s", fmt.Sprintf(format, args...), s.cost())
}

func (s *scaleDemo) cost() string {
	kB := float64(s.sent.Load()) / float64(s.size) / 1000
	return fmt.Sprintf("%.2f s, %.1f kB sent per member", time.Since(s.began).Seconds(), kB)
}

func (s *scaleDemo) finishSetup() error {
	status, err := s.status()
	if err != nil {
		return err
	}
	s.finish("the federation is ready (%s)", formatThreshold(status))
	return nil
}

func (s *scaleDemo) generate() error {
	s.begin("They vote for an application key and generate it")
	s.key = s.EnsureKey("notary")
	s.finish("all members have the key %x...", s.key.PublicKey()[:8])
	return nil
}

func (s *scaleDemo) sign() error {
	s.begin("The members sign a message with that key")
	hash := sha256.Sum256([]byte(joinNames(s.Names())))
	raw, err := s.key.Sign(s.ctx, hash[:])
	if err != nil {
		return err
	}

	public, keyErr := schnorr.ParsePubKey(s.key.PublicKey())
	signature, err := schnorr.ParseSignature(raw)
	if keyErr != nil || err != nil || !signature.Verify(hash[:], public) {
		return errors.Join(keyErr, err, fmt.Errorf("btcec rejected signature %x", raw))
	}
	s.finish("btcec verifies the %d-byte signature", len(raw))
	return nil
}

func (s *scaleDemo) replace() error {
	old := s.Names()[s.size-1]
	s.begin("They replace %s and reshare their keys", old)
	successor := s.Replace(old)
	s.finish("%s took its place", successor)
	return nil
}
