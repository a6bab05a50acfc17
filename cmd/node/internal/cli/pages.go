package cli

import (
	"context"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// PageSize is the largest page size the API allows.
const PageSize = 500

// AllPages fetches every page from a List method and merges them into a single response.
func AllPages[Req, Res proto.Message](
	ctx context.Context, list func(context.Context, Req) (Res, error), req Req,
) (Res, error) {
	req = proto.CloneOf(req)
	setField(req, "page_size", protoreflect.ValueOfInt32(PageSize))

	var all Res
	for isFirst := true; ; isFirst = false {
		page, err := list(ctx, req)
		if err != nil {
			return page, err
		}

		tokenField := fieldOf(page, "next_page_token")
		next := page.ProtoReflect().Get(tokenField)
		page.ProtoReflect().Clear(tokenField)
		if isFirst {
			all = page
		} else {
			proto.Merge(all, page)
		}

		if next.String() == "" {
			return all, nil
		}
		setField(req, "page_token", next)
	}
}

func fieldOf(m proto.Message, name protoreflect.Name) protoreflect.FieldDescriptor {
	return m.ProtoReflect().Descriptor().Fields().ByName(name)
}

func setField(m proto.Message, name protoreflect.Name, value protoreflect.Value) {
	m.ProtoReflect().Set(fieldOf(m, name), value)
}
