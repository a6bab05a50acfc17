// Package strictjson reads JSON that grants authority, and must therefore be understood completely or refused.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"unicode/utf8"
)

// Object decodes one JSON object. fields maps each name that may occur to a pointer for its value.
//
// Unlike [json.Unmarshal], it refuses a name that is unknown, repeated or in another case. In nested objects it refuses
// only unknown names. After an error the values may be partly written.
func Object(text []byte, fields map[string]any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	first, _ := decoder.Token() // After an error the token is nil, which is refused too.
	if first != json.Delim('{') || !utf8.Valid(text) || !json.Valid(text) {
		return errors.New("the text is not one JSON object")
	}

	unread := maps.Clone(fields)
	for decoder.More() {
		token, _ := decoder.Token() // The text is valid.
		name, _ := token.(string)
		if unread[name] == nil {
			return fmt.Errorf("unknown or repeated field %.40q", name)
		}
		if err := decoder.Decode(unread[name]); err != nil {
			return fmt.Errorf("field %q: %w", name, err)
		}
		delete(unread, name)
	}
	return nil
}
