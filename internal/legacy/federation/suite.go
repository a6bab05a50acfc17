package federation

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// Keys outside Bitcoin have no addresses and no coins; they sign messages.

// ErrSuiteThreshold refuses a key by which every member could sign alone.
var ErrSuiteThreshold = hint.New("keys outside Bitcoin need a threshold of at least 2", "that of this federation is in its charter, which cannot be changed")

// ErrOutsideBitcoin reports a command about coins for a key that has none.
var ErrOutsideBitcoin = hint.New("the key is not a Bitcoin key: it signs messages only", "'frostfed key list' shows which are")

func (k *key) suite() dkg.Suite {
	if k.public == nil {
		return dkg.Bitcoin
	}
	return k.public.Suite()
}

func (k *key) publicKey() []byte {
	if k.public == nil {
		return slices.Clone(k.threshPK[:])
	}
	return k.public.PublicKey()
}

// suiteKeyActive takes a key into use. It comes again after each restart.
func (c *Core) suiteKeyActive(now protocols.Time, out *Effects, e *era, event dkg.SuiteKeyActive) {
	id := KeyID(event.SessionID)
	if c.keys.keys[id] != nil {
		event.Share.Wipe()
		return
	}
	k := &key{id: id, ceremony: event.CeremonyID, attempt: event.Attempt, label: event.Label, public: event.Key, era: e, signer: e, active: true}
	c.keys.keys[id] = k
	if !c.keys.restored[id] {
		c.persist(out, "s/"+id.String(), []byte{recordVersion})
	}
	e.addKey(sign.Key{ID: id, Participants: event.Participants, Share: sign.SuiteShare{Key: event.Key, Share: event.Share}})
	out.Out = append(out.Out, KeyReady{Key: id, Label: k.label, Acks: len(event.Participants), Fresh: !c.keys.restored[id]})
	c.resumeMessages(now, out)
}

// SuiteOf returns what kind of key a name means, of those that can sign.
func (c *Core) SuiteOf(name string) (dkg.Suite, error) {
	k, err := c.keys.signer(name, false)
	if err != nil {
		return dkg.Bitcoin, err
	}
	return k.suite(), nil
}

// SuiteName names what kind of key it is, for people: "bitcoin", or the suite.
func SuiteName(s dkg.Suite) string {
	if s == dkg.Bitcoin {
		return "bitcoin"
	}
	return s.String()
}

// ParseSuite is the inverse of SuiteName; empty is Bitcoin.
func ParseSuite(name string) (dkg.Suite, error) {
	if name == "" || name == SuiteName(dkg.Bitcoin) {
		return dkg.Bitcoin, nil
	}
	s, err := rfc9591.ParseSuite(name)
	if err != nil {
		return 0, hint.Add(fmt.Errorf("%w %q", ErrSuite, name), "choose one of bitcoin, ed25519, ristretto255, p256 and secp256k1")
	}
	return s, nil
}

// ErrSuite reports a kind of key that does not exist.
var ErrSuite = errors.New("unknown kind of key")
