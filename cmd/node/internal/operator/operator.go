// Package operator holds the steps of an operator that take several calls of a member's API: reading all pages of a
// list, and waiting for a state.
package operator

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/frostfed/frostfed/internal/base/repeat"
)

// pageSize is the largest page that the API serves.
const pageSize = 500

// All calls a List method for one page after another, and returns one response with the items of all pages.
func All[Req, Res proto.Message](ctx context.Context, list func(context.Context, Req) (Res, error), req Req) (
	all Res, err error,
) {
	req = proto.CloneOf(req)
	set(req, "page_size", protoreflect.ValueOfInt32(pageSize))
	for isFirst := true; ; isFirst = false {
		page, err := list(ctx, req)
		if err != nil {
			return page, err
		}
		next := page.ProtoReflect().Get(field(page, "next_page_token"))
		page.ProtoReflect().Clear(field(page, "next_page_token"))
		if isFirst {
			all = page
		} else {
			proto.Merge(all, page)
		}
		if next.String() == "" {
			return all, nil
		}
		set(req, "page_token", next)
	}
}

func field(m proto.Message, name protoreflect.Name) protoreflect.FieldDescriptor {
	return m.ProtoReflect().Descriptor().Fields().ByName(name)
}

func set(m proto.Message, name protoreflect.Name, value protoreflect.Value) {
	m.ProtoReflect().Set(field(m, name), value)
}

// Poll calls check until it is done, it fails, or ctx ends. The pauses grow from 20 ms to half a second.
func Poll(ctx context.Context, check func() (done bool, err error)) error {
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		if done, err := check(); done || err != nil {
			return err
		}
		if !repeat.Pause(ctx, pause) {
			return ctx.Err()
		}
	}
}
