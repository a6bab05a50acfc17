package find

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
)

// input implements the few methods of a stream that boundedStream uses.
type input struct {
	network.Stream
	io.Reader
}

func (i input) Read(b []byte) (int, error)                   { return i.Reader.Read(b) }
func (i input) ResetWithError(network.StreamErrorCode) error { return nil }

// However the bytes are split into reads, they pass unchanged up to the first oversized message, and nothing passes
// after its length prefix.
func FuzzBoundedStream(f *testing.F) {
	message := func(size int) []byte {
		return append(binary.AppendUvarint(nil, uint64(size)), make([]byte, size)...)
	}
	f.Add(append(message(3), message(maxRequest)...), uint8(7))
	f.Add(append(message(0), message(maxRequest+1)...), uint8(1))
	f.Add([]byte{0x80, 0x80, 0x80, 0x80, 0x01}, uint8(2))
	f.Add([]byte{0x81, 0x80, 0x00, 0x00}, uint8(200)) // a non-minimal encoding of 1
	f.Fuzz(func(t *testing.T, in []byte, piece uint8) {
		s := &boundedStream{Stream: input{Reader: bytes.NewReader(in)}}
		var passed []byte
		buf := make([]byte, int(piece)+1)
		var err error
		for err == nil {
			var n int
			n, err = s.Read(buf)
			passed = append(passed, buf[:n]...)
		}
		if !bytes.HasPrefix(in, passed) {
			t.Fatalf("%x became %x", in, passed)
		}
		if small, bad := wellFormed(in); !bad && (len(passed) != len(in) || err != io.EOF) {
			t.Errorf("%d of %d bytes passed: %v", len(passed), len(in), err)
		} else if bad && (len(passed) > small || !errors.Is(err, errRequest)) {
			t.Errorf("%d bytes passed, of which %d are before a message that is too large: %v", len(passed), small, err)
		}
	})
}

// wellFormed returns how many bytes precede the first excessive length prefix, and whether such a prefix exists.
func wellFormed(in []byte) (small int, bad bool) {
	for rest := in; ; {
		r := bytes.NewReader(rest)
		length, err := binary.ReadUvarint(r)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return len(in), len(rest) >= binary.MaxVarintLen16
		}
		if header := len(rest) - r.Len(); err != nil || length > maxRequest || header > binary.MaxVarintLen16 {
			return len(in) - len(rest) + binary.MaxVarintLen16, true
		}
		rest = rest[len(rest)-r.Len():]
		rest = rest[min(length, uint64(len(rest))):]
	}
}
