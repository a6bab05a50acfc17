package verify

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// publicKeyFlag accepts a public key in any format that 'key show' prints.
type publicKeyFlag struct {
	raw       []byte
	isEd25519 bool // set for OpenSSH and PEM keys, which specify their algorithm
}

func (k *publicKeyFlag) String() string { return hex.EncodeToString(k.raw) }
func (k *publicKeyFlag) Type() string   { return "KEY" }

func (k *publicKeyFlag) Set(text string) error {
	if raw, err := cli.ParseBytes(text); err == nil {
		*k = publicKeyFlag{raw: raw}
		return nil
	}

	key, ok := parseEd25519([]byte(text))
	if !ok {
		return errors.New("expected hex, base64, or an Ed25519 key in OpenSSH or PEM format")
	}
	*k = publicKeyFlag{raw: key, isEd25519: true}
	return nil
}

// parseEd25519 parses an Ed25519 public key in PEM or OpenSSH format.
func parseEd25519(text []byte) (ed25519.PublicKey, bool) {
	if block, _ := pem.Decode(text); block != nil {
		parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil {
			return nil, false
		}
		key, ok := parsed.(ed25519.PublicKey)
		return key, ok
	}

	parsed, _, _, _, err := ssh.ParseAuthorizedKey(text)
	if err != nil || parsed.Type() != ssh.KeyAlgoED25519 {
		return nil, false
	}
	return parsed.(ssh.CryptoPublicKey).CryptoPublicKey().(ed25519.PublicKey), true
}

// bip322Signature undoes the extra layer of base64 that JSON output puts around a BIP 322 signature, which is already
// text. A signature without that layer decodes to a binary witness, and is returned unchanged.
func bip322Signature(arg string) string {
	inner, err := base64.StdEncoding.DecodeString(arg)
	isBinary := strings.ContainsFunc(string(inner), func(r rune) bool { return r < ' ' || r > '~' })
	if err != nil || isBinary {
		return arg
	}
	return string(inner)
}
