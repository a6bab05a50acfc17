package standin

import (
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/protocols/module"
)

// A MapOwner stands in for a module that keeps its state in a blobmap.Map.
type MapOwner struct {
	inert
	*blobmap.Map[[]byte]
	seen transcript
}

// NewMapOwner returns a module with an empty map.
func NewMapOwner() *MapOwner {
	return &MapOwner{Map: blobmap.WithLayout(func(value *[]byte, c *codec.Codec) { c.Rest(value) })}
}

// Name implements [module.Module].
func (*MapOwner) Name() string { return "map" }

// Apply executes an operation of the form VERB "KEY" SIZE.
func (m *MapOwner) Apply(_ module.Env, _ module.MemberID, directOp []byte) error {
	var verb, key string
	var size int
	if _, err := fmt.Sscanf(string(directOp), "%s %q %d", &verb, &key, &size); err != nil {
		return err
	}

	switch verb {
	case "set":
		m.Set(key, make([]byte, size))
	case "delete":
		m.Delete(key)
	case "clear": // deletes the keys with a prefix
		for found := range m.Prefix(key) {
			m.Delete(found)
		}
	case "shift": // adds or deletes an item behind the loop, and adds one ahead of it
		for found, value := range m.From(key) {
			m.seen.note(found, len(value))
			if len(value) < size {
				m.Delete(key)
			} else if len(value) > size {
				m.Set("", value)
				m.Set(found+"+", make([]byte, size))
			}
		}
	default:
		return errUnsupported
	}

	value, ok := m.Get(key)
	m.seen.note(len(value), ok, m.Len())
	return nil
}

// Snapshot implements [module.Module].
func (m *MapOwner) Snapshot() []byte {
	blobs := m.Blobs()
	return codec.Write(func(c *codec.Codec) { m.layout(c, &blobs) })
}

// Restore implements [module.Module].
func (m *MapOwner) Restore(snapshot []byte) error {
	var blobs []module.Hash
	err := codec.Parse(snapshot, func(c *codec.Codec) { m.layout(c, &blobs) })
	m.Map.Restore(blobs)
	return err
}

func (m *MapOwner) layout(c *codec.Codec, blobs *[]module.Hash) {
	c.Fixed(m.seen[:])
	codec.Items(c, blobs, func(hash *module.Hash) { c.Fixed(hash[:]) })
}
