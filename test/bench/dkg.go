package bench

import (
	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
)

// OpMember is all the work that the member with the highest ID does to generate a key.
const OpMember = "dkg-member"

// ceremony is a key generation with all its messages.
type ceremony struct {
	params   *chilldkg.SessionParams
	id       chilldkg.SessionID
	host     []byte // the last member's host secret key
	dealings [][]byte
	opened   []*chilldkg.Dealing
	round    *chilldkg.Round1
	sigs     [][]byte // certificate signatures
}

func hostSecret(i int) []byte { return bytes32("host key %d", i) }

func hostKeys(n int) ([][]byte, error) {
	list := make([][]byte, n)
	for i := range list {
		public, err := chilldkg.HostPubkeyGen(hostSecret(i))
		if err != nil {
			return nil, err
		}
		list[i] = public[:]
	}
	return list, nil
}

func newCeremony(size Size) (*ceremony, error) {
	list, err := hostKeys(size.N)
	if err != nil {
		return nil, err
	}
	c := &ceremony{host: hostSecret(size.N - 1)}
	if c.params, err = chilldkg.NewSessionParams(list, size.T); err != nil {
		return nil, err
	}
	c.id = c.params.SessionID([32]byte(bytes32("ceremony")), 0)
	for i := range size.N {
		d, err := c.params.Deal(hostSecret(i), c.id, bytes32("randomness %d", i))
		if err != nil {
			return nil, err
		}
		c.dealings = append(c.dealings, d)
	}
	if c.opened, err = dealtest.OpenAll(chilldkg.OpenDealing, c.params, c.id, c.dealings); err != nil {
		return nil, err
	}
	if c.round, err = chilldkg.Combine(c.opened); err != nil {
		return nil, err
	}
	for i := range size.N {
		sig, err := c.round.Certify(hostSecret(i), c.dealings[i], bytes32("aux"))
		if err != nil {
			return nil, err
		}
		c.sigs = append(c.sigs, sig[:])
	}
	return c, c.certify(c.round)
}

func (c *ceremony) certify(round *chilldkg.Round1) error {
	eqInput := round.EqInput()
	for i, sig := range c.sigs {
		if err := c.params.VerifyCertSig(i, eqInput, sig); err != nil {
			return err
		}
	}
	return nil
}

func (c *ceremony) deal() error {
	_, err := c.params.Deal(c.host, c.id, bytes32("fresh"))
	return err
}

func (c *ceremony) step2(round *chilldkg.Round1) error {
	_, err := round.Certify(c.host, c.dealings[len(c.dealings)-1], bytes32("aux"))
	return err
}

// member performs all of one participant's work.
func (c *ceremony) member() error {
	if err := c.deal(); err != nil {
		return err
	}
	opened, err := dealtest.OpenAll(chilldkg.OpenDealing, c.params, c.id, c.dealings)
	if err != nil {
		return err
	}
	round, err := chilldkg.Combine(opened)
	if err != nil {
		return err
	}
	if err := c.step2(round); err != nil {
		return err
	}
	return c.certify(round)
}

func dkgCase(size Size) Case {
	inputs := func() (*ceremony, error) { return newCeremony(size) }
	member := func(c *ceremony) Round { return repeat(c.member) }
	return Case{Op: OpMember, Size: size, Impl: Ours, Setup: setup(inputs, member)}
}
