package member

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/membertest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func (n *testNode) saveApprovals(lines []byte) error {
	var err error
	n.Set(func() {
		err = n.approvalsErr
		if err == nil {
			n.approvals = append(n.approvals, lines...)
		}
	})
	return err
}

func (n *testNode) space() datadir.Space {
	space := datadir.Space{IsNearlyFull: n.isFull.Load()}
	n.Set(func() {
		space.IsLow = n.isLow
		space.ApprovalBytes = uint64(len(n.approvals))
		space.Room = cmp.Or(n.capacity, math.MaxUint64) - space.ApprovalBytes
	})
	return space
}

// rotateApprovals moves the approval log to another disk, and returns its contents.
func (n *testNode) rotateApprovals() (old []byte) {
	n.Set(func() { old, n.approvals = n.approvals, nil })
	return old
}

// TestNothingIsSignedWithoutARecord checks rules signer-10 and signer-19: a full or failing disk holds up a request and
// is reported in the status, and the logged line describes the request even if the validator modifies its copy.
func TestNothingIsSignedWithoutARecord(t *testing.T) {
	configure := func(cfg *LoopConfig) {
		cfg.Validator = func(_ context.Context, v signer.Validate, _ string) signer.Verdict {
			clear(v.Request.Payload.Data)
			if cfg.Name == "node3" {
				return signer.Verdict{Vote: signer.Refuse}
			}
			return signer.Verdict{Vote: signer.Approve}
		}
	}

	inFederationWith(t, nil, configure, func(t *testing.T, f *federation) {
		proposer, n := f.nodes[0], f.nodes[1]
		p := f.messageRequest([]byte("message"))
		proposer.isFull.Store(true)
		n.isFull.Store(true)
		f.pass()

		signed := inBackground(func() error {
			_, err := proposer.Signing().Sign(f.context(), p)
			return err
		})
		wantWait := func(n *testNode, text string, requests int) {
			t.Helper()
			f.pass()
			status, _ := n.Status(f.context())
			page, _, _ := n.Signing().List(f.context(), signer.Query{})
			if len(signed) > 0 || len(page) != requests || !strings.Contains(fmt.Sprint(status.Waits), text) {
				t.Fatalf("%d requests, waits %v; want %d open ones and %q", len(page), status.Waits, requests, text)
			}
		}
		wantWait(proposer, "frees disk space", 0)

		proposer.isFull.Store(false)
		wantWait(n, "frees disk space", 1)

		n.Set(func() { n.approvalsErr = errors.New("read-only") })
		n.isFull.Store(false)
		wantWait(n, "read-only", 1)

		n.Set(func() { n.approvalsErr = nil })
		must.Do(t, <-signed)

		f.pass()
		var line ApprovalLine
		must.Do(t, json.Unmarshal(n.approvals, &line))
		if line.Time.IsZero() {
			t.Errorf("record = %s, want a time", n.approvals)
		}
		if line.Proposer != "node0" || line.Key != "key" {
			t.Errorf("record = %s, want node0's request for the key", n.approvals)
		}
		if want := fmt.Sprintf("%x", sha256.Sum256(p.Payload.Data)); line.SHA256 != want {
			t.Errorf("recorded hash = %s, want %s", line.SHA256, want)
		}
		if strings.Trim(line.Digest, "0") == "" {
			t.Errorf("record = %s, want a digest", n.approvals)
		}

		if got := f.nodes[3].approvals; len(got) > 0 {
			t.Errorf("the member that refused logged %s, want nothing", got)
		}
		if waits := n.approvalLog.waits(); waits != nil {
			t.Errorf("waits = %v, want none", waits)
		}
	})
}

func TestOnlyAnOperatorsApprovalRecordsItsContent(t *testing.T) {
	long := strings.Repeat("a", 1000)
	tests := []struct {
		kind       signer.Kind
		byOperator bool
		data, want string
	}{
		{kind: signer.RFC9591, data: "secret"},
		{kind: signer.RFC9591, byOperator: true, data: "a\n\xff", want: `message "a\n\xff"`},
		{kind: signer.BIP322, byOperator: true, data: long, want: `message "` + long[:188] + "..."},
		{kind: signer.BIP340, byOperator: true, data: "\xab", want: "hash ab"},
	}
	for _, test := range tests {
		v := signer.Validate{ByOperator: test.byOperator}
		v.Request.Payload = signer.Payload{Kind: test.kind, Data: []byte(test.data)}

		if got := newApprovalLine(v, "bob").Summary; got != test.want {
			t.Errorf("summary of %.10q = %q, want %q", test.data, got, test.want)
		}
	}
}

// TestOneProposerCannotFillTheRecord checks rule signer-19: a member warns before a proposer uses up its quota, which
// only holds up that proposer's requests, and only until the file is rotated.
func TestOneProposerCannotFillTheRecord(t *testing.T) {
	var log lockedLog
	configure := func(cfg *LoopConfig) {
		cfg.Validator = func(context.Context, signer.Validate, string) signer.Verdict {
			if cfg.Name == "node2" { // so that every signature needs node3's approval
				return signer.Verdict{Vote: signer.Refuse}
			}
			return signer.Verdict{Vote: signer.Approve}
		}
		if cfg.Name == "node3" {
			cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		}
	}

	inFederationWith(t, nil, configure, func(t *testing.T, f *federation) {
		busy, other, n := f.nodes[0], f.nodes[1], f.nodes[3]
		p := f.messageRequest([]byte("message"))
		sign := func(proposer *testNode, count int) {
			t.Helper()
			for range count {
				_, err := proposer.Signing().Sign(f.context(), p)
				must.Do(t, err)
				f.pass()
			}
		}
		wantDisk := func(text string, isBlocking bool) {
			t.Helper()
			f.pass()
			report := must.Get(n.ReportWithoutProbe(f.context()))
			wait, hasWait := findWait(report.Waits, signer.WaitLimit)
			if hasWait != (text != "") || !strings.Contains(wait.Until, text) {
				t.Fatalf("wait = %q, want %q", wait.Until, text)
			}
			if report.Disk.IsBlocking != isBlocking {
				t.Errorf("at %q, IsBlocking = %t, want %t", text, report.Disk.IsBlocking, isBlocking)
			}
			if got := log.take(); !strings.Contains(got, text) {
				t.Errorf("log = %q, want %q", got, text)
			}
		}

		// The member has room for 13.5 lines, so a proposer is warned about at 5 and cut off at 7.
		sign(busy, 1)
		n.Set(func() { n.capacity = uint64(len(n.approvals)) * 27 / 2 })
		sign(busy, 3)
		wantDisk("", false)
		sign(busy, 1)
		wantDisk("node0 has used most of its share", false)
		sign(busy, 2)
		wantDisk("node0 has used up its share", true)

		brief, cancel := context.WithTimeout(f.context(), time.Minute)
		defer cancel()
		if _, err := busy.Signing().Sign(brief, p); !strings.Contains(fmt.Sprint(err), errOverQuota.Error()) {
			t.Errorf("Sign over the quota = %v, want %q", err, errOverQuota)
		}
		blocked := inBackground(func() error {
			_, err := busy.Signing().Sign(f.context(), p)
			return err
		})
		f.pass()
		if got := must.Get(busy.ReportWithoutProbe(f.context())).Unavailable; len(got) != 1 || got[0] != n.self {
			t.Errorf("the proposer sees %q as unavailable, want only node3", got)
		}
		sign(other, 1)

		n.rotateApprovals()
		must.Do(t, <-blocked)
		wantDisk("", false)

		// The first proposer isn't charged for the old file, or for another proposer's lines in the new one.
		sign(other, 6)
		wantDisk("node1 has used most of its share", false)
		sign(busy, 1)

		n.rotateApprovals()
		n.Set(func() { n.isLow = true })
		wantDisk("less than 1024 MiB", false)
		sign(busy, 1)
	})
}

// A lockedLog collects a member's log.
type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

// take returns everything that was logged since the last call.
func (l *lockedLog) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.text.Reset()
	return l.text.String()
}

// TestQuotaOnlyCountsTheCurrentFile checks rule signer-19: nobody is cut off for lines that aren't in the file.
func TestQuotaOnlyCountsTheCurrentFile(t *testing.T) {
	tests := map[string]func(n *testNode, lines []byte) error{
		"rotated after every write": func(n *testNode, lines []byte) error {
			defer n.rotateApprovals()
			return n.saveApprovals(lines)
		},
		"rotated just before every write": func(n *testNode, lines []byte) error {
			n.rotateApprovals()
			return n.saveApprovals(lines)
		},
		"every write fails": func(*testNode, []byte) error { return errors.New("read-only") },
	}
	for name, save := range tests {
		t.Run(name, func(t *testing.T) {
			n := &testNode{Node: new(membertest.Node), capacity: 1000} // room for about eight lines
			log := newApprovalLog(LoopConfig{
				Core:          core.Config{Date: n.date},
				Log:           slog.New(slog.DiscardHandler),
				SaveApprovals: func(lines []byte) error { return save(n, lines) },
				Space:         n.space,
			})
			go log.run(t.Context())

			for i := range 20 {
				if err := log.record(t.Context(), ApprovalLine{}); errors.Is(err, errOverQuota) {
					t.Fatalf("cut off after %d lines", i)
				}
			}
		})
	}
}
