package archive

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// Members answer questions about what they publish, one file at a time and in pages:
//
//	question: version u8=1 | item u8 | number u32 | offset u32
//	answer:   version u8=1 | total u32 | page                  // total 0: it is not here
//
// Item 1 is a summary, federation [32] | proofs u32; 2 the file charter, 3 founding, and 4
// the proof of the epoch with that number.
const (
	infoVersion  = 1
	questionSize = 1 + 1 + 4 + 4
	pageHeader   = 1 + 4
	summarySize  = 32 + 4

	itemSummary  = 1
	itemCharter  = 2
	itemFounding = 3
	itemProof    = 4
)

// MaxPage is the longest answer.
const MaxPage = 60 << 10

// ErrAnswer means an answer that no correct node gives.
var ErrAnswer = errors.New("malformed answer about the epochs")

// Answer answers a question from the files of d; nil if it is none.
func (d Dir) Answer(question []byte) []byte {
	s := cryptobyte.String(question)
	var version, item uint8
	var number, offset uint32
	if len(question) != questionSize || !s.ReadUint8(&version) || version != infoVersion || !s.ReadUint8(&item) ||
		!s.ReadUint32(&number) || !s.ReadUint32(&offset) {
		return nil
	}
	var total int64
	var page []byte
	switch {
	case item == itemSummary:
		page = d.summary()
		total, offset = int64(len(page)), 0
	case item == itemCharter:
		total, page = d.page(charterFile, offset)
	case item == itemFounding:
		total, page = d.page(foundingFile, offset)
	case item == itemProof && number < MaxEpochs:
		total, page = d.page(strconv.FormatUint(uint64(number), 10)+proofSuffix, offset)
	}
	return append(binary.BigEndian.AppendUint32([]byte{infoVersion}, uint32(total)), page...)
}

func (d Dir) summary() []byte {
	body, err := d.read(charterFile, membership.MaxCharter)
	if err != nil {
		return nil
	}
	id := membership.CharterID(body) // verified when it was written, and by the node that asks
	return binary.BigEndian.AppendUint32(id[:], uint32(d.Count()))
}

// Count is the number of proofs, without gaps.
func (d Dir) Count() int {
	for number := range MaxEpochs {
		if _, err := os.Stat(d.path(strconv.Itoa(number) + proofSuffix)); err != nil {
			return number
		}
	}
	return MaxEpochs
}

// page reads a part of a file, and how long the file is: 0 if it cannot be read.
func (d Dir) page(name string, offset uint32) (total int64, page []byte) {
	f, err := os.Open(d.path(name))
	if err != nil {
		return 0, nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() > epoch.MaxProof {
		return 0, nil
	}
	page = make([]byte, min(MaxPage-pageHeader, max(0, info.Size()-int64(offset))))
	n, err := f.ReadAt(page, int64(offset))
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, nil
	}
	return info.Size(), page[:n]
}

// Ask puts a question to one node.
type Ask func(ctx context.Context, question []byte) ([]byte, error)

// FetchCharter gets the charter of the federation with that ID. Errors are those of ask,
// ErrFederation, ErrAnswer and ErrArchive.
func FetchCharter(ctx context.Context, ask Ask, id membership.FederationID) (*membership.Charter, error) {
	if _, err := fetchCount(ctx, ask, id); err != nil {
		return nil, err
	}
	body, err := fetch(ctx, ask, itemCharter, 0, membership.MaxCharter)
	if err != nil {
		return nil, err
	}
	charter, err := membership.DecodeCharter(body)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrArchive, err)
	}
	if charter.ID() != id {
		return nil, fmt.Errorf("%w, %v", ErrFederation, charter.ID())
	}
	return charter, nil
}

// Fetch gets what a node publishes of a federation, and verifies each epoch as Verify does
// before it asks for the next: a node that lies costs one proof. Errors are those of ask
// and of Verify, and ErrAnswer.
func Fetch(ctx context.Context, ask Ask, charter *membership.Charter, backend chain.Backend) (*Archive, *History, error) {
	count, err := fetchCount(ctx, ask, charter.ID())
	if err != nil {
		return nil, nil, err
	}
	if count == 0 {
		return nil, nil, errUnfounded
	}
	a := &Archive{Charter: charter}
	body, err := fetch(ctx, ask, itemFounding, 0, maxFounding)
	if err != nil {
		return nil, nil, err
	}
	if a.Founders, err = DecodeFounding(body); err != nil {
		return nil, nil, err
	}
	v := newVerifier(ctx, a, backend)
	for number := range count {
		if body, err = fetch(ctx, ask, itemProof, number, epoch.MaxProof); err != nil {
			return nil, nil, err
		}
		p, err := epoch.DecodeProof(body)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: proof of epoch %d: %w", ErrArchive, number, err)
		}
		if err := v.next(p); err != nil {
			return nil, nil, err
		}
		a.Proofs = append(a.Proofs, p)
	}
	h, err := v.history()
	return a, h, err
}

// fetchCount asks how many epochs a node can prove.
func fetchCount(ctx context.Context, ask Ask, id membership.FederationID) (uint32, error) {
	summary, err := fetch(ctx, ask, itemSummary, 0, summarySize)
	if err != nil {
		return 0, err
	}
	if len(summary) != summarySize {
		return 0, fmt.Errorf("%w: summary", ErrAnswer)
	}
	if got := membership.FederationID(summary[:32]); got != id {
		return 0, fmt.Errorf("%w, %v", ErrFederation, got)
	}
	count := binary.BigEndian.Uint32(summary[32:])
	if count > MaxEpochs {
		return 0, fmt.Errorf("%w: %d epochs", ErrAnswer, count)
	}
	return count, nil
}

// fetchTimeout is how long a node may take for one item. It answers four questions a
// second: that is time for the longest proof.
const fetchTimeout = 2 * time.Minute

// fetch gets one item of at most limit bytes, page by page.
func fetch(ctx context.Context, ask Ask, item uint8, number uint32, limit int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	var body []byte
	for {
		question := binary.BigEndian.AppendUint32([]byte{infoVersion, item}, number)
		answer, err := ask(ctx, binary.BigEndian.AppendUint32(question, uint32(len(body))))
		if err != nil {
			return nil, err
		}
		s := cryptobyte.String(answer)
		var version uint8
		var total uint32
		if len(answer) > MaxPage || !s.ReadUint8(&version) || version != infoVersion || !s.ReadUint32(&total) {
			return nil, fmt.Errorf("%w: item %d", ErrAnswer, item)
		}
		switch {
		case total == 0:
			return nil, fmt.Errorf("%w: the node does not have item %d, number %d", ErrArchive, item, number)
		// Every page but the last is full: else an answer could be a million questions.
		case total > uint32(limit) || len(s) != min(int(total)-len(body), MaxPage-pageHeader):
			return nil, fmt.Errorf("%w: item %d: %d bytes of %d after %d", ErrAnswer, item, len(s), total, len(body))
		}
		if body = append(body, s...); len(body) == int(total) {
			return body, nil
		}
	}
}
