package library

import (
	"crypto/sha256"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/datadir/recoveryfile"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// withBadTreasuryShare returns a valid recovery file in which the backup's member has acknowledged a bad share.
func withBadTreasuryShare(b *backup.Backup) *recovery.File {
	seed := sha256.Sum256([]byte("another member"))
	other := &must.Get(memberkey.Derive(seed[:], 0)).Host
	holders := []*memberkey.HostKey{other, &b.Keys.Host}

	// The other member deals alone, and its host key doubles as the treasury key.
	secret := other.Secret()
	public := other.Public()
	session := must.Get(reshare.NewSession(reshare.Params{
		Federation:   b.Federation,
		Ceremony:     1,
		Keys:         []reshare.Key{{Public: public[:], PublicShares: [][]byte{public[:]}}},
		OldThreshold: 1,
		NewThreshold: 2,
		Receivers:    [][33]byte{public, b.Card.Host},
	}))
	dealt := must.Get(session.Deal(0, secret[:], [][]byte{secret[:]}, [32]byte{}))
	dealing := must.Get(session.CheckDealing(0, dealt))
	record := slices.Clone(must.Get(session.Combine([]*reshare.Dealing{dealing})).Bytes())
	record[len(record)-1] ^= 1 // The transcript ends with the last receiver's encrypted share (spec resharing-5).

	hash := sha256.Sum256(record)
	for i, holder := range holders {
		message := memberkey.Hash("frostfed/v1/reshare ack", binary.BigEndian.AppendUint32(nil, uint32(i)), hash[:])
		ack := must.Get(holder.Sign(message[:], [32]byte{}))
		record = append(record, ack[:]...)
	}

	file := *b.Recovery
	file.Committee = 1
	file.Bonds = nil
	file.Members = []recovery.Member{{Name: "other", HostKey: public}, {Name: b.Card.Name, HostKey: b.Card.Host}}
	file.Keys = []recovery.Key{{Name: "treasury/1", Treasury: true, Suite: reshare.Bitcoin, Public: public[:]}}
	file.Records = []recovery.Record{{Kind: recovery.Resharing, Data: record}}
	return &file
}

func TestRestoreRefusesABackupWithABadTreasuryShare(t *testing.T) {
	t.Parallel()
	passphrase := []byte("only for tests")
	b := must.Get(backup.Open("../compat/testdata/v0.2.0/member2.backup", passphrase))
	dir := t.TempDir()
	must.Do(t, b.Restore(dir, passphrase, keystore.WorkFast))
	bad := must.Get(withBadTreasuryShare(b).Encode())
	must.Do(t, os.WriteFile(filepath.Join(dir, recoveryfile.Name), bad, 0o600))
	path := filepath.Join(t.TempDir(), "backup")
	must.Get(backup.Create(dir, path, passphrase, keystore.WorkFast))
	cfg := frostfed.Config{Dir: t.TempDir(), Passphrase: passphrase, WorkFactor: keystore.WorkFast}

	err := frostfed.Restore(cfg, path)

	libtest.WantError(t, "Restore", err, recovery.ErrInvalid)
	must.Succeed(t, "leave the directory empty", os.Remove(cfg.Dir))
}
