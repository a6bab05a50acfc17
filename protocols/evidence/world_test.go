package evidence

import (
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/module"
)

// All tests use one federation of four members with real keys.
const (
	size      = 4
	threshold = 3
	culprit   = 1
	victim    = 2
)

var (
	federation = module.Hash(bytes32("federation"))
	members    = newMembers()
	ids        = xslices.Map(members, func(m member) module.MemberID { return m.ID })
	committee  = module.NewCommittee(federation, 5, ids)
	ceremony   = Ceremony{
		Federation:   federation,
		Number:       7,
		Participants: xslices.Map(members, func(m member) Participant { return m.Participant }),
	}
)

type member struct {
	Participant
	identity   ed25519.PrivateKey
	hostSecret []byte
}

func newMembers() []member {
	var list []member
	for i := range size {
		m := member{identity: ed25519.NewKeyFromSeed(bytes32("identity ", i)), hostSecret: bytes32("host ", i)}
		m.ID = protocols.IDOf(ed25519.PublicKey(m.identity[ed25519.SeedSize:]))
		m.HostKey = must.Get(chilldkg.HostPubkeyGen(m.hostSecret))
		list = append(list, m)
	}
	return list
}

func (m member) sign(preimage []byte) ([64]byte, error) {
	return [64]byte(ed25519.Sign(m.identity, preimage)), nil
}

// echo returns a broadcast machine of this member in the ceremony.
func (m member) echo(among ...module.MemberID) *echo.Machine {
	return must.Get(echo.New(echo.Config{
		Ceremony: ceremony.ID(),
		Self:     m.ID,
		Members:  among,
		Sign:     m.sign,
		Verify:   protocols.VerifyIdentity,
		Admit:    func(protocols.NodeID, string) bool { return true },
	}))
}

func bytes32(label ...any) []byte {
	hash := sha256.Sum256(fmt.Append(nil, label...))
	return hash[:]
}
