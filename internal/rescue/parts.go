package rescue

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/internal/base/codec"
)

// The result of scantxoutset doesn't say what was scanned, so the result for one part looks like a complete scan. Every
// scan is therefore saved as a transcript, with each part followed by its result, and each part has a label
// (spec rescue-8).

// A label identifies a part and the descriptor list that it belongs to. It's encoded as the descriptor of an OP_RETURN
// script, which is a valid scan object but is never in the UTXO set.
type label struct {
	list
	number uint16 // from 1 to count
}

// A list identifies the set of parts returned by one call to FundParts or BondParts.
type list struct {
	target   Target
	recovery [16]byte // prefix of the recovery file's checksum
	hash     [32]byte // result of hashParts
	count    uint16   // number of parts
}

func (l *label) layout(c *codec.Codec) {
	const payloadSize = 1 + 16 + 32 + 2 + 2
	c.Const(txscript.OP_RETURN)
	c.Const(payloadSize)
	codec.Int(c, 1, &l.target)
	c.Fixed(l.recovery[:], l.hash[:])
	codec.Int(c, 2, &l.count, &l.number)
	c.Check(l.number >= 1 && l.number <= l.count)
}

func (l label) descriptor() Descriptor {
	return Descriptor{Text: fmt.Sprintf("raw(%x)", codec.Write(l.layout))}
}

func (l label) String() string { return fmt.Sprintf("part %d of %d", l.number, l.count) }

// parseLabel returns the label of a part, or false if it has none.
func parseLabel(part Part) (label, bool) {
	if len(part) == 0 {
		return label{}, false
	}

	var l label
	script, err := hex.DecodeString(strings.TrimSuffix(strings.TrimPrefix(part[0].Text, "raw("), ")"))
	ok := err == nil && codec.Read(script, l.layout)
	return l, ok
}

// hashParts returns the SHA-256 hash of the unlabeled parts, each encoded as one line of JSON.
func hashParts(parts [][]Descriptor) [32]byte {
	hash := sha256.New()
	encoder := json.NewEncoder(hash)
	for _, part := range parts {
		_ = encoder.Encode(part) // descriptors can always be encoded, and a hash accepts every write
	}
	return [32]byte(hash.Sum(nil))
}

// checksumPrefix returns the part of the recovery file's checksum that operators compare.
func (f *Federation) checksumPrefix() [16]byte {
	var prefix [16]byte
	checksum, _ := hex.DecodeString(f.File.Checksum()) // a parsed file always has a valid checksum
	copy(prefix[:], checksum)
	return prefix
}

// labeledParts splits a descriptor list and puts a label at the start of each part.
func (f *Federation) labeledParts(target Target, descriptors []Descriptor, partSize uint32) ([]Part, error) {
	bodies, err := split(descriptors, partSize)
	if err != nil {
		return nil, err
	}

	id := list{target: target, recovery: f.checksumPrefix(), hash: hashParts(bodies), count: uint16(len(bodies))}
	parts := make([]Part, len(bodies))
	for i, body := range bodies {
		parts[i] = append(Part{label{id, uint16(i + 1)}.descriptor()}, body...)
	}
	return parts, nil
}

// ReadScan reads a complete scan for a target. text is a transcript, in which each [Part] is followed by its result
// from scantxoutset.
//
// It must include every part of one list exactly once, in any order, all scanned successfully at the same block. The
// list must have been generated for this target from this recovery file. ReadScan returns ErrScan, ErrParts,
// ErrOtherList or ErrTipMoved on failure.
func (f *Federation) ReadScan(text []byte, target Target) (*Scan, error) {
	parts, err := readTranscript(text)
	if err != nil {
		return nil, err
	}
	if err := f.checkList(parts, target); err != nil {
		return nil, err
	}
	slices.SortFunc(parts, func(a, b scannedPart) int { return int(a.number) - int(b.number) })
	if err := checkComplete(parts); err != nil {
		return nil, err
	}
	return merge(parts)
}

// ReadPartialScan is like [Federation.ReadScan], but accepts a transcript with missing parts. The scan may therefore
// miss funds.
func (f *Federation) ReadPartialScan(text []byte, target Target) (*Scan, error) {
	parts, err := readTranscript(text)
	if err != nil {
		return nil, err
	}
	if err := f.checkList(parts, target); err != nil {
		return nil, err
	}
	return merge(parts)
}

// A scannedPart is one entry of a transcript.
type scannedPart struct {
	label
	body   []Descriptor // without the label
	result *Scan
}

// readTranscript returns at least one part, each with a successful result.
func readTranscript(text []byte) ([]scannedPart, error) {
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		return nil, fmt.Errorf("%w: it doesn't start with the descriptors that were scanned", ErrScan)
	}
	if err := checkDensity(text); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrScan, err)
	}

	var parts []scannedPart
	decoder := json.NewDecoder(bytes.NewReader(text))
	for {
		var part Part
		err := decoder.Decode(&part)
		if errors.Is(err, io.EOF) && len(parts) > 0 {
			return parts, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%w: expected descriptors after %d results: %w", ErrParts, len(parts), err)
		}
		l, ok := parseLabel(part)
		if !ok {
			return nil, fmt.Errorf("%w: the descriptors after %d results have no label", ErrOtherList, len(parts))
		}

		result, err := readResult(decoder)
		if err != nil {
			return nil, fmt.Errorf("%w: %v: %w", ErrParts, l, err)
		}
		parts = append(parts, scannedPart{label: l, body: part[1:], result: result})
	}
}

// readResult reads the result that follows a part. If bitcoin-cli failed, it printed nothing, so the next value is
// another part or the end of the file.
func readResult(decoder *json.Decoder) (*Scan, error) {
	var result resultJSON
	err := decoder.Decode(&result)
	mismatch, isMismatch := errors.AsType[*json.UnmarshalTypeError](err)
	if errors.Is(err, io.EOF) || (isMismatch && mismatch.Field == "") {
		return nil, errors.New("it has no result")
	}
	if err != nil {
		return nil, fmt.Errorf("its result is damaged: %w", err)
	}

	if result.Success != nil && *result.Success && (result.BestBlock == "" || result.Unspents == nil) {
		return nil, errors.New(`its result is missing "bestblock" or "unspents"`)
	}
	return result.toScan()
}

// checkList checks that all parts belong to one list, generated for the target from this recovery file.
func (f *Federation) checkList(parts []scannedPart, target Target) error {
	first := parts[0]
	for _, part := range parts[1:] {
		if part.list != first.list {
			return fmt.Errorf("%w: %v and %v come from different lists", ErrOtherList, first.label, part.label)
		}
	}

	if first.target != target {
		return fmt.Errorf("%w: the bonds and the other funds need separate scans, and this is the wrong one",
			ErrOtherList)
	}
	if own := f.checksumPrefix(); first.recovery != own {
		return fmt.Errorf("%w: they come from the recovery file with checksum %x, not %x",
			ErrOtherList, first.recovery, own)
	}
	return nil
}

// checkComplete checks that the sorted parts of one list include each part exactly once, unchanged.
func checkComplete(parts []scannedPart) error {
	var bodies [][]Descriptor
	for _, part := range parts {
		if int(part.number) == len(bodies) {
			return fmt.Errorf("%w: %v appears twice", ErrParts, part.label)
		}
		if int(part.number) > len(bodies)+1 {
			break
		}
		bodies = append(bodies, part.body)
	}

	id := parts[0].list
	if len(bodies) < int(id.count) {
		return fmt.Errorf("%w: %v is missing", ErrParts, label{id, uint16(len(bodies) + 1)})
	}
	if hashParts(bodies) != id.hash {
		return fmt.Errorf("%w: they were edited or damaged", ErrOtherList)
	}
	return nil
}

// merge combines the results of the parts.
//
// They must all come from the same block. Otherwise a transaction could confirm between two scans, and move funds from
// an address that wasn't scanned yet to one that was. Neither result would show those funds, or any sign of the move.
func merge(parts []scannedPart) (*Scan, error) {
	first := parts[0]
	scan := &Scan{Height: first.result.Height, block: first.result.block}
	for _, part := range parts {
		if part.result.block != scan.block || part.result.Height != scan.Height {
			return nil, fmt.Errorf("%w: %v at height %d (%.64q), %v at height %d (%.64q)", ErrTipMoved,
				first.label, scan.Height, scan.block, part.label, part.result.Height, part.result.block)
		}
		scan.UTXOs = append(scan.UTXOs, part.result.UTXOs...)
	}

	// The parts don't overlap, so a duplicate UTXO means that one part's result was saved in place of another's.
	if err := scan.checkUTXOs(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrParts, err)
	}
	return scan, nil
}
