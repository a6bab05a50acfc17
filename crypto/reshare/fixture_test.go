//go:build !toygroup

package reshare

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var allSuites = append([]Suite{Bitcoin}, rfc9591.Suites()...)

func eachSuite(t *testing.T, test func(*testing.T, Suite)) {
	for _, suite := range allSuites {
		name := suite.String()
		if suite == Bitcoin {
			name = "bitcoin"
		}
		t.Run(name, func(t *testing.T) { test(t, suite) })
	}
}

func bytes32(label ...any) []byte {
	hash := sha256.Sum256(fmt.Append(nil, label...))
	return hash[:]
}

// A committee holds all of its members' secrets.
type committee struct {
	suite       Suite
	number      uint32
	t           int
	hostSecrets [][]byte
	keys        []Key
	shares      [][][]byte // by member and then by key
}

// newCommittee returns a committee without keys. Committees with different numbers overlap in some of their members.
func newCommittee(suite Suite, number uint32, t, n int) *committee {
	c := &committee{suite: suite, number: number, t: t, shares: make([][][]byte, n)}
	for i := range n {
		c.hostSecrets = append(c.hostSecrets, bytes32("host ", int(number)+i))
	}
	return c
}

func (c *committee) hostKeys() (keys [][33]byte) {
	for _, secret := range c.hostSecrets {
		keys = append(keys, must.Get(chilldkg.HostPubkeyGen(secret)))
	}
	return keys
}

// generateKey adds a key by running the suite's real key generation.
func (c *committee) generateKey() {
	var hostKeys [][]byte
	for _, key := range c.hostKeys() {
		hostKeys = append(hostKeys, key[:])
	}
	hosts := must.Get(chilldkg.NewSessionParams(hostKeys, c.t))

	var id chilldkg.SessionID
	deal := hosts.Deal
	if c.suite != Bitcoin {
		deal = must.Get(rfc9591.NewParams(c.suite, hosts)).Deal
	}
	var dealings [][]byte
	for _, secret := range c.hostSecrets {
		dealings = append(dealings, must.Get(deal(secret, id, bytes32("key ", c.number, len(c.keys)))))
	}

	var round interface {
		EqInput() []byte
		Certify(hostSecret, dealing, aux []byte) ([64]byte, error)
	}
	if c.suite == Bitcoin {
		opened := must.Get(dealtest.OpenAll(chilldkg.OpenDealing, hosts, id, dealings))
		round = must.Get(chilldkg.Combine(opened))
	} else {
		params := must.Get(rfc9591.NewParams(c.suite, hosts))
		opened := must.Get(dealtest.OpenAll(rfc9591.OpenDealing, params, id, dealings))
		round = must.Get(rfc9591.Combine(opened))
	}

	recoveryData := round.EqInput()
	for i, secret := range c.hostSecrets {
		sig := must.Get(round.Certify(secret, dealings[i], bytes32("aux")))
		recoveryData = append(recoveryData, sig[:]...)
	}

	for i, secret := range c.hostSecrets {
		key, share := recoverKey(c.suite, secret, recoveryData)
		c.shares[i] = append(c.shares[i], share)
		if i == 0 {
			c.keys = append(c.keys, key)
		}
	}
}

func recoverKey(suite Suite, hostSecret, recoveryData []byte) (Key, []byte) {
	if suite == Bitcoin {
		out, _, err := chilldkg.Recover(hostSecret, recoveryData)
		return FromChillDKG(must.Get(out, err))
	}
	out, _, err := rfc9591.Recover(hostSecret, recoveryData)
	return FromRFC9591(must.Get(out, err))
}

// A handover is a session between two committees.
type handover struct {
	*Session
	params   Params
	from, to *committee
}

func (c *committee) handOver(t, n int) *handover {
	h := &handover{from: c, to: newCommittee(c.suite, c.number+1, t, n)}
	h.params = Params{
		Suite:        c.suite,
		Federation:   [32]byte{1},
		Ceremony:     h.to.number,
		OldThreshold: c.t,
		Keys:         c.keys,
		NewThreshold: t,
		Receivers:    h.to.hostKeys(),
	}
	h.Session = must.Get(NewSession(h.params))
	return h
}

// newHandover returns a session that moves two keys from 2 of 3 to 3 of 4.
func newHandover(suite Suite) *handover {
	c := newCommittee(suite, 0, 2, 3)
	c.generateKey()
	c.generateKey()
	return c.handOver(3, 4)
}

func (h *handover) deal(dealer int) []byte {
	return must.Get(h.Deal(dealer, h.from.hostSecrets[dealer], h.from.shares[dealer], [32]byte{}))
}

func (h *handover) dealings(dealers ...int) (dealings []*Dealing) {
	for _, dealer := range dealers {
		dealings = append(dealings, must.Get(h.CheckDealing(dealer, h.deal(dealer))))
	}
	return dealings
}

// dealPolynomials returns a dealing of the dealer's old shares, after change has modified the polynomials.
func (h *handover) dealPolynomials(dealer int, change func(polynomials [][]scalar)) *Dealing {
	var polynomials [][]scalar
	for k, share := range must.Get(h.parseOldShares(dealer, h.from.shares[dealer])) {
		polynomials = append(polynomials, []scalar{share})
		for m := 1; m < h.newT; m++ {
			polynomials[k] = append(polynomials[k], h.group.coefficient(bytes32(k, m)))
		}
	}
	change(polynomials)
	return must.Get(h.CheckDealing(dealer, must.Get(h.encrypt(dealer, secp.ScalarFromUint(12345), polynomials))))
}

// dealBadShare returns a dealing that is honest, except for the victim's share of key k.
func (h *handover) dealBadShare(dealer, victim, k int) *Dealing {
	d := h.dealings(dealer)[0]
	d.ciphertexts[k][victim].add(h.group.integer(1))
	return d
}

func (h *handover) record(transcript *Transcript) []byte {
	acks := make([][AckSize]byte, len(h.to.hostSecrets))
	for j, secret := range h.to.hostSecrets {
		if !h.isAbsent(j) {
			acks[j] = must.Get(transcript.Acknowledge(secret, [32]byte{}))
		}
	}
	return must.Get(transcript.Record(acks))
}

// complete returns the new committee, with the keys and shares that its members read from the record.
func (h *handover) complete(dealings []*Dealing) *committee {
	transcript := must.Get(OpenRecord(h.record(must.Get(h.Combine(dealings)))))
	h.to.keys = transcript.Keys()
	for _, secret := range h.to.hostSecrets {
		receiver, shares, err := transcript.Shares(secret)
		h.to.shares[receiver] = must.Get(shares, err)
	}
	return h.to
}

// last returns the highest k of n indices.
func last(k, n int) (indices []int) {
	for i := n - k; i < n; i++ {
		indices = append(indices, i)
	}
	return indices
}

// flipped returns a copy of b in which one bit of byte i differs.
func flipped(b []byte, i int) []byte {
	b = slices.Clone(b)
	b[i] ^= 1 << (i % 8)
	return b
}
