package replay

import (
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// keysSetup is for the stage in package keys. Its parameters are each node's ID and host key.
func keysSetup(params [][]byte) []module.Module {
	members := &keysRoster{cards: make(map[module.MemberID]*membership.Card)}
	for _, node := range dkgParticipants(params) {
		members.cards[node.ID] = &membership.Card{Host: node.HostKey}
	}
	members.keys = keys.New(members, drivetest.Verify)
	return []module.Module{members, members.keys}
}

// A keysRoster stands in for the membership module. Its state is the reconfiguration, which only Restore changes, and
// what the keys module has reported. Any direct operation upgrades the keys module.
type keysRoster struct {
	stateless
	keys  *keys.Module
	cards map[module.MemberID]*membership.Card

	change   membership.Reconfiguration
	ready    uint64
	convicts []module.MemberID
	offenses []string
}

func (r *keysRoster) layout(c *codec.Codec) {
	codec.Int(c, 8, &r.change.Number, &r.change.Change, &r.ready)
	codec.List(c, 1, &r.change.TargetCommittee, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
	codec.List(c, 1, &r.convicts, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
	codec.List(c, 1, &r.offenses, func(offense *string) { codec.Bytes(c, 1, offense) })
}

func (r *keysRoster) Name() string                             { return membership.Name }
func (r *keysRoster) Snapshot() []byte                         { return codec.Write(r.layout) }
func (r *keysRoster) Ready(number uint64)                      { r.ready = number }
func (r *keysRoster) Card(id module.MemberID) *membership.Card { return r.cards[id] }

func (r *keysRoster) Restore(snapshot []byte) error {
	*r = keysRoster{keys: r.keys, cards: r.cards}
	return codec.Parse(snapshot, r.layout)
}

func (r *keysRoster) Apply(env module.Env, _ module.MemberID, _ []byte) error {
	r.keys.Upgrade(env)
	return nil
}

func (r *keysRoster) Reconfiguration() (membership.Reconfiguration, bool) {
	return r.change, len(r.change.TargetCommittee) > 0
}

func (r *keysRoster) Convict(_ module.Env, id module.MemberID, offense string) {
	r.convicts = append(r.convicts, id)
	r.offenses = append(r.offenses, offense)
}
