package archive_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/test/alloc"
)

func FuzzDecodeFounding(f *testing.F) {
	f.Add(make([]byte, 64))
	f.Add(make([]byte, 65))
	f.Add(bytes.Repeat([]byte{7}, 129*64))
	f.Fuzz(func(t *testing.T, body []byte) {
		var sigs [][64]byte
		var err error
		alloc.Limit(t, len(body), 8, 1<<14, func() { sigs, err = archive.DecodeFounding(body) })
		switch {
		case err != nil && !errors.Is(err, archive.ErrArchive):
			t.Fatalf("untyped error %v", err)
		case err == nil && !bytes.Equal(archive.EncodeFounding(sigs), body):
			t.Fatal("another encoding")
		}
	})
}
