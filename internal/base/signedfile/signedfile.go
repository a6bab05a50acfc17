// Package signedfile encodes and decodes the message that a key signs for a file or a git object: the "signed data" of
// OpenSSH's PROTOCOL.sshsig. It also decides what a request's context may be shown as (G13 in docs/spec/signer.md).
package signedfile

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"unicode/utf8"

	"github.com/frostfed/frostfed/internal/base/codec"
)

// The namespaces of files, and of git's tags and commits. A signature is valid only in its own namespace.
const (
	File = "file"
	Git  = "git"
)

// maxName is in bytes. It is the usual limit of file systems.
const maxName = 255

var (
	magic      = [6]byte([]byte("SSHSIG"))
	algorithms = map[string]func() hash.Hash{"sha256": sha256.New, "sha512": sha512.New}
)

type signedData struct {
	Magic                          [6]byte
	Namespace, Reserved, Algorithm string
	Hash                           []byte
}

func (d *signedData) layout(c *codec.Codec) {
	c.Fixed(d.Magic[:])
	codec.Bytes(c, 4, &d.Namespace)
	codec.Bytes(c, 4, &d.Reserved)
	codec.Bytes(c, 4, &d.Algorithm)
	codec.Bytes(c, 4, &d.Hash)
}

// A Subject is what a message stands for.
type Subject struct {
	Namespace string
	Algorithm string // sha256 or sha512
	Hash      []byte

	// GitObject is the context, if the namespace is [Git] and the context has the hash.
	GitObject []byte

	// Name is the context in any other namespace, if it is one short line. It is only the proposer's claim.
	Name string
}

// Message returns the bytes to sign for the content with a SHA-256 hash.
func Message(namespace string, sum []byte) []byte {
	d := signedData{Magic: magic, Namespace: namespace, Algorithm: "sha256", Hash: sum}
	return codec.Write(d.layout)
}

// Parse returns the subject of a request's message and context, or nil if the message has any other format.
func Parse(message, context []byte) *Subject {
	var d signedData
	if !codec.Read(message, d.layout) {
		return nil
	}
	if d.Magic != magic || d.Reserved != "" || !isName([]byte(d.Namespace)) {
		return nil
	}
	newHash := algorithms[d.Algorithm]
	if newHash == nil || len(d.Hash) != newHash().Size() {
		return nil
	}

	s := &Subject{Namespace: d.Namespace, Algorithm: d.Algorithm, Hash: d.Hash}
	if d.Namespace == Git {
		// The key signs only the hash, so the context may be shown as the signed object only if it has that hash.
		h := newHash()
		h.Write(context)
		if bytes.Equal(h.Sum(nil), d.Hash) {
			s.GitObject = context
		}
	} else if isName(context) {
		s.Name = string(context)
	}
	return s
}

func isName(text []byte) bool {
	return len(text) > 0 && len(text) <= maxName && utf8.Valid(text) && !bytes.ContainsAny(text, "\x00\n")
}
