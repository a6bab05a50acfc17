package evidence

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols/echo"
)

// Source is the part of the protocol whose rule was broken.
type Source uint8

// The sources. The values are part of the file format.
const (
	Echo Source = 1
	DKG  Source = 2
	Sign Source = 3
)

const (
	fileCharter = 1 // version of files about a charter's own members
	fileScoped  = 2 // and of those about an epoch or its key generation
	blockType   = "FROSTFED EVIDENCE"

	// MaxProof is the longest proof: the largest broadcast there can be, and what
	// is said about it.
	MaxProof = 2*echo.MaxPayload + 16<<10
	maxBody  = 1 + 3 + membership.MaxCharter + 1 + 3 + maxScope + 1 + MaxProof
	// MaxFile is the longest file, in bytes. PEM makes four characters of three
	// bytes, and lines of 64.
	MaxFile = (maxBody/48+1)*65 + 128
)

// Errors of Parse and Verify.
var (
	// ErrFile reports what is no evidence file.
	ErrFile = errors.New("not an evidence file")
	// ErrProof reports evidence that shows nothing.
	ErrProof = errors.New("the evidence proves nothing")
	// ErrUnproved reports evidence against a key of which nothing shows whose it is.
	ErrUnproved = errors.New("the evidence is against a key that neither the charter nor a proved epoch gives to a member")
)

// Evidence is one proof, and whom it is about.
type Evidence struct {
	Scope  *Scope
	Source Source
	Proof  []byte
}

// Parse reads a file. It does not verify the proof: see Verify.
func Parse(file []byte) (*Evidence, error) {
	if len(file) > MaxFile {
		return nil, fmt.Errorf("%w: larger than %d bytes", ErrFile, MaxFile)
	}
	block, rest := pem.Decode(file)
	if block == nil || block.Type != blockType || len(rest) > 0 {
		return nil, fmt.Errorf("%w: it must be one PEM block %q", ErrFile, blockType)
	}
	e, err := decode(block.Bytes)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(e.PEM(), file) {
		return nil, fmt.Errorf("%w: it was changed", ErrFile)
	}
	return e, nil
}

func decode(body []byte) (*Evidence, error) {
	e := &Evidence{Scope: new(Scope)}
	var charter []byte
	if !codec.Read(body, func(f *codec.Codec) { e.form(f, &charter) }) {
		return nil, fmt.Errorf("%w: damaged, or of another version", ErrFile)
	}
	c, err := membership.DecodeCharter(charter)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFile, err)
	}
	e.Scope, err = decodeScope(c, e.Scope.kind, e.Scope.body)
	return e, err
}

// PEM returns the file, a block of
//
//	version u8 | charter u24+bytes | scope as Form writes it, in version 2 | source u8 | proof, to the end
func (e *Evidence) PEM() []byte {
	charter := e.Scope.charter.Bytes()
	body := codec.Write(func(f *codec.Codec) { e.form(f, &charter) }) // charter and scope are below 2^24 bytes
	return pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: body})
}

func (e *Evidence) form(f *codec.Codec, charter *[]byte) {
	version := fileCharter
	if e.Scope.kind != ofCharter {
		version = fileScoped
	}
	codec.Int(f, 1, &version)
	f.Check(version == fileCharter || version == fileScoped)
	f.Large(3, charter)
	if version == fileScoped {
		e.Scope.form(f)
	}
	codec.Int(f, 1, &e.Source)
	f.Rest(&e.Proof)
	f.Check(len(e.Proof) <= MaxProof)
}
