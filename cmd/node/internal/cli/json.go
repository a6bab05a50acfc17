package cli

import (
	"encoding/json"
	"maps"
	"reflect"

	"google.golang.org/protobuf/proto"
)

// JSONParts is a JSON object whose values may be API messages or slices of them. A nil message is encoded as null,
// and a nil slice as [].
type JSONParts map[string]any

// MarshalJSON encodes messages as the API does.
func (parts JSONParts) MarshalJSON() ([]byte, error) {
	object := make(map[string]json.RawMessage, len(parts))
	for key, part := range parts {
		raw, err := rawJSON(part)
		if err != nil {
			return nil, err
		}
		object[key] = raw
	}
	return json.Marshal(object)
}

// JSONWith returns the JSON object of an API message with extra fields. Commands use it for values that their text
// output computes or fetches separately.
func JSONWith(m proto.Message, extra JSONParts) json.Marshaler { return extendedMessage{m, extra} }

type extendedMessage struct {
	message proto.Message
	extra   JSONParts
}

func (e extendedMessage) MarshalJSON() ([]byte, error) {
	body, err := jsonOf(e.message)
	if err != nil {
		return nil, err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(body), &fields); err != nil {
		return nil, err
	}

	parts := make(JSONParts)
	for key, value := range fields {
		parts[key] = value
	}
	maps.Copy(parts, e.extra)
	return parts.MarshalJSON()
}

func rawJSON(v any) (json.RawMessage, error) {
	if m, ok := v.(proto.Message); ok && !m.ProtoReflect().IsValid() {
		return json.RawMessage("null"), nil
	}

	list := reflect.ValueOf(v)
	if list.Kind() != reflect.Slice || list.Type().Elem().Kind() == reflect.Uint8 {
		body, err := jsonOf(v)
		return json.RawMessage(body), err
	}
	items := make([]json.RawMessage, list.Len())
	for i := range items {
		item, err := rawJSON(list.Index(i).Interface())
		if err != nil {
			return nil, err
		}
		items[i] = item
	}
	return json.Marshal(items)
}

// Facts converts the rows of [Fields] to the label and text pairs that the API uses in previews. Like Fields, it omits
// rows without a value.
func Facts(rows [][2]string) []JSONParts {
	var facts []JSONParts
	for _, row := range rows {
		if row[1] != "" {
			facts = append(facts, JSONParts{"label": row[0], "text": row[1]})
		}
	}
	return facts
}
