package keystore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"unicode/utf8"

	"filippo.io/age"
	"filippo.io/age/armor"
	"golang.org/x/text/unicode/norm"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/process"
)

// CheckNewPassphrase returns an error if a newly chosen passphrase has too few characters in Unicode's normal form C.
func CheckNewPassphrase(passphrase []byte) error {
	normal := norm.NFC.Append(nil, passphrase...) // always a copy, unlike the result of Bytes, so it can be cleared
	defer clear(normal)
	if characters := utf8.RuneCount(normal); characters < minPhrase {
		return tooShort(characters)
	}
	return nil
}

func tooShort(characters int) error {
	return hint.Add(fmt.Errorf("the passphrase has only %d characters", characters), "use at least %d", minPhrase)
}

// Encrypt returns an armored age file that the passphrase opens, at the scrypt cost 2^workFactor. It uses the
// passphrase in Unicode's normal form C, because systems encode the same accented letter in different ways.
func Encrypt(plain, passphrase []byte, workFactor int) ([]byte, error) {
	// This counts bytes, unlike CheckNewPassphrase, so that every existing seed can be backed up and restored.
	if len(passphrase) < minPhrase {
		return nil, tooShort(utf8.RuneCount(passphrase))
	}

	recipient, err := age.NewScryptRecipient(norm.NFC.String(string(passphrase)))
	if err != nil {
		return nil, fmt.Errorf("encrypt secret seed: %w", err)
	}
	recipient.SetWorkFactor(workFactor)
	if err := process.CheckMemory("encrypting the secret seed", scryptMemory(uint8(workFactor))); err != nil {
		return nil, err
	}
	defer freeScryptMemory(uint8(workFactor))

	var out bytes.Buffer
	text := armor.NewWriter(&out)
	w, err := age.Encrypt(text, recipient)
	if err != nil {
		return nil, fmt.Errorf("encrypt secret seed: %w", err)
	}
	if _, err := w.Write(plain); err != nil {
		return nil, fmt.Errorf("encrypt secret seed: %w", err)
	}
	if err := errors.Join(w.Close(), text.Close()); err != nil {
		return nil, fmt.Errorf("encrypt secret seed: %w", err)
	}
	return out.Bytes(), nil
}

// Decrypt is the inverse of [Encrypt]. It returns ErrPassphrase, ErrDamaged, or an error if this process lacks the
// memory for scrypt. The caller wipes the result.
func Decrypt(text, passphrase []byte) ([]byte, error) {
	body, workFactor, err := dearmor(text)
	if err != nil {
		return nil, err
	}
	defer freeScryptMemory(workFactor)

	identity, err := age.NewScryptIdentity(norm.NFC.String(string(passphrase)))
	if err != nil {
		return nil, ErrPassphrase
	}
	r, err := age.Decrypt(bytes.NewReader(body), identity)
	var noMatch *age.NoIdentityMatchError
	if errors.As(err, &noMatch) {
		return nil, ErrPassphrase
	}
	if err != nil {
		return nil, ErrDamaged
	}

	// The buffer never grows, so it leaves no copy of the plain text behind.
	plain := bytes.NewBuffer(make([]byte, 0, len(body)+bytes.MinRead))
	if _, err := plain.ReadFrom(r); err != nil {
		clear(plain.Bytes())
		return nil, ErrDamaged
	}
	return plain.Bytes(), nil
}

// SamePassphrase reports whether two passphrases open the same files.
func SamePassphrase(a, b []byte) bool { return bytes.Equal(norm.NFC.Bytes(a), norm.NFC.Bytes(b)) }

// dearmor returns the age file in an armored text, if this process has the memory to decrypt it.
func dearmor(text []byte) (body []byte, workFactor uint8, err error) {
	body, err = io.ReadAll(armor.NewReader(bytes.NewReader(text)))
	if err != nil {
		return nil, 0, ErrDamaged
	}

	head, err := age.ExtractHeader(bytes.NewReader(body))
	if err != nil {
		return nil, 0, ErrDamaged
	}
	var salt string
	_, err = fmt.Sscanf(string(head), "age-encryption.org/v1\n-> scrypt %s %d\n", &salt, &workFactor)
	if err != nil {
		return nil, 0, ErrDamaged
	}
	return body, workFactor, process.CheckMemory("decrypting the secret seed", scryptMemory(workFactor))
}

// freeScryptMemory collects scrypt's buffer, which would otherwise set the size of the heap for minutes. A small buffer
// is not worth a collection of the whole program's heap.
func freeScryptMemory(workFactor uint8) {
	if scryptMemory(workFactor) >= 16<<20 {
		debug.FreeOSMemory()
	}
}

// scryptMemory returns the bytes that scrypt allocates with the parameters of age: 256 MiB for WorkDefault.
func scryptMemory(workFactor uint8) uint64 { return 1024 << workFactor }
