package dkg

import (
	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
)

// Suite is the kind of key that a ceremony makes: Bitcoin, which is ChillDKG and BIP 445, or a ciphersuite of RFC 9591.
// Nothing else of the protocol depends on it. Session IDs of different suites never meet.
type Suite = rfc9591.Suite

// sigSize is the length of all signatures here, in bytes.
const sigSize = 64

// Bitcoin is the zero Suite.
const Bitcoin Suite = 0

// scheme is the cryptography of one session: its parameters, and what can be done
// with them.
type scheme interface {
	Hosts() *chilldkg.SessionParams // for complaints, which do not depend on the suite
	SessionID(ceremony [32]byte, attempt uint32) chilldkg.SessionID

	Deal(host []byte, id chilldkg.SessionID, random []byte) ([]byte, error)
	openOne(id chilldkg.SessionID, participant int, dealing []byte) error
	open(id chilldkg.SessionID, dealings [][]byte) (round, error)
	Judge(id chilldkg.SessionID, author int, complaint, dealing []byte) (guilty int, err error)

	VerifyCertSig(participant int, eqInput, sig []byte) error
	recover(host, data []byte) (*output, error)
}

// round is a session whose first messages are all sound.
type round interface {
	EqInput() []byte
	Complain(host []byte, accused int, aux []byte) ([]byte, error)
	Certify(host, own, aux []byte) ([sigSize]byte, error)
}

// output is the key that a session made: of the one kind or of the other. Their
// shares have different types, so that neither can be used as the other.
type output struct {
	bitcoin *chilldkg.Output
	other   *rfc9591.Output
}

// newScheme returns the scheme of sessions among the owners of the host keys.
func newScheme(suite Suite, hostKeys [][]byte, t int) (scheme, error) {
	hosts, err := chilldkg.NewSessionParams(hostKeys, t)
	if err != nil {
		return nil, err
	}
	if suite == Bitcoin {
		return chill{hosts}, nil
	}
	params, err := rfc9591.NewParams(suite, hosts)
	if err != nil {
		return nil, err
	}
	return other{params}, nil
}

// chill is the scheme of Bitcoin keys.
type chill struct{ *chilldkg.SessionParams }

func (c chill) Hosts() *chilldkg.SessionParams { return c.SessionParams }

func (c chill) openOne(id chilldkg.SessionID, i int, dealing []byte) error {
	_, err := chilldkg.OpenDealing(c.SessionParams, id, i, dealing)
	return err
}

func (c chill) open(id chilldkg.SessionID, dealings [][]byte) (round, error) {
	opened, err := chilldkg.OpenDealings(c.SessionParams, id, dealings)
	if err != nil {
		return nil, err
	}
	return chilldkg.Combine(opened)
}

func (c chill) recover(host, data []byte) (*output, error) {
	out, _, err := chilldkg.Recover(host, data)
	return &output{bitcoin: out}, err
}

// other is the scheme of keys outside Bitcoin.
type other struct{ *rfc9591.Params }

func (o other) openOne(id chilldkg.SessionID, i int, dealing []byte) error {
	_, err := rfc9591.OpenDealing(o.Params, id, i, dealing)
	return err
}

func (o other) open(id chilldkg.SessionID, dealings [][]byte) (round, error) {
	opened, err := rfc9591.OpenDealings(o.Params, id, dealings)
	if err != nil {
		return nil, err
	}
	return rfc9591.Combine(opened)
}

func (other) recover(host, data []byte) (*output, error) {
	out, _, err := rfc9591.Recover(host, data)
	return &output{other: out}, err
}
