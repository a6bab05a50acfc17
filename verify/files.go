package verify

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/textfile"
	"github.com/frostfed/frostfed/protocols/membership"
)

const (
	charterFile    = "charter.toml"
	maxCharterSize = 1 << 20

	// maxProofsSize limits the total size of the proofs in a directory, since the directory is untrusted.
	maxProofsSize = 1 << 30
)

// ErrOtherFederation means that the files belong to a different federation than the caller specified.
var ErrOtherFederation = errors.New("the files belong to another federation")

// Files is the public record of a federation that uses bonds. On disk, it's a directory containing "charter.toml",
// "0.proof", "1.proof" and so on. None of the files are secret.
type Files struct {
	Charter *membership.Charter

	// Proofs contains a proof for each bond transaction, starting with number 0.
	Proofs []*bond.Proof
}

// ReadFiles reads the files in dir, stopping at the first missing proof. It only verifies the charter's signatures.
func ReadFiles(dir string) (*Files, error) {
	charter, err := readCharter(dir)
	if err != nil {
		return nil, err
	}

	files := &Files{Charter: charter}
	total := 0
	for total <= maxProofsSize {
		path := proofPath(dir, len(files.Proofs))
		raw, err := durable.Read(path, bond.MaxProofSize)
		if errors.Is(err, fs.ErrNotExist) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}

		proof, err := bond.DecodeProof(raw)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		files.Proofs = append(files.Proofs, proof)
		total += len(raw)
	}
	return nil, fmt.Errorf("the proofs in %s exceed %d bytes", dir, maxProofsSize)
}

// Write creates or updates dir with the files, writing each one atomically. The error wraps [ErrOtherFederation] if dir
// already contains a different charter.
func (f *Files) Write(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := f.ensureCharter(dir); err != nil {
		return err
	}

	for number, proof := range f.Proofs {
		if err := durable.Replace(proofPath(dir, number), proof.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// ensureCharter writes the charter if dir doesn't have one, and otherwise checks that it matches.
func (f *Files) ensureCharter(dir string) error {
	old, err := readCharter(dir)
	if errors.Is(err, fs.ErrNotExist) {
		text, err := f.Charter.Text()
		if err != nil {
			return err
		}
		return durable.Create(filepath.Join(dir, charterFile), text, 0o644)
	}
	if err != nil {
		return err
	}

	if old.ID() != f.Charter.ID() {
		return fmt.Errorf("%s: %w, %v", dir, ErrOtherFederation, old.ID())
	}
	return nil
}

func readCharter(dir string) (*membership.Charter, error) {
	path := filepath.Join(dir, charterFile)
	text, err := textfile.Read(path, maxCharterSize)
	if err != nil {
		return nil, err
	}
	charter, err := membership.ParseCharter(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return charter, nil
}

func proofPath(dir string, number int) string {
	return filepath.Join(dir, fmt.Sprintf("%d.proof", number))
}
