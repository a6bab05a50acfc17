package server

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// strictJSON is the server's JSON codec. Unlike Connect's own codec it refuses unknown fields, so that a misspelt
// "requestId" cannot go unnoticed. It writes zeros and empty lists, so that scripts need not guess what is missing.
type strictJSON struct{ name string }

func (c strictJSON) Name() string { return c.name }

func (strictJSON) Marshal(message any) ([]byte, error) {
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", message)
	}
	return protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m)
}

func (strictJSON) Unmarshal(data []byte, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	if err := protojson.Unmarshal(data, m); err != nil {
		return err
	}
	return checkKnown(m) // protojson accepts any number for an enum.
}

// strictProto is the server's binary codec. Unlike Connect's own codec it refuses unknown fields.
type strictProto struct{}

func (strictProto) Name() string { return "proto" }

func (strictProto) Marshal(message any) ([]byte, error) {
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", message)
	}
	return proto.Marshal(m)
}

func (strictProto) Unmarshal(data []byte, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	if err := proto.Unmarshal(data, m); err != nil {
		return err
	}
	return checkKnown(m)
}

// checkKnown returns an error if a request has an unknown field or enum value, at any depth. A client of a later
// release may use either to restrict its request, so ignoring it could grant more than the client has meant.
func checkKnown(request proto.Message) error {
	const advice = "upgrade the member, or leave it out"
	return protorange.Range(request.ProtoReflect(), func(p protopath.Values) error {
		last := p.Index(-1)
		if last.Step.Kind() == protopath.UnknownAccessStep {
			return fmt.Errorf("unknown field in %v; %s", p.Path[:p.Len()-1], advice)
		}

		number, isEnum := last.Value.Interface().(protoreflect.EnumNumber)
		if !isEnum {
			return nil
		}

		field := last.Step.FieldDescriptor()
		if field == nil { // The value is an element of a list. The API has no maps.
			field = p.Index(-2).Step.FieldDescriptor()
		}
		if field.Enum().Values().ByNumber(number) == nil {
			return fmt.Errorf("unknown value %d in %v; %s", number, p.Path, advice)
		}
		return nil
	})
}

// makePrintable applies printable to the strings of a response. Other members have chosen some of them, and a single
// string that is not UTF-8 would keep a whole page from being encoded. The API has no maps.
func makePrintable(m protoreflect.Message) {
	m.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		isMessage := field.Message() != nil
		switch {
		case isMessage && field.IsList():
			for i := range value.List().Len() {
				makePrintable(value.List().Get(i).Message())
			}
		case isMessage:
			makePrintable(value.Message())
		case field.Kind() == protoreflect.StringKind && field.IsList():
			for i := range value.List().Len() {
				value.List().Set(i, protoreflect.ValueOfString(printable(value.List().Get(i).String())))
			}
		case field.Kind() == protoreflect.StringKind:
			m.Set(field, protoreflect.ValueOfString(printable(value.String())))
		}
		return true
	})
}

// printable replaces invalid UTF-8, and characters that could control a terminal, by U+FFFD.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

// lastDate is the last millisecond of the year 9999, where timestamps end.
const lastDate = 253402300799999

// timestamp converts Unix milliseconds, and 0 to nil. It clamps a date that has no timestamp, as a faulty member can
// choose any deadline.
func timestamp(date int64) *timestamppb.Timestamp {
	if date == 0 {
		return nil
	}
	return timestamppb.New(time.UnixMilli(min(max(date, 0), lastDate)))
}

// enumOf returns the value of an enum that is called prefix followed by name in upper case, or 0 if there is none.
func enumOf[E interface {
	~int32
	protoreflect.Enum
}](prefix, name string) E {
	value := E(0).Descriptor().Values().ByName(protoreflect.Name(prefix + strings.ToUpper(name)))
	if value == nil {
		return 0
	}
	return E(value.Number())
}
