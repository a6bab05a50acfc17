package cli

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// jsonOf encodes a command's result. API messages at any depth are encoded as they are in the API. A nil message is
// encoded as null, and a nil slice as [].
func jsonOf(v any) ([]byte, error) {
	messages := json.MarshalFunc[proto.Message](protojson.MarshalOptions{EmitDefaultValues: true}.Marshal)
	return json.Marshal(v, json.WithMarshalers(messages), json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
}

// JSONParts is a JSON object whose values may be API messages or slices of them.
type JSONParts map[string]any

// JSONWith returns the JSON object of v, which may be nil, with extra fields. Commands use it for values that their
// text output computes or fetches separately.
func JSONWith(v any, extra JSONParts) json.Marshaler { return extendedObject{v, extra} }

type extendedObject struct {
	base  any
	extra JSONParts
}

func (e extendedObject) MarshalJSON() ([]byte, error) {
	body, err := jsonOf(e.base)
	if err != nil {
		return nil, err
	}
	var fields map[string]jsontext.Value
	if err := json.Unmarshal(body, &fields); err != nil {
		return nil, err
	}

	parts := make(JSONParts)
	for key, value := range fields {
		parts[key] = value
	}
	maps.Copy(parts, e.extra)
	return jsonOf(parts)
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
