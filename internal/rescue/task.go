package rescue

import (
	"crypto/rand"
	"slices"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/rfc9591"
)

// A task is one signature that a job must produce. It hides which FROST variant the key uses. Public nonces and partial
// signatures are listed in the order of the job's signers.
type task interface {
	// nonceSize returns the length of a public nonce in bytes. isNonce reports whether bytes of that length are valid.
	nonceSize() int
	isNonce(public []byte) bool

	// newNonce generates a fresh nonce for the operator with the given participant ID.
	newNonce(o *Operator, id int, plan [32]byte) (nonce, error)

	// aggregate returns the verified signature. On error, culprit is the index of the first invalid partial signature,
	// or noCulprit.
	aggregate(nonces [][]byte, partials [][32]byte) (signature []byte, culprit int, err error)
}

// noCulprit means that no partial signature is known to be invalid.
const noCulprit = -1

// A nonce is a signer's state between a task's two rounds. The secret is only reachable through its functions, and can
// sign at most once, because reusing a nonce can reveal the operator's share (spec rescue-4).
type nonce struct {
	public []byte
	sign   func(nonces [][]byte) ([32]byte, error)
	wipe   func()
}

// A bitcoinTask produces a BIP 340 signature using BIP 445.
type bitcoinTask struct {
	key     [33]byte
	signers *bip445.SignerSet
	tweaked bip445.TweakCtx
	message []byte
}

// newBitcoinTask returns a task for the untweaked key, without a message.
func newBitcoinTask(key *Key, ids []int) (bitcoinTask, error) {
	group, err := bip445.NewGroup(key.sharing.BIP445(key.Threshold))
	if err != nil {
		return bitcoinTask{}, err
	}
	signers, err := group.SignerSet(ids)
	if err != nil {
		return bitcoinTask{}, err
	}
	return bitcoinTask{key: key.Public, signers: signers, tweaked: group.TweakCtx()}, nil
}

func (*bitcoinTask) nonceSize() int { return bip445.PubNonceSize }

func (*bitcoinTask) isNonce(public []byte) bool {
	_, err := bip445.ParsePubNonce(public)
	return err == nil
}

func (t *bitcoinTask) newNonce(o *Operator, id int, plan [32]byte) (nonce, error) {
	key := t.tweaked.XonlyPK()
	secret, public, err := bip445.NonceGen(rand.Reader, bip445.NonceInput{
		SecShare: o.shares[t.key], XonlyPK: key[:], Msg: t.message, Extra: plan[:],
	})
	if err != nil {
		return nonce{}, err
	}

	sign := func(nonces [][]byte) ([32]byte, error) {
		session, _, err := t.session(nonces)
		if err != nil {
			return [32]byte{}, err
		}
		signer, err := bip445.NewSigner(id, o.shares[t.key])
		if err != nil {
			return [32]byte{}, err
		}
		defer signer.Wipe()
		return signer.Sign(&session, secret)
	}
	encoded := public.Bytes()
	return nonce{public: encoded[:], sign: sign, wipe: secret.Wipe}, nil
}

// session returns the signing session for the signers' public nonces, along with the parsed nonces.
func (t *bitcoinTask) session(nonces [][]byte) (bip445.Session, []bip445.PubNonce, error) {
	parsed := make([]bip445.PubNonce, len(nonces))
	for i, public := range nonces {
		var err error
		parsed[i], err = bip445.ParsePubNonce(public)
		if err != nil {
			return bip445.Session{}, nil, err
		}
	}

	session, err := bip445.NewSession(t.signers, t.tweaked, bip445.NonceAgg(parsed), t.message)
	return session, parsed, err
}

func (t *bitcoinTask) aggregate(nonces [][]byte, partials [][32]byte) ([]byte, int, error) {
	session, parsed, err := t.session(nonces)
	if err != nil {
		return nil, noCulprit, err
	}

	signature, err := session.PartialSigAgg(partials)
	if err != nil {
		// If the search for culprits also fails, return the first error without blaming anyone.
		if culprits, _ := session.Culprits(parsed, partials); len(culprits) > 0 {
			return nil, slices.Min(culprits), err
		}
	}
	return signature[:], noCulprit, err
}

// A suiteTask produces an RFC 9591 signature.
type suiteTask struct {
	key     *rfc9591.Key
	ids     []int
	message []byte
}

func (t *suiteTask) nonceSize() int             { return 2 * t.key.Suite().PublicKeySize() }
func (t *suiteTask) isNonce(public []byte) bool { return t.key.CheckCommitment(public) }

func (t *suiteTask) newNonce(o *Operator, id int, _ [32]byte) (nonce, error) {
	share, err := t.key.NewShare(id, o.shares[padded(t.key.PublicKey())])
	if err != nil {
		return nonce{}, err
	}
	secret, public, err := t.key.NewNonce(share, rand.Reader)
	if err != nil {
		share.Wipe()
		return nonce{}, err
	}

	sign := func(nonces [][]byte) ([32]byte, error) {
		session, err := t.key.NewSession(t.ids, nonces, t.message)
		if err != nil {
			return [32]byte{}, err
		}
		partial, err := session.Sign(share, secret)
		if err != nil {
			return [32]byte{}, err
		}
		return [32]byte(partial), nil
	}
	wipe := func() {
		secret.Wipe()
		share.Wipe()
	}
	return nonce{public: public, sign: sign, wipe: wipe}, nil
}

func (t *suiteTask) aggregate(nonces [][]byte, partials [][32]byte) ([]byte, int, error) {
	session, err := t.key.NewSession(t.ids, nonces, t.message)
	if err != nil {
		return nil, noCulprit, err
	}

	shares := make([][]byte, len(partials))
	for i, id := range t.ids {
		shares[i] = partials[i][:]
		if !session.Verify(id, shares[i]) {
			return nil, i, rfc9591.ErrAggregate
		}
	}
	signature, err := session.Aggregate(shares)
	return signature, noCulprit, err
}
