// Package codec writes and reads binary formats. The form of a value stands once, in a function that names
// its parts in order, and the same function does both. So whatever is read is written again as the same bytes.
//
//	func (p *point) form(c *codec.Codec) {
//		codec.Int(c, 2, &p.x)
//		codec.Bytes(c, 1, &p.name)
//		c.Check(p.x > 0)
//	}
//
//	raw := codec.Write(p.form)
//	ok := codec.Read(raw, p.form)
//
// Integers are big-endian.
package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Errors of Parse.
var (
	ErrShort = errors.New("it ends too early")
	ErrLong  = errors.New("something follows its end")
	ErrValue = errors.New("a part has changed, or another version wrote it")
)

// Codec either writes or reads. After the first mistake in what it reads all that follows is zero or empty.
type Codec struct {
	data    []byte // what was written, or what is left to read
	reading bool
	err     error // the first mistake
}

// Write returns what a form writes.
func Write(form func(*Codec)) []byte { return Append(make([]byte, 0, 128), form) } // room for most messages

// Append returns data and what a form writes after it. It saves time if data has room for that.
func Append(data []byte, form func(*Codec)) []byte {
	c := Codec{data: data}
	form(&c)
	return c.data
}

// Read reports whether data is what a form writes, and nothing else. It needs no more memory than data has, but for
// what Go adds to each item of a list.
func Read(data []byte, form func(*Codec)) bool { return Parse(data, form) == nil }

// Parse is Read for what people keep in files: it says what is wrong.
func Parse(data []byte, form func(*Codec)) error {
	c := Codec{data: data, reading: true}
	form(&c)
	c.end()
	return c.err
}

func (c *Codec) fail(err error) {
	if c.err == nil {
		c.err = err
	}
}

// end refuses what is left.
func (c *Codec) end() {
	if len(c.data) > 0 {
		c.fail(ErrLong)
	}
}

// Reading reports whether the codec reads.
func (c *Codec) Reading() bool { return c.reading }

// Check refuses what is read unless ok. It does not look at what is written.
func (c *Codec) Check(ok bool) {
	if c.reading && !ok {
		c.fail(ErrValue)
	}
}

// More reports whether an optional trailing part is present. When writing, it returns there. When reading, it reports
// whether any data is left.
func (c *Codec) More(there bool) bool {
	if c.reading {
		return c.err == nil && len(c.data) > 0
	}
	return there
}

// take returns the next n bytes, or none if there are fewer.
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

// Integer is what Int writes.
type Integer interface {
	~int | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// Int is integers of that many bytes each.
func Int[T Integer](c *Codec, size int, values ...*T) {
	for _, v := range values {
		if !c.reading {
			for i := size - 1; i >= 0; i-- {
				c.data = append(c.data, byte(uint64(*v)>>(8*i)))
			}
			continue
		}
		var n uint64
		for _, b := range c.take(size) {
			n = n<<8 | uint64(b)
		}
		*v = T(n)
	}
}

// Number is an integer in as few bytes as it needs: seven bits in each byte, the lowest first, and the highest bit set
// in all but the last.
func Number[T Integer](c *Codec, v *T) {
	if !c.reading {
		c.data = binary.AppendUvarint(c.data, uint64(*v))
		return
	}
	n, size := binary.Uvarint(c.data)
	c.Check(size == 1 || size > 1 && c.data[size-1] != 0)
	c.Check(uint64(T(n)) == n)
	if c.take(max(size, 0)); c.err != nil {
		n = 0
	}
	*v = T(n)
}

// Const is a byte that never changes, as a version.
func (c *Codec) Const(want byte) {
	got := want
	Int(c, 1, &got)
	c.Check(got == want)
}

// Bool is a byte, 0 or 1.
func (c *Codec) Bool(v *bool) {
	var b uint8
	if *v {
		b = 1
	}
	if Int(c, 1, &b); c.reading {
		*v = b == 1
	}
	c.Check(b <= 1)
}

// Fixed is bytes whose number is known. It fills in the parts that it reads.
func (c *Codec) Fixed(parts ...[]byte) {
	for _, part := range parts {
		if c.reading {
			clear(part[copy(part, c.take(len(part))):])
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

// Large is Bytes for many of them: what is read is no copy.
func (c *Codec) Large(size int, v *[]byte) { c.Next(c.count(size, len(*v)), v) }

// Next reads or writes exactly n bytes. Reading returns a slice of the input, not a copy.
func (c *Codec) Next(n int, v *[]byte) {
	if c.reading {
		*v = c.take(n)
	} else {
		c.data = append(c.data, *v...)
	}
}

// Rest is Next for all bytes that are left.
func (c *Codec) Rest(v *[]byte) { c.Next(len(c.data), v) }

// Sized is a part after the number of its bytes, which takes that many bytes itself. Inside it the end of the part is
// the end.
func (c *Codec) Sized(size int, part func()) {
	if c.reading {
		inner := c.take(c.count(size, 0))
		after := c.data
		c.data = inner
		part()
		c.end()
		c.data = after
		return
	}
	start := len(c.data)
	c.count(size, 0)
	part()
	number := Codec{data: c.data[:start]}
	number.count(size, len(c.data)-start-size)
}

// List is items after their number, which takes that many bytes.
func List[T any](c *Codec, size int, list *[]T, item func(*T)) {
	Repeat(c, c.count(size, len(*list)), list, item)
}

// Repeat is n items. Of what a number in front promises there may be fewer to read.
func Repeat[T any](c *Codec, n int, list *[]T, item func(*T)) {
	items(c, list, func(i int) bool { return i < n }, item)
}

// Items is items up to the end. Each takes a byte or more.
func Items[T any](c *Codec, list *[]T, item func(*T)) {
	items(c, list, func(i int) bool { return c.More(i < len(*list)) }, item)
}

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

// New returns what an item points to. To read, that is a new value.
func New[T any](c *Codec, item **T) *T {
	if c.reading {
		*item = new(T)
	}
	return *item
}

func (c *Codec) count(size, n int) int {
	if !c.reading && n>>(8*size) != 0 {
		panic(fmt.Sprintf("codec: %d does not fit into %d bytes", n, size)) // callers check what others can make long
	}
	Int(c, size, &n)
	return n
}
