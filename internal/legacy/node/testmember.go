package node

import (
	"crypto/rand"
	"encoding/hex"
	"os"
	"path/filepath"
	"time"

	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// NewTestMember makes the folder of a member whose keys are worth nothing, as 'frostfed init' does, and its card. A random
// passphrase lies beside the seed, in the file passphrase, and the key derivation is fast instead of strong.
func NewTestMember(dir Dir, config Config, bonds bool) (*Keys, *membership.Card, error) {
	random := make([]byte, 16)
	if _, err := rand.Read(random); err != nil {
		return nil, nil, err
	}
	phrase := []byte(hex.EncodeToString(random))
	if err := Init(dir, config, phrase, keystore.WorkFast, bonds); err != nil {
		return nil, nil, err
	}
	if err := os.WriteFile(filepath.Join(string(dir), "passphrase"), append(phrase, '\n'), 0o600); err != nil {
		return nil, nil, err
	}
	keys, err := dir.OpenKeys(phrase)
	if err != nil {
		return nil, nil, err
	}
	card, err := Card(keys, config, time.Now())
	return keys, card, err
}
