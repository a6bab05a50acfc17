package keys

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// wantRecoverable checks that a member can recover its share of a key from the recovery data and its host key alone.
func (s *stage) wantRecoverable(key Key) {
	s.Helper()
	data, isReshared, err := RecoveryData(s, key)
	s.want("RecoveryData for "+key.Name, err, nil)
	hostSecret := s.members[0].secrets.Host.Secret()

	var public []byte
	switch {
	case isReshared:
		transcript := must.Get(reshare.OpenRecord(data))
		_, _, err := transcript.Shares(hostSecret[:])
		s.want("recover "+key.Name, err, nil)
		public = transcript.Keys()[key.Position].Public
	case key.Suite == Bitcoin:
		output, _, err := chilldkg.Recover(hostSecret[:], data)
		s.want("recover "+key.Name, err, nil)
		public = output.ThreshPK[:]
	default:
		output, _, err := rfc9591.Recover(hostSecret[:], data)
		s.want("recover "+key.Name, err, nil)
		public = output.Key.PublicKey()
	}

	if !bytes.Equal(public, key.Public) {
		s.Errorf("recovered public key of %s = %x, want %x", key.Name, public, key.Public)
	}
}

// TestLiveKeysAreRecoverable covers a Bitcoin key and an Ed25519 key, both before and after resharing (spec keys-9).
func TestLiveKeysAreRecoverable(t *testing.T) {
	for _, s := range []*stage{newStage(t), steadyStage(t)} {
		for _, key := range s.state.Keys() {
			s.wantRecoverable(key)
		}
	}
}

// TestRetiredKeyStaysRecoverable checks that late payments to a retired application key can still be rescued
// (spec keys-8).
func TestRetiredKeyStaysRecoverable(t *testing.T) {
	s := newStage(t)
	s.want("Retire", s.proposal(9, RetireProposal("ssh")), nil)
	s.restart()

	retired := s.state.Retired()
	if len(retired) != 1 || retired[0].Name != "ssh" {
		t.Fatalf("Retired = %+v, want only ssh", retired)
	}
	s.wantRecoverable(retired[0])
}

// TestRecoveryCoversTheLatestRetiredKeys retires one more key than the recovery file has room for. Each retirement must
// also increase the revision, or the file won't be rewritten (spec keys-8).
func TestRecoveryCoversTheLatestRetiredKeys(t *testing.T) {
	s := newStage(t)
	key, _ := s.state.Key("ssh")
	var names []string
	for i := range MaxKeys + 1 {
		key.Name = fmt.Sprint("key", i)
		names = append(names, key.Name)
		s.state.keys = append(s.state.keys, key)
		before := s.state.Revision()

		s.want("Retire", s.proposal(9, RetireProposal(key.Name)), nil)

		if got := s.state.Revision(); got <= before {
			t.Fatalf("revision after retiring %s = %d, want more than %d", key.Name, got, before)
		}
	}

	got := xslices.Map(s.state.Retired(), func(key Key) string { return key.Name })
	if want := names[1:]; !slices.Equal(got, want) {
		t.Errorf("retired keys = %q, want %q", got, want)
	}
}
