package member

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/signer"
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

// A proposer that exceeds its disk quota only holds up its own requests (spec signer-19).
func TestOneProposerCannotFillTheRecord(t *testing.T) {
	configure := func(cfg *LoopConfig) {
		cfg.ExceedsDiskQuota = func(added uint64) bool { return added > 0 }
		cfg.Validator = func(context.Context, signer.Validate, string) signer.Verdict {
			return signer.Verdict{Vote: signer.Approve}
		}
	}
	inFederationWith(t, nil, configure, func(t *testing.T, f *federation) {
		p := f.messageRequest([]byte("message"))
		sign := func(n *testNode) error {
			_, err := n.Signing().Sign(f.context(), p)
			return err
		}

		must.Do(t, sign(f.nodes[0]))
		if sign(f.nodes[0]) == nil {
			t.Error("a request over the proposer's disk quota was signed")
		}
		must.Do(t, sign(f.nodes[1]))
	})
}
