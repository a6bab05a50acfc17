// Package blobmap provides an ordered map for the large state of a module.
//
// The log hashes a module's snapshot after every entry, so a snapshot must be small. A [Map] keeps its items in memory,
// and persists them in blobs of a few kilobytes each. The snapshot holds only the hashes of these blobs, and an entry
// encodes and hashes only the blobs that it has changed.
//
// A module that has a Map is a module.BlobCache, and forwards these calls:
//
//	Snapshot, Blobs   Map.Blobs
//	Restore           Map.Restore
//	Load              Map.Load
//	Store             Map.Store
//
// This package is a building block of package frostfed, and its API may change.
package blobmap

import (
	"fmt"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
)

// Limits of an item, in bytes. They keep each blob below module.MaxBlobSize.
const (
	MaxKeySize   = 255
	MaxValueSize = 400 << 10
)

// A Map maps strings to values, in ascending order of the strings. Maps that get the same calls have the same blobs,
// whether or not they were restored in between. A Map is not safe for concurrent use.
type Map[V any] struct {
	encode func(V) []byte
	decode func([]byte) (V, error)

	// leaves partitions the items, in ascending order. Only between Restore and Load is a leaf empty.
	leaves []*leaf[V]

	length  int  // the number of items in all leaves
	changed bool // whether Set or Delete has changed an item since the last Store
}

// New returns an empty map. encode must be deterministic, and decode must be its inverse.
func New[V any](encode func(V) []byte, decode func([]byte) (V, error)) *Map[V] {
	return &Map[V]{encode: encode, decode: decode}
}

// WithLayout is [New] with one function that both encodes and decodes a value.
func WithLayout[V any](layout func(*V, *codec.Codec)) *Map[V] {
	encode := func(v V) []byte { return codec.Write(func(c *codec.Codec) { layout(&v, c) }) }
	decode := func(raw []byte) (V, error) {
		var v V
		err := codec.Parse(raw, func(c *codec.Codec) { layout(&v, c) })
		return v, err
	}
	return New(encode, decode)
}

// Len returns the number of items.
func (m *Map[V]) Len() int { return m.length }

// Get returns the value of a key. The caller must not modify the value or anything that it points to, because such a
// change would not reach the blobs. To change a value, copy it and call Set.
func (m *Map[V]) Get(key string) (value V, ok bool) {
	if l, i, found := m.find(key); found {
		return m.leaves[l].items[i].value, true
	}
	return value, false
}

// Set adds or replaces an item. It panics if the key exceeds MaxKeySize or the encoded value exceeds MaxValueSize, so a
// module must bound both when it checks its input.
func (m *Map[V]) Set(key string, value V) {
	added := item[V]{key: key, value: value, encoded: m.encode(value)}
	if len(key) > MaxKeySize || len(added.encoded) > MaxValueSize {
		panic(fmt.Sprintf("blobmap: a key of %d bytes with a value of %d bytes", len(key), len(added.encoded)))
	}

	l, i, found := m.find(key)
	if len(m.leaves) == 0 {
		m.leaves = []*leaf[V]{{}}
	}
	target := m.leaves[l]
	if found {
		target.remove(i)
	} else {
		m.length++
	}

	target.insert(i, added)
	if target.isTooLarge() {
		m.leaves = slices.Replace(m.leaves, l, l+1, target.split()...)
	}
	m.changed = true
}

// Delete removes the item with a key, if there is such an item.
func (m *Map[V]) Delete(key string) {
	l, i, found := m.find(key)
	if !found {
		return
	}

	m.leaves[l].remove(i)
	if len(m.leaves[l].items) == 0 {
		m.leaves = slices.Delete(m.leaves, l, l+1)
	}
	m.length--
	m.changed = true
}

// All returns all items in ascending order; see From.
func (m *Map[V]) All() iter.Seq2[string, V] { return m.From("") }

// From returns the items whose keys are not less than first, in ascending order. The loop's body may call Set and
// Delete: each step yields the item with the next greater key at that moment.
func (m *Map[V]) From(first string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		l, i, _ := m.find(first)
		for l < len(m.leaves) {
			if i == len(m.leaves[l].items) {
				l++
				i = 0
				continue
			}
			current := m.leaves[l].items[i]
			if !yield(current.key, current.value) {
				return
			}

			// The loop's body may have moved or deleted the current item. If it is gone, find returns the position of
			// its successor.
			found := m.holds(l, i, current.key)
			if !found {
				l, i, found = m.find(current.key)
			}
			if found {
				i++
			}
		}
	}
}

// Prefix returns the items whose keys begin with prefix, in ascending order; see From.
func (m *Map[V]) Prefix(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for key, value := range m.From(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(key, value) {
				return
			}
		}
	}
}

// holds reports whether item i of leaf l exists and has this key.
func (m *Map[V]) holds(l, i int, key string) bool {
	return l < len(m.leaves) && i < len(m.leaves[l].items) && m.leaves[l].items[i].key == key
}

// find returns the leaf and the position in it where a key is, or where it belongs.
func (m *Map[V]) find(key string) (l, i int, found bool) {
	if len(m.leaves) == 0 {
		return 0, 0, false
	}
	l = sort.Search(len(m.leaves)-1, func(l int) bool { return m.leaves[l+1].items[0].key > key })
	items := m.leaves[l].items
	i = sort.Search(len(items), func(i int) bool { return items[i].key >= key })
	return l, i, m.holds(l, i, key)
}
