package membership

import (
	"encoding/base64"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// testInvitation describes a committee with a founder, a founder that returned with a new card, and a new member.
func testInvitation(t testing.TB) *Invitation {
	t.Helper()
	members := []*Card{cardOf(1), namedCard(0, "renamed"), cardOf(5)}
	addrs := []string{"/dns4/example.org/tcp/4001/p2p/12D3Koo"}
	invitation, err := NewInvitation(charterOf(t, 2), 7, members, idOf(1), addrs)
	must.Do(t, err)
	return invitation
}

func TestInvitationNamesARecentCommittee(t *testing.T) {
	sent := testInvitation(t)
	got, err := ParseInvitation(sent.String() + "\n")
	must.Do(t, err)

	want := module.NewCommittee(sent.Charter.ID(), 7, idsOf(sent.Members))
	if got.Committee().ID != want.ID {
		t.Errorf("committee of the invitation = %+v, want %+v", got.Committee(), want)
	}
	if !slices.EqualFunc(got.Members, sent.Members, (*Card).equal) {
		t.Errorf("members = %v, want %v", got.Members, sent.Members)
	}
	if !slices.Equal(got.Addrs, sent.Addrs) {
		t.Errorf("addresses = %q, want %q", got.Addrs, sent.Addrs)
	}
	if got.Issuer != sent.Issuer {
		t.Errorf("issuer = %x, want %x", got.Issuer, sent.Issuer)
	}

	got.Issuer = idOf(5)
	if got.Fingerprint() != sent.Fingerprint() {
		t.Error("the fingerprint depends on the issuer")
	}
}

func TestDamagedInvitationIsRefused(t *testing.T) {
	text := testInvitation(t).String()
	for i := range text {
		for _, damaged := range []string{text[:i], text[:i] + string(text[i]^1) + text[i+1:]} {
			if _, err := ParseInvitation(damaged); !errors.Is(err, ErrInvitation) {
				t.Fatalf("ParseInvitation with damage at character %d: error %v, want ErrInvitation", i, err)
			}
		}
	}
}

func TestImpossibleInvitationIsRefused(t *testing.T) {
	unsigned := *cardOf(5)
	unsigned.bondSig = [64]byte{}

	changes := map[string]func(*Invitation){
		"one member":                  func(v *Invitation) { v.Members = v.Members[:1] },
		"a member twice":              func(v *Invitation) { v.Members[2] = v.Members[0] },
		"an unsigned card":            func(v *Invitation) { v.Members[2] = &unsigned },
		"a new member in committee 0": func(v *Invitation) { v.Number = 0 },
		"a stranger as its issuer":    func(v *Invitation) { v.Issuer = idOf(6) },
		"an invalid address":          func(v *Invitation) { v.Addrs = []string{"example.org"} },
		"too many addresses":          func(v *Invitation) { v.Addrs = slices.Repeat(v.Addrs, MaxInvitationAddrs+1) },
		"a charter without a module":  func(v *Invitation) { v.Charter.Modules = nil },
	}
	for name, change := range changes {
		invitation := testInvitation(t)
		change(invitation)
		if _, err := ParseInvitation(invitation.String()); !errors.Is(err, ErrInvitation) {
			t.Errorf("ParseInvitation with %s: error %v, want ErrInvitation", name, err)
		}
	}
}

// FuzzParseInvitation adds the checksum itself, because the fuzzer cannot guess it.
func FuzzParseInvitation(f *testing.F) {
	f.Add(codec.Write(testInvitation(f).layout))
	f.Fuzz(func(t *testing.T, body []byte) {
		text := invitationPrefix + base64.RawURLEncoding.EncodeToString(slices.Concat(body, checksum(body)))
		invitation, err := ParseInvitation(text)
		if err != nil {
			if !errors.Is(err, ErrInvitation) && !errors.Is(err, ErrOtherVersion) {
				t.Errorf("ParseInvitation: error %v, want ErrInvitation", err)
			}
			return
		}

		again, err := ParseInvitation(invitation.String())
		if err != nil || again.Committee().ID != invitation.Committee().ID {
			t.Errorf("ParseInvitation of the invitation's own text = %v, %v; want the same committee", again, err)
		}
	})
}
