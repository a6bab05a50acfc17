// Package codec reads and writes binary formats. Each encoding is defined once, by a layout function that lists the
// value's fields in order and is used in both directions. As a result, any decoded value encodes back to the same
// bytes.
//
//	func (p *point) layout(c *codec.Codec) {
//		codec.Int(c, 2, &p.x)
//		codec.Bytes(c, 1, &p.name)
//		c.Check(p.x > 0)
//	}
//
//	raw := codec.Write(p.layout)
//	ok := codec.Read(raw, p.layout)
//
// Integers are big-endian.
package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Errors returned by Parse.
var (
	ErrShort = errors.New("unexpected end of data")
	ErrLong  = errors.New("unexpected trailing data")
	ErrValue = errors.New("data was modified or written by a different version")
)

// A Codec is either writing or reading. After the first invalid input, all further reads return zero or empty values.
type Codec struct {
	data    []byte // output so far, or remaining input
	reading bool
	err     error // the first error
}

// Write returns the encoding produced by the layout function.
func Write(layout func(*Codec)) []byte { return Append(make([]byte, 0, 128), layout) } // room for most messages

// Append appends the encoding produced by the layout function to data. It's faster if data has enough spare capacity.
func Append(data []byte, layout func(*Codec)) []byte {
	c := Codec{data: data}
	layout(&c)
	return c.data
}

// Read decodes data with the layout function and reports whether it's exactly one valid encoding. It allocates at most
// len(data) bytes, plus Go's overhead for each list item.
func Read(data []byte, layout func(*Codec)) bool { return Parse(data, layout) == nil }

// Parse is like Read, but returns an error describing the problem. Use it for user-facing files.
func Parse(data []byte, layout func(*Codec)) error {
	c := Codec{data: data, reading: true}
	layout(&c)
	c.end()
	return c.err
}

func (c *Codec) fail(err error) {
	if c.err == nil {
		c.err = err
	}
}

// end fails the read if any input is left.
func (c *Codec) end() {
	if len(c.data) > 0 {
		c.fail(ErrLong)
	}
}

// Reading reports whether the codec is reading rather than writing.
func (c *Codec) Reading() bool { return c.reading }

// Check fails the read unless ok is true. It has no effect when writing.
func (c *Codec) Check(ok bool) {
	if c.reading && !ok {
		c.fail(ErrValue)
	}
}

// More reports whether an optional trailing part is present. When writing, it returns isPresent. When reading, it
// reports whether any data is left.
func (c *Codec) More(isPresent bool) bool {
	if c.reading {
		return c.err == nil && len(c.data) > 0
	}
	return isPresent
}

// take consumes and returns the next n bytes, or nil if fewer than n are left.
func (c *Codec) take(n int) []byte {
	if n > len(c.data) {
		c.fail(ErrShort)
	}
	if c.err != nil {
		return nil
	}
	taken := c.data[:n:n]
	c.data = c.data[n:]
	return taken
}

// Integer is the set of types that Int supports.
type Integer interface {
	~int | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// Int reads or writes big-endian integers, each of the given size in bytes. It never truncates: reading fails if a
// number doesn't fit in T, and writing panics if a value doesn't fit in size bytes. Any value that was read with the
// same size fits, but callers must check other untrusted values first. Negative values need all eight bytes.
func Int[T Integer](c *Codec, size int, values ...*T) {
	for _, v := range values {
		if !c.reading {
			if uint64(*v)>>(8*size) != 0 {
				panic(fmt.Sprintf("codec: %d does not fit in %d bytes", *v, size))
			}
			for i := size - 1; i >= 0; i-- {
				c.data = append(c.data, byte(uint64(*v)>>(8*i)))
			}
			continue
		}

		var n uint64
		for _, b := range c.take(size) {
			n = n<<8 | uint64(b)
		}
		if uint64(T(n)) != n {
			c.fail(ErrValue)
			n = 0
		}
		*v = T(n)
	}
}

// Number reads or writes a minimally encoded variable-length integer (LEB128): seven bits per byte, least significant
// first, with the high bit set on every byte but the last.
func Number[T Integer](c *Codec, v *T) {
	if !c.reading {
		c.data = binary.AppendUvarint(c.data, uint64(*v))
		return
	}

	n, size := binary.Uvarint(c.data)
	isMinimal := size == 1 || (size > 1 && c.data[size-1] != 0)
	c.Check(isMinimal)
	c.Check(uint64(T(n)) == n) // the number must fit in T
	c.take(max(size, 0))       // size is negative after an overflow
	if c.err != nil {
		n = 0
	}
	*v = T(n)
}

// Const reads or writes a byte with a fixed value, such as a version.
func (c *Codec) Const(want byte) {
	got := want
	Int(c, 1, &got)
	c.Check(got == want)
}

// Bool reads or writes a boolean as one byte, which must be 0 or 1.
func (c *Codec) Bool(v *bool) {
	var b uint8
	if *v {
		b = 1
	}
	Int(c, 1, &b)
	if c.reading {
		*v = b == 1
	}
	c.Check(b <= 1)
}

// Fixed reads or writes byte slices of known length. Reading fills the given slices.
func (c *Codec) Fixed(parts ...[]byte) {
	for _, part := range parts {
		if c.reading {
			n := copy(part, c.take(len(part)))
			clear(part[n:]) // after an error, the part must read as zeros
		} else {
			c.data = append(c.data, part...)
		}
	}
}

// Bytes reads or writes a byte string with a length prefix of the given size in bytes. Reading returns a copy of the
// input.
func Bytes[T ~string | ~[]byte](c *Codec, size int, v *T) {
	n := c.count(size, len(*v))
	if c.reading {
		*v = T(append([]byte(nil), c.take(n)...))
	} else {
		c.data = append(c.data, *v...)
	}
}

// Large is like Bytes, but meant for long byte strings. Reading returns a slice of the input instead of a copy.
func (c *Codec) Large(size int, v *[]byte) {
	n := c.count(size, len(*v))
	c.Next(n, v)
}

// Next reads or writes exactly n bytes. Reading returns a slice of the input, not a copy.
func (c *Codec) Next(n int, v *[]byte) {
	if c.reading {
		*v = c.take(n)
	} else {
		c.data = append(c.data, *v...)
	}
}

// Rest is like Next, but reading consumes all remaining input.
func (c *Codec) Rest(v *[]byte) { c.Next(len(c.data), v) }

// List reads or writes a list of items, with a count prefix of the given size in bytes.
func List[T any](c *Codec, size int, list *[]T, item func(*T)) {
	n := c.count(size, len(*list))
	Repeat(c, n, list, item)
}

// Repeat reads or writes n items. n may come from untrusted input that contains fewer items than it claims.
func Repeat[T any](c *Codec, n int, list *[]T, item func(*T)) {
	items(c, list, func(i int) bool { return i < n }, item)
}

// Items reads or writes items up to the end of the input. Each item must occupy at least one byte.
func Items[T any](c *Codec, list *[]T, item func(*T)) {
	items(c, list, func(i int) bool { return c.More(i < len(*list)) }, item)
}

// items reads or writes items while more returns true. Reading grows the list one item at a time and stops at the first
// error, so a bogus count can't cause a large allocation.
func items[T any](c *Codec, list *[]T, more func(i int) bool, item func(*T)) {
	if c.reading {
		*list = nil
	}
	for i := 0; more(i) && c.err == nil; i++ {
		if c.reading {
			*list = append(*list, *new(T))
		}
		item(&(*list)[i])
	}
}

// New returns *item. When reading, it first sets *item to a newly allocated value.
func New[T any](c *Codec, item **T) *T {
	if c.reading {
		*item = new(T)
	}
	return *item
}

// count reads or writes a length prefix of size bytes, and returns the length. n is the length to write.
func (c *Codec) count(size, n int) int {
	Int(c, size, &n)
	return n
}
