package blobmap

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// Sizes of leaves, in bytes. Small leaves make a change cheap, and large leaves keep the list of hashes short.
const (
	splitSize = 32 << 10 // a larger leaf is split, unless it has only one item
	mergeSize = 16 << 10 // adjacent leaves are merged if their total size is smaller
)

// An item is a key with its value.
type item[V any] struct {
	key     string
	value   V
	encoded []byte // of value; once the leaf is stored, it points into the blob, so the bytes are in memory only once
}

func (it *item[V]) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &it.key)
	c.Large(3, &it.encoded)
}

// size returns the number of bytes that layout writes.
func (it *item[V]) size() int { return 1 + len(it.key) + 3 + len(it.encoded) }

// A leaf is a run of adjacent items, which is stored as one blob.
type leaf[V any] struct {
	items []item[V]   // in ascending order
	size  int         // of all items
	hash  module.Hash // of the blob; zero if the items have changed since the leaf was stored
}

func newLeaf[V any](items []item[V]) *leaf[V] {
	l := &leaf[V]{items: items}
	for i := range items {
		l.size += items[i].size()
	}
	return l
}

func (l *leaf[V]) layout(c *codec.Codec) {
	codec.Items(c, &l.items, func(it *item[V]) { it.layout(c) })
}

func (l *leaf[V]) insert(i int, it item[V]) {
	l.items = slices.Insert(l.items, i, it)
	l.size += it.size()
	l.hash = module.Hash{}
}

func (l *leaf[V]) remove(i int) {
	l.size -= l.items[i].size()
	l.items = slices.Delete(l.items, i, i+1)
	l.hash = module.Hash{}
}

func (l *leaf[V]) isTooLarge() bool { return l.size > splitSize && len(l.items) > 1 }

// split halves the leaf until no part is too large.
func (l *leaf[V]) split() []*leaf[V] {
	if !l.isTooLarge() {
		return []*leaf[V]{l}
	}
	half := len(l.items) / 2
	left, right := newLeaf(slices.Clone(l.items[:half])), newLeaf(slices.Clone(l.items[half:]))
	return append(left.split(), right.split()...)
}

// store encodes the leaf and stores it as a blob.
func (l *leaf[V]) store(env module.Env) {
	blob := codec.Append(make([]byte, 0, l.size), l.layout)

	// Let the items point into the blob, so that their own copies of the bytes can be freed.
	end := 0
	for i := range l.items {
		it := &l.items[i]
		end += it.size()
		it.encoded = blob[end-len(it.encoded) : end]
	}
	l.hash = env.PutBlob(blob)
}
