package node

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/frostfed/frostfed/protocols/evidence"
)

// EvidenceIDs returns the names of the files with proofs of cheating, without ".pem" and in ascending order.
func (d Dir) EvidenceIDs() ([]string, error) {
	entries, err := os.ReadDir(d.path(evidenceDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var ids []string
	for _, entry := range entries {
		if id, ok := strings.CutSuffix(entry.Name(), ".pem"); ok && entry.Type().IsRegular() {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// Evidence returns a file with a proof of cheating, and when it was written. It does not verify the file, and cuts it
// off where it is too large to be a proof.
func (d Dir) Evidence(id string) (file []byte, written time.Time, err error) {
	f, err := os.OpenInRoot(d.path(evidenceDir), id+".pem")
	if err != nil {
		return nil, time.Time{}, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return nil, time.Time{}, err
	}
	file, err = io.ReadAll(io.LimitReader(f, evidence.MaxFileSize+1))
	return file, info.ModTime(), err
}
