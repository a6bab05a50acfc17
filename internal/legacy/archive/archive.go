package archive

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// MaxEpochs bounds how many epochs are followed: at two weeks each, four centuries.
const MaxEpochs = 10_000

const (
	charterFile      = "charter"
	foundingFile     = "founding"
	proofSuffix      = ".proof"
	descriptorSuffix = ".descriptor"

	maxFounding = protocols.MaxMembers * 64
)

// ErrArchive means files that are no archive, or a damaged one.
var ErrArchive = errors.New("bad archive of epochs")

// Archive is what a folder holds.
type Archive struct {
	Charter  *membership.Charter
	Founders [][64]byte     // signatures on epoch.FoundingMessage, in order of members; nil: not founded yet
	Proofs   []*epoch.Proof // by number of the epoch, from 0
	Pending  []*epoch.Descriptor
}

// Dir is the path of a folder.
type Dir string

// Read reads a folder as a whole, also while a member writes there. Errors are ErrArchive and those of the disk.
func (d Dir) Read() (*Archive, error) {
	a := new(Archive)
	body, err := d.read(charterFile, membership.MaxCharter)
	if err != nil {
		return nil, err
	}
	if a.Charter, err = membership.DecodeCharter(body); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrArchive, d.path(charterFile), err)
	}
	switch body, err := d.read(foundingFile, maxFounding); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	default:
		if a.Founders, err = DecodeFounding(body); err != nil {
			return nil, err
		}
	}
	pending, err := d.descriptors() // before the proofs, which take their place
	if err != nil {
		return nil, err
	}
	for number := range MaxEpochs {
		p, err := d.Proof(number)
		if errors.Is(err, fs.ErrNotExist) {
			break
		}
		if err != nil {
			return nil, err
		}
		a.Proofs = append(a.Proofs, p)
	}
	a.Pending = slices.DeleteFunc(pending, func(desc *epoch.Descriptor) bool { return int(desc.Number) < len(a.Proofs) })
	return a, nil
}

// Proof reads the proof of an epoch.
func (d Dir) Proof(number int) (*epoch.Proof, error) {
	name := strconv.Itoa(number) + proofSuffix
	body, err := d.read(name, epoch.MaxProof)
	if err != nil {
		return nil, err
	}
	p, err := epoch.DecodeProof(body)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrArchive, d.path(name), err)
	}
	return p, nil
}

// Height is that of the block in the proof of an epoch, 0 without one.
func (d Dir) Height(number uint32) bitcoin.Height {
	p, err := d.Proof(int(number))
	if err != nil {
		return 0
	}
	return p.Inclusion.Height
}

// descriptors reads those of epochs that are not proved, newest first.
func (d Dir) descriptors() ([]*epoch.Descriptor, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}
	var out []*epoch.Descriptor
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), descriptorSuffix) {
			continue
		}
		desc, p, err := ReadDescriptor(d.path(entry.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // its epoch was proved a moment ago
		}
		if err != nil {
			return nil, err
		}
		if p != nil || descriptorFile(desc) != entry.Name() {
			return nil, fmt.Errorf("%w: %s holds another descriptor", ErrArchive, d.path(entry.Name()))
		}
		out = append(out, desc)
	}
	slices.SortStableFunc(out, func(a, b *epoch.Descriptor) int { return int(b.Number) - int(a.Number) })
	return out, nil
}

// ReadDescriptor reads a file with a descriptor, or with the proof of an epoch, which
// holds one.
func ReadDescriptor(path string) (*epoch.Descriptor, *epoch.Proof, error) {
	body, err := durable.Read(path, epoch.MaxProof)
	if err != nil {
		return nil, nil, err
	}
	p, err := epoch.DecodeProof(body)
	if err == nil {
		return p.Descriptor, p, nil
	}
	desc, notDesc := epoch.Decode(body)
	if notDesc != nil {
		if !strings.HasSuffix(path, proofSuffix) {
			err = notDesc
		}
		return nil, nil, fmt.Errorf("%w: %s: %w", ErrArchive, path, err)
	}
	return desc, nil, nil
}

// Create begins a folder for a federation, or goes on with one.
func (d Dir) Create(c *membership.Charter) error {
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return fmt.Errorf("make archive: %w", err)
	}
	if has, err := d.HasCharter(c); has || err != nil {
		return err
	}
	return d.write(charterFile, c.Bytes())
}

// HasCharter reports whether the folder holds an intact copy of c. It returns ErrArchive if it holds the charter of
// another federation.
func (d Dir) HasCharter(c *membership.Charter) (bool, error) {
	old, err := d.read(charterFile, membership.MaxCharter)
	if err == nil {
		_, err = membership.DecodeCharter(old)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, membership.ErrCharter): // none, or a damaged one
		return false, nil
	case err == nil && string(old) != string(c.Bytes()):
		return false, fmt.Errorf("%w: %s is of another federation", ErrArchive, d)
	}
	return err == nil, err
}

// PutFounding keeps the founders' signatures.
func (d Dir) PutFounding(signatures [][64]byte) error {
	return d.write(foundingFile, EncodeFounding(signatures))
}

// PutDescriptor keeps the descriptor of an epoch that may begin.
func (d Dir) PutDescriptor(desc *epoch.Descriptor) error {
	return d.write(descriptorFile(desc), desc.Bytes())
}

// PutProof keeps the proof of an epoch, and forgets descriptors up to its number: what
// was not proved by then is over, or has its descriptor in the proof.
func (d Dir) PutProof(p *epoch.Proof) error {
	if err := d.write(strconv.FormatUint(uint64(p.Descriptor.Number), 10)+proofSuffix, p.Bytes()); err != nil {
		return err
	}
	pending, err := d.descriptors()
	if err != nil {
		return err
	}
	for _, desc := range pending {
		if desc.Number <= p.Descriptor.Number {
			if err := os.Remove(d.path(descriptorFile(desc))); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("write archive: %w", err)
			}
		}
	}
	return nil
}

// Put writes all of an archive.
func (d Dir) Put(a *Archive) error {
	if err := d.Create(a.Charter); err != nil {
		return err
	}
	if a.Founders != nil {
		if err := d.PutFounding(a.Founders); err != nil {
			return err
		}
	}
	for _, p := range a.Proofs {
		if err := d.PutProof(p); err != nil {
			return err
		}
	}
	for _, desc := range a.Pending {
		if err := d.PutDescriptor(desc); err != nil {
			return err
		}
	}
	return nil
}

// EncodeFounding is the content of the file founding.
func EncodeFounding(signatures [][64]byte) []byte {
	var out []byte
	for _, sig := range signatures {
		out = append(out, sig[:]...)
	}
	return out
}

// DecodeFounding reads what EncodeFounding wrote. Errors are ErrArchive.
func DecodeFounding(body []byte) ([][64]byte, error) {
	if len(body) == 0 || len(body)%64 != 0 || len(body) > maxFounding {
		return nil, fmt.Errorf("%w: signatures of founders in %d bytes", ErrArchive, len(body))
	}
	var out [][64]byte
	for sig := range slices.Chunk(body, 64) {
		out = append(out, [64]byte(sig))
	}
	return out, nil
}

func descriptorFile(desc *epoch.Descriptor) string {
	hash := desc.Hash()
	return strconv.FormatUint(uint64(desc.Number), 10) + "-" + hex.EncodeToString(hash[:]) + descriptorSuffix
}

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

func (d Dir) read(name string, limit int64) ([]byte, error) { return durable.Read(d.path(name), limit) }

func (d Dir) write(name string, body []byte) error {
	if err := durable.Replace(d.path(name), body, 0o644); err != nil {
		return fmt.Errorf("write archive: %w", err)
	}
	return nil
}
