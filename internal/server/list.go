package server

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols/module"
)

const tagQuery = "frostfed/v1/server/page token"

const (
	defaultPageSize = 50
	maxPageSize     = 500

	// maxPageBytes ends a page early once it is this large. Most gRPC clients refuse a message of more than 4 MiB.
	maxPageBytes = 2 << 20
)

// A listRequest is the request of any List call.
type listRequest interface {
	GetPageSize() int32
	GetPageToken() string
	GetFilter() string
}

// A page collects the response of a List call (AIP-158).
//
// A token holds the cursor of the first item that did not fit. The cursor is not an offset, so items that come or go
// between two calls never make the caller miss or repeat another item. A token also survives a restart.
type page[T proto.Message] struct {
	size        int
	filter      filter
	from        string // the cursor in the request's token; empty for the first page
	tokenPrefix string // what all tokens of this listing begin with

	items []T
	bytes int
	next  string // the token of the next page; empty until the page is full
}

// noScope is the scope of a listing that has no parameters but its filter.
const noScope = ""

// newPage checks a request, whose filter may use the given fields of T. scope stands for any other parameters that
// define the listing, such as its parent resource or its order. A cursor makes sense only within its listing, so each
// token begins with a hash of the type, the scope and the filter, and other listings refuse it.
func newPage[T proto.Message](request listRequest, scope string, fields ...string) (*page[T], error) {
	if request.GetPageSize() < 0 {
		return nil, invalid("page_size is negative")
	}
	var item T
	descriptor := item.ProtoReflect().Descriptor()
	f, err := parseFilter(request.GetFilter(), descriptor, fields...)
	if err != nil {
		return nil, err
	}

	sum := module.Sum(tagQuery, []byte(string(descriptor.FullName())+"\n"+scope+"\n"+request.GetFilter()))
	size := min(int(cmp.Or(request.GetPageSize(), defaultPageSize)), maxPageSize)
	p := &page[T]{size: size, filter: f, tokenPrefix: string(sum[:8])}

	if token := request.GetPageToken(); token != "" {
		raw, err := base64.RawURLEncoding.DecodeString(token)
		from, isOurs := strings.CutPrefix(string(raw), p.tokenPrefix)
		if err != nil || !isOurs {
			return nil, errPageToken
		}
		p.from = from
	}
	return p, nil
}

var errPageToken = invalid("page_token does not come from a call with the same collection and filter")

// position returns the cursor of a listing whose cursors are decimal numbers. It is 0 for the first page.
func (p *page[T]) position() (uint64, error) {
	position, err := strconv.ParseUint(cmp.Or(p.from, "0"), 10, 63)
	if err != nil {
		return 0, errPageToken
	}
	return position, nil
}

// positionCursor returns the cursor that [page.position] parses.
func positionCursor(position uint64) string { return strconv.FormatUint(position, 10) }

// add offers the next item, and reports whether the page has room for more.
func (p *page[T]) add(cursor string, item T) bool {
	if !p.filter.matches(item) {
		return true
	}
	if len(p.items) == p.size || p.bytes >= maxPageBytes {
		p.continueAt(cursor)
		return false
	}
	p.items = append(p.items, item)
	p.bytes += proto.Size(item)
	return true
}

// fillPage offers the items of a list that the member returns in pages of its own, and whose cursors are numbers. fetch
// returns a page from a cursor on. convert returns an element as an item, with the cursor from which fetch continues
// after that element.
func fillPage[S any, T proto.Message](
	p *page[T], fetch func(from uint64, limit int) (member.Page[S], error), convert func(S) (item T, next uint64),
) error {
	from, err := p.position()
	if err != nil {
		return err
	}

	// One item more than fits shows whether there is a next page. Further fetches replace what the filter has dropped.
	for limit := p.size + 1; ; limit = member.MaxPage {
		fetched, err := fetch(from, limit)
		if err != nil {
			return err
		}
		for _, element := range fetched.Items {
			item, next := convert(element)
			if !p.add(positionCursor(from), item) {
				return nil
			}
			from = next
		}
		if !fetched.More {
			return nil
		}
	}
}

// continueAt sets the token of the next page.
func (p *page[T]) continueAt(cursor string) {
	p.next = base64.RawURLEncoding.EncodeToString([]byte(p.tokenPrefix + cursor))
}

// addByName offers a whole collection, whose cursors are the names.
func (p *page[T]) addByName(items []T, name func(T) string) {
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	for _, item := range items {
		if name(item) < p.from {
			continue
		}
		if !p.add(name(item), item) {
			return
		}
	}
}
