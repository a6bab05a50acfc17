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

// The sizes that [Scale] accepts.
const (
	MinMembers = 4
	MaxMembers = 100
)

// Above largeFederation members, [Scale] first says what it needs, and connects the founders before they start.
// memberMB is a daemon's peak memory, from docs/trust/performance.md, with a margin for more connections.
const (
	largeFederation = 31
	memberMB        = 120
)

// progressInterval is the time between two reports about a step that is still running.
const progressInterval = 3 * time.Second

// A crowd is a federation of any size whose steps are measured.
type crowd struct {
	*stage
	size int
	key  *frostfed.Key

	// began is when the current step began, and sent counts the bytes in all members' frames since then.
	began time.Time
	sent  atomic.Int64

	// stopProgress returns once the current step reports no more progress.
	stopProgress func()
}

// Scale runs a demo in which the given number of members create a federation, sign, and replace a member. It reports
// the time and the bytes of each step.
func Scale(ctx context.Context, options Options, members int) error {
	c := &crowd{stage: newStage(ctx, options), size: members}
	c.patience *= time.Duration(1 + members*members/500) // as in package frostfedtest
	if members > largeFederation {
		c.step("For %d members, allow over %d open files, %d GB of memory, and many minutes",
			members, members*members, (members*memberMB+999)/1000)
	}
	if most := capacity(runtime.GOMAXPROCS(0)); members > most {
		c.step("This machine can carry about %d members in real time. With %d, links will time out, and the demo "+
			"may not finish. Use --members %d, or more cores", most, members, most)
	}

	c.begin("%d members start on %d shared cores, connect, and generate their first key", members, runtime.NumCPU())
	defer func() { c.stopProgress() }()
	steps := []func() error{c.endFounding, c.generate, c.sign, c.replace, c.sign}
	return c.play(members, nil, steps, frostfedtest.WithConfig(c.configure))
}

// capacity estimates how many members can share some cores without losing their links. Two cores were seen to carry 70
// members but not 100, and the work that must fit into a time-out grows with the number of pairs.
func capacity(cores int) int { return int(50 * math.Sqrt(float64(cores))) }

func (c *crowd) configure(name string, cfg *frostfed.Config) {
	count := func(_ protocols.NodeID, _ protocols.Protocol, frame []byte) bool {
		c.sent.Add(int64(len(frame)))
		return true
	}
	before := len(c.hosts.byName)
	c.hosts.attach(name, cfg, count, nil)

	isNewFounder := before < len(c.hosts.byName) && before < c.size
	if isNewFounder && c.size > largeFederation {
		c.connect(cfg.Host)
	}
}

// connect connects a founder's host to the earlier hosts, one at a time. Running members would dial all at once, and
// thousands of handshakes on one machine time out before they get their share of the processor.
func (c *crowd) connect(newest host.Host) {
	for _, other := range c.hosts.byName {
		if other.ID() != newest.ID() && c.hosts.err == nil {
			c.hosts.err = newest.Connect(c.lifetime, *host.InfoFromHost(other))
		}
	}
}

// begin begins a step, and reports its progress until finish is called.
func (c *crowd) begin(format string, args ...any) {
	c.step(format, args...)
	c.began = time.Now()
	c.sent.Store(0)

	ctx, cancel := context.WithCancel(c.lifetime)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for repeat.Pause(ctx, progressInterval) {
			c.report(Event{Kind: KindProgress, Text: c.cost()})
		}
	})
	c.stopProgress = func() {
		cancel()
		reporter.Wait()
	}
}

// finish reports the checked result of a step, with its cost.
func (c *crowd) finish(format string, args ...any) {
	c.stopProgress()
	c.fact("%s: %s", fmt.Sprintf(format, args...), c.cost())
}

func (c *crowd) cost() string {
	kB := float64(c.sent.Load()) / float64(c.size) / 1000
	return fmt.Sprintf("%.2f s, %.1f kB sent per member", time.Since(c.began).Seconds(), kB)
}

func (c *crowd) endFounding() error {
	status, err := c.status()
	if err != nil {
		return err
	}
	c.finish("a federation of %s", committee(status))
	return nil
}

func (c *crowd) generate() error {
	c.begin("They vote for a signer key, and generate it")
	c.key = c.EnsureKey("notary")
	c.finish("all members have the key %x...", c.key.PublicKey()[:8])
	return nil
}

func (c *crowd) sign() error {
	c.begin("The members sign a message with that key")
	hash := sha256.Sum256([]byte(list(c.Names())))
	raw, err := c.key.Sign(c.ctx, hash[:])
	if err != nil {
		return err
	}

	public, keyErr := schnorr.ParsePubKey(c.key.PublicKey())
	signature, err := schnorr.ParseSignature(raw)
	if keyErr != nil || err != nil || !signature.Verify(hash[:], public) {
		return errors.Join(keyErr, err, fmt.Errorf("btcec refuses the signature %x", raw))
	}
	c.finish("btcec accepts the %d-byte signature", len(raw))
	return nil
}

func (c *crowd) replace() error {
	old := c.Names()[c.size-1]
	c.begin("They replace %s, and reshare their keys", old)
	successor := c.Replace(old)
	c.finish("%s has taken its place", successor)
	return nil
}
