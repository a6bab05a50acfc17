package sign

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/frostfed/frostfed/crypto/rfc9591"
)

// SuiteShare is a share of a key outside Bitcoin. The machine owns Share from now on.
type SuiteShare struct {
	Key   *rfc9591.Key
	Share *rfc9591.Share
}

// suite is the scheme of RFC 9591. The signers of an item get the nonces of all, one after the other.
type suite struct {
	*rfc9591.Key
	share *rfc9591.Share // nil if only the public part is known
}

func (s SuiteShare) open(self int) (scheme, error) {
	if s.Share.ID() != self {
		return nil, errForeignShare
	}
	return &suite{s.Key, s.Share}, nil
}

func parseSuite(b []byte) (scheme, error) {
	public, err := rfc9591.ParseKey(b)
	if err != nil {
		return nil, err
	}
	return &suite{Key: public}, nil
}

func (s *suite) usable(place int) bool { return s.PublicShare(place) != nil }
func (s *suite) slow() bool            { return true }
func (s *suite) nonceSize() int        { return 2 * s.Suite().PublicKeySize() }

func (s *suite) bind(items []Item) ([]target, error) {
	out := make([]target, len(items))
	for i, it := range items {
		if len(it.Tweaks) > 0 || len(it.XOnly) > 0 {
			return nil, errItem
		}
		out[i] = &suiteItem{s, it.Message}
	}
	return out, nil
}

type suiteItem struct {
	*suite
	message []byte
}

func (s *suite) verify(targets []target, signatures [][]byte) bool {
	return slices.EqualFunc(targets, signatures, func(t target, sig []byte) bool {
		return rfc9591.Verify(s.Suite(), s.PublicKey(), t.(*suiteItem).message, sig)
	})
}

func (t *suiteItem) nonce(random io.Reader) (secret, []byte, error) {
	return t.NewNonce(t.share, random)
}

func (s *suite) gather(nonces [][]byte) ([]byte, error) {
	for i, b := range nonces {
		if !s.CheckCommitment(b) {
			return nil, badNonce(i)
		}
	}
	return bytes.Join(nonces, nil), nil
}

var errGathered = errors.New("nonces of another number of signers")

func (s *suite) open(signers []int, targets []target, gathered [][]byte) ([]signing, error) {
	out, size := make([]signing, len(targets)), s.nonceSize()
	for i := range targets {
		if len(gathered[i]) != len(signers)*size {
			return nil, errGathered
		}
		nonces := slices.Collect(slices.Chunk(gathered[i], size))
		one, err := s.NewSession(signers, nonces, targets[i].(*suiteItem).message)
		if err != nil {
			return nil, err
		}
		out[i] = &suiteSigning{one, s.share, signers}
	}
	return out, nil
}

type suiteSigning struct {
	*rfc9591.Session
	share   *rfc9591.Share
	signers []int
}

func (s *suiteSigning) sign(n secret) ([]byte, error) { return s.Sign(s.share, n.(*rfc9591.Nonce)) }

func (s *suiteSigning) check(position int, _, psig []byte) bool {
	return s.Verify(s.signers[position], psig)
}

func (s *suiteSigning) add(psigs [][]byte) ([]byte, error) { return s.Aggregate(psigs) }
