package archive

import (
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Committee contains the details of a past committee that the replicated state doesn't keep. Its slice must not be
// modified.
type Committee struct {
	Number  uint32
	Members []Node

	// Start is when this member saw the committee take over, or 0.
	Start protocols.UnixMilli
}

// Committee returns a committee that this member saw take over.
func (a *Archive) Committee(number uint32) (Committee, bool) {
	if c := a.committees[number]; c != nil {
		return *c, true
	}
	return Committee{}, false
}

func (a *Archive) noteCommittee(date protocols.UnixMilli, committee module.Committee) {
	c := &Committee{Number: committee.Number, Members: xslices.Map(committee.Members, a.node), Start: date}
	a.committees[c.Number] = c
	a.write(fmt.Sprintf("%s%08x", committeePrefix, c.Number), codec.Write(c.layout))
}

func (m *Committee) layout(c *codec.Codec) {
	codec.Int(c, 4, &m.Number)
	codec.List(c, 1, &m.Members, func(n *Node) { n.layout(c) })
	codec.Int(c, 8, &m.Start)
}
