package node

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/test/wireform"
)

func TestWireForm(t *testing.T) {
	t.Run("info", func(t *testing.T) {
		dir, charter := t.TempDir(), []byte("charter")
		if err := os.WriteFile(filepath.Join(dir, "charter"), charter, 0o600); err != nil {
			t.Fatal(err)
		}
		var said [][]byte
		ask := func(_ context.Context, question []byte) ([]byte, error) {
			answer := archive.Dir(dir).Answer(question)
			said = append(said, question, answer)
			return answer, nil
		}
		if _, err := archive.FetchCharter(t.Context(), ask, membership.CharterID(charter)); !errors.Is(err, archive.ErrArchive) {
			t.Fatal(err)
		}
		wireform.Hold(t, said, p2p.InfoProtocol)
	})
	t.Run("join", func(t *testing.T) {
		keys, err := memberkey.Derive(bytes.Repeat([]byte{1}, memberkey.SeedSize), 0)
		if err != nil {
			t.Fatal(err)
		}
		card, err := membership.NewCard(keys, "erin", 1, []string{"/ip4/192.0.2.1/tcp/9470"}, func() [32]byte { return [32]byte{} })
		if err != nil {
			t.Fatal(err)
		}
		application, err := membership.NewApplication([32]byte{2}, membership.Application{Card: card, Refund: append([]byte{0, 20}, make([]byte, 20)...),
			Deposit: wire.OutPoint{Index: 3}, Value: 100_000}, &keys.Bond, [32]byte{})
		if err != nil {
			t.Fatal(err)
		}
		wireform.Hold(t, [][]byte{application.Bytes(), Progress{Proposed, 1, 4, 5, "text"}.encode()}, p2p.JoinProtocol)
	})
}
