package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// TestCardWithAnOutdatedRefundAddressIsNoticed checks rule bonds-13.
func TestCardWithAnOutdatedRefundAddressIsNoticed(t *testing.T) {
	const phrase = "a passphrase for a test"
	var network peering.Network
	network.Listen = []string{"/ip4/127.0.0.1/tcp/9470"}
	d := Dir(t.TempDir())
	other := must.Get(Dir(t.TempDir()).Init("alice", "hers", network, []byte(phrase), 10))
	sent := must.Get(d.Init("bob", "wrong", network, []byte(phrase), 10))
	own := must.Get(d.RenewCard("right", network, func() ([]byte, error) { return []byte(phrase), nil }))
	if sent.Fingerprint() == own.Fingerprint() {
		t.Errorf("both cards have the fingerprint %s", own.Fingerprint())
	}

	adopt := func(card *membership.Card) error {
		modules := []membership.ModuleSpec{{Name: membership.Name, Version: 1}}
		charter, err := membership.NewCharter("test", "regtest", []*membership.Card{other, card}, modules)
		if err != nil {
			t.Fatal(err)
		}
		return d.AdoptCharter(charter)
	}
	if err := adopt(sent); !errors.Is(err, ErrNotFounder) || !strings.Contains(err.Error(), "refund address") {
		t.Errorf("AdoptCharter with the outdated card = %v, want a refusal of its refund address", err)
	}
	if err := adopt(own); err != nil {
		t.Errorf("AdoptCharter with the current card = %v, want nil", err)
	}
}

// The copy might prove that the invitation is stale, so the check can't be skipped.
func TestInvitationIsRejectedWhileRecoveryCopyHangs(t *testing.T) {
	t.Parallel()
	hung := filepath.Join(kit.HungDrive(t), "recovery.json")

	err := Dir(t.TempDir()).CheckFresh(new(membership.Invitation), hung)

	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("CheckFresh = %v, want a timeout", err)
	}
}
