package daemon

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// The tests below count the durable writes that a signature waits for, one after the other, across all members. Each of
// them delays users, so the count must not grow. In a synctest bubble, time passes only while every goroutine waits, here
// for disks.

// diskTime is longer than members wait for anything else on their way to a signature, and shorter than until they try again.
const diskTime = 10 * time.Millisecond

// slowCluster runs members that have a key and coins, and slow disks.
func slowCluster(t *testing.T, command ...string) *cluster {
	c := newCluster(t)
	for i := range c.configs {
		c.configs[i].Policy.External = command
	}
	c.startAll()
	if err := c.newKey(0); err != nil {
		t.Fatal(err)
	}
	c.until(c.lives[0], "the key is complete", func() bool { return c.every(complete) })
	c.fund()
	for _, disk := range c.disks {
		disk.onSync(func() { <-time.After(diskTime) })
	}
	return c
}

// writes returns how many durable writes lie between a request and the signature at the last of the first members.
func (c *cluster) writes(members int, request func() error) int {
	c.t.Helper()
	var subs []*Subscription
	for _, l := range c.lives[:members] {
		subs = append(subs, l.Subscribe())
	}
	begin, last := time.Now(), time.Duration(0)
	if err := request(); err != nil {
		c.t.Fatal(err)
	}
	for _, sub := range subs {
		for e := range sub.C {
			if _, ok := e.Decision.(federation.RequestSigned); ok {
				last = max(last, e.At.Sub(begin))
				break
			}
		}
		sub.Close()
	}
	return int(last / diskTime)
}

func TestMessageWaitsForNoDisk(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := slowCluster(t, self, "command", "allow")
		defer c.stopAll()
		got := c.writes(clusterSize, func() error {
			_, err := do(c.lives[0], func(now protocols.Time, core *federation.Core) (federation.RequestID, federation.Effects, error) {
				return core.SignMessage(now, "main", []byte("a message"), false)
			})
			return err
		})
		if got != 0 {
			t.Errorf("it waits for %d durable writes", got)
		}
	})
}

// A payment waits for the consent, the vote of the member that leads, those of the others, and their second ones.
func TestPaymentWaitsForFourWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowCluster(t)
		defer c.stopAll()
		list, last := c.list(), c.configs[0].Charter.Threshold-1
		for i := range last {
			if err := c.addList(i, list); err != nil {
				t.Fatal(err)
			}
			advance(time.Second)
		}
		if got := c.writes(last+1, func() error { return c.addList(last, list) }); got > 4 {
			t.Errorf("it waits for %d durable writes", got)
		}
	})
}
