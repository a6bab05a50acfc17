package rpc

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

	// MaxPageSize is the maximum number of items in a response.
	MaxPageSize = 500

	// maxPageBytes is the size at which a page ends early. Most gRPC clients reject messages larger than 4 MiB.
	maxPageBytes = 2 << 20
)

// A ListRequest is the request message for any List call.
type ListRequest interface {
	GetPageSize() int32
	GetPageToken() string
	GetFilter() string
}

// A Page builds the response to a List call (AIP-158).
//
// A page token contains the cursor of the first item that didn't fit. Cursors aren't offsets, so adding or removing
// items between calls never causes other items to be skipped or repeated. Tokens also remain valid across restarts.
type Page[T proto.Message] struct {
	Size        int
	Filter      Filter
	From        string // cursor from the request's token; empty for the first page
	tokenPrefix string // prefix shared by all tokens for this listing

	Items   []T
	cursors []string // one per item
	bytes   int
	Next    string // next page's token; empty until the page is full
}

// NoScope is the scope for a listing whose only parameter is its filter.
const NoScope = ""

// NewPage validates a request, whose filter may use the given fields of T. scope represents any other parameters that
// define the listing, such as its parent resource or sort order. A cursor is only meaningful within its listing, so
// each token starts with a hash of the type, scope and filter, and other listings reject it.
func NewPage[T proto.Message](request ListRequest, scope string, fields ...string) (*Page[T], error) {
	if request.GetPageSize() < 0 {
		return nil, Invalid("page_size is negative")
	}
	var item T
	descriptor := item.ProtoReflect().Descriptor()
	f, err := ParseFilter(request.GetFilter(), descriptor, fields...)
	if err != nil {
		return nil, err
	}

	sum := module.Sum(tagQuery, []byte(string(descriptor.FullName())+"\n"+scope+"\n"+request.GetFilter()))
	size := min(int(cmp.Or(request.GetPageSize(), defaultPageSize)), MaxPageSize)
	p := &Page[T]{Size: size, Filter: f, tokenPrefix: string(sum[:8])}

	if token := request.GetPageToken(); token != "" {
		raw, err := base64.RawURLEncoding.DecodeString(token)
		from, isOurs := strings.CutPrefix(string(raw), p.tokenPrefix)
		if err != nil || !isOurs {
			return nil, ErrPageToken
		}
		p.From = from
	}
	return p, nil
}

// ErrPageToken is returned for a page token that's malformed or belongs to another listing.
var ErrPageToken = Invalid("page_token must come from a call with the same collection and filter")

// Position parses the request's cursor as a decimal number. It returns 0 for the first page.
func (p *Page[T]) Position() (uint64, error) {
	position, err := strconv.ParseUint(cmp.Or(p.From, "0"), 10, 63)
	if err != nil {
		return 0, ErrPageToken
	}
	return position, nil
}

// PositionCursor returns the cursor that [Page.Position] parses.
func PositionCursor(position uint64) string { return strconv.FormatUint(position, 10) }

// Add appends item if it matches the filter. If it matches but the page is full, Add sets the next page token to cursor
// instead and returns false.
func (p *Page[T]) Add(cursor string, item T) bool {
	if !p.Filter.Matches(item) {
		return true
	}
	if len(p.Items) == p.Size || p.bytes >= maxPageBytes {
		p.ContinueAt(cursor)
		return false
	}
	p.Items = append(p.Items, item)
	p.cursors = append(p.cursors, cursor)
	p.bytes += proto.Size(item)
	return true
}

// Trim ends the page early if its items have grown too large since they were added.
func (p *Page[T]) Trim() {
	p.bytes = 0
	for i, item := range p.Items {
		if p.bytes >= maxPageBytes {
			p.Items = p.Items[:i]
			p.ContinueAt(p.cursors[i])
			return
		}
		p.bytes += proto.Size(item)
	}
}

// FillPage fills p from a list that the member paginates using numeric cursors. fetch returns the elements starting at
// a cursor. convert turns an element into an item, and also returns the cursor that fetch needs to continue after it.
func FillPage[S any, T proto.Message](
	p *Page[T], fetch func(from uint64, limit int) (member.Page[S], error), convert func(S) (item T, next uint64),
) error {
	from, err := p.Position()
	if err != nil {
		return err
	}

	// Fetch one extra item to find out whether there's a next page. Later fetches make up for filtered items.
	for limit := p.Size + 1; ; limit = member.MaxPage {
		fetched, err := fetch(from, limit)
		if err != nil {
			return err
		}
		for _, element := range fetched.Items {
			item, next := convert(element)
			if !p.Add(PositionCursor(from), item) {
				return nil
			}
			from = next
		}
		if !fetched.More {
			return nil
		}
	}
}

// ContinueAt sets the next page token to resume at cursor.
func (p *Page[T]) ContinueAt(cursor string) {
	p.Next = base64.RawURLEncoding.EncodeToString([]byte(p.tokenPrefix + cursor))
}

// AddByName sorts a complete collection by name and fills the page from it, using names as cursors.
func (p *Page[T]) AddByName(items []T, name func(T) string) {
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	for _, item := range items {
		if name(item) < p.From {
			continue
		}
		if !p.Add(name(item), item) {
			return
		}
	}
}
