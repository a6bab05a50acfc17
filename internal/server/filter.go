package server

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A filter is the part of AIP-160 that the API supports: equalities joined by AND, each about another field.
//
//	state = STATE_OPEN AND module = "keys"
type filter map[string]condition // by the field's path

type condition struct {
	path  []protoreflect.FieldDescriptor // from the filtered message to a scalar
	value protoreflect.Value
}

// conditionSyntax matches the first condition, and the AND after it if more follows.
var conditionSyntax = regexp.MustCompile(`^([a-z_.]+)\s*=\s*("(?:[^"\\]|\\.)*"|[^\s"]+)(?:$|\s+AND\s+)`)

// parseFilter reads a filter for a type of message. fields lists the paths that it may use.
func parseFilter(text string, message protoreflect.MessageDescriptor, fields ...string) (filter, error) {
	f := make(filter)
	for text = strings.TrimSpace(text); text != ""; {
		match := conditionSyntax.FindStringSubmatch(text)
		if match == nil {
			return nil, invalid(`filter: %.40q does not have the form field = value AND field = "value"`, text)
		}
		name, literal := match[1], match[2]
		if _, isRepeated := f[name]; isRepeated || !slices.Contains(fields, name) {
			return nil, invalid("filter: only the fields %s are allowed, each once", strings.Join(fields, ", "))
		}

		path := pathOf(message, name)
		value, ok := valueOf(path[len(path)-1], literal)
		if !ok {
			return nil, invalid("filter: %.40s is not a value of the field %s", literal, name)
		}
		f[name] = condition{path, value}
		text = text[len(match[0]):]
	}
	return f, nil
}

// pathOf resolves a dotted name such as "author.name". The message must have that field.
func pathOf(message protoreflect.MessageDescriptor, name string) []protoreflect.FieldDescriptor {
	var path []protoreflect.FieldDescriptor
	for step := range strings.SplitSeq(name, ".") {
		field := message.Fields().ByName(protoreflect.Name(step))
		path = append(path, field)
		message = field.Message()
	}
	return path
}

// valueOf converts a literal for a field that is an enum, a bool, an int32 or a string.
func valueOf(field protoreflect.FieldDescriptor, literal string) (protoreflect.Value, bool) {
	if strings.HasPrefix(literal, `"`) {
		var err error
		if literal, err = strconv.Unquote(literal); err != nil {
			return protoreflect.Value{}, false
		}
	}

	kind := field.Kind()
	switch {
	case field.Enum() != nil:
		value := field.Enum().Values().ByName(protoreflect.Name(literal))
		if value == nil || value.Number() == 0 {
			return protoreflect.Value{}, false
		}
		return protoreflect.ValueOfEnum(value.Number()), true
	case kind == protoreflect.BoolKind:
		return protoreflect.ValueOfBool(literal == "true"), literal == "true" || literal == "false"
	case kind == protoreflect.Int32Kind:
		n, err := strconv.ParseInt(literal, 10, 32)
		return protoreflect.ValueOfInt32(int32(n)), err == nil && n >= 0
	}
	return protoreflect.ValueOfString(literal), true
}

// text returns the value that the filter requires of a string field, or "" if it has no such condition.
func (f filter) text(path string) string {
	if c, ok := f[path]; ok {
		return c.value.String()
	}
	return ""
}

// is reports whether the filter requires a value of a bool or an enum.
func (f filter) is(path string, value protoreflect.Value) bool {
	c, ok := f[path]
	return ok && c.value.Equal(value)
}

// allows reports whether a value of a field meets the filter.
func (f filter) allows(path string, value protoreflect.Value) bool {
	_, ok := f[path]
	return !ok || f.is(path, value)
}

// matches reports whether a message meets all conditions.
func (f filter) matches(m proto.Message) bool {
	for _, c := range f {
		value := protoreflect.ValueOfMessage(m.ProtoReflect())
		for _, field := range c.path {
			value = value.Message().Get(field)
		}
		if !value.Equal(c.value) {
			return false
		}
	}
	return true
}
