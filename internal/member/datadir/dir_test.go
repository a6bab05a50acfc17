package datadir

import (
	"errors"
	"fmt"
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

func TestCardHasEveryAnnouncedAddress(t *testing.T) {
	const phrase, refusal = "a passphrase for a test", "a card only holds 8"
	passphrase := func() ([]byte, error) { return []byte(phrase), nil }
	announcing := func(count int) (network peering.Network) {
		for i := range count {
			network.Announce = append(network.Announce, fmt.Sprint("/ip4/127.0.0.1/tcp/", 9470+i))
		}
		return network
	}
	d := Dir(t.TempDir())

	if _, err := d.Init("bob", "", announcing(9), []byte(phrase), 10); !strings.Contains(fmt.Sprint(err), refusal) {
		t.Errorf("Init with nine addresses = %v, want %q", err, refusal)
	}
	card := must.Get(d.Init("bob", "", announcing(8), []byte(phrase), 10))
	if len(card.Addrs) != 8 {
		t.Errorf("the card has %q, want eight addresses", card.Addrs)
	}
	if _, err := d.RenewCard("", announcing(9), passphrase); !strings.Contains(fmt.Sprint(err), refusal) {
		t.Errorf("RenewCard with nine addresses = %v, want %q", err, refusal)
	}

	other := must.Get(Dir(t.TempDir()).Init("alice", "", announcing(1), []byte(phrase), 10))
	modules := []membership.ModuleSpec{{Name: membership.Name, Version: 1}}
	must.Do(t, d.AdoptCharter(must.Get(membership.NewCharter("test", "", []*membership.Card{other, card}, modules))))
	if _, err := d.RenewCard("", announcing(9), passphrase); err != nil {
		t.Errorf("RenewCard in a federation = %v, want nil, because the card is final", err)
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

// Release 0.2.0 ignored comments, so a member may be running with any.
func TestStoredCharterOpensWhateverItsCommentsSay(t *testing.T) {
	var network peering.Network
	network.Listen = []string{"/ip4/127.0.0.1/tcp/9470"}
	d, phrase := Dir(t.TempDir()), []byte("a passphrase for a test")
	alice := must.Get(Dir(t.TempDir()).Init("alice", "", network, phrase, 10))
	bob := must.Get(d.Init("bob", "", network, phrase, 10))
	modules := []membership.ModuleSpec{{Name: membership.Name, Version: 1}}
	charter := must.Get(membership.NewCharter("test", "", []*membership.Card{alice, bob}, modules))
	text := fmt.Appendf(must.Get(charter.Text()), "# Replaces:\n# Federation ID: %s\n", strings.Repeat("ab", 32))
	must.Do(t, os.WriteFile(filepath.Join(string(d), charterFile), text, 0o600))

	if got, err := d.Charter(); err != nil || got.ID() != charter.ID() {
		t.Errorf("Charter = %v, %v; want the stored charter", got, err)
	}
}
