package rescue

import (
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// An attempt is one signer's state for one job. It holds the secret nonces, which are never serialized and are used for
// only one signature.
type attempt struct {
	job      *Job
	operator *Operator
	position int // in job.Signers

	secrets []*bip445.SecNonce // one for each input
	public  []byte             // the body of the nonce file
	file    []byte             // the nonce file
}

// newAttempt draws fresh nonces. The operator is a signer of the job.
func newAttempt(j *Job, o *Operator) (*attempt, error) {
	a := &attempt{job: j, operator: o, position: j.position(o.host.Public())}
	for _, t := range j.tasks {
		key := t.tweaked.XonlyPK()
		secret, public, err := bip445.NonceGen(rand.Reader, bip445.NonceInput{
			SecShare: o.shares[t.key], XonlyPK: key[:], Msg: t.sighash, Extra: j.id[:],
		})
		if err != nil {
			return nil, err
		}
		encoded := public.Bytes()
		a.secrets, a.public = append(a.secrets, secret), append(a.public, encoded[:]...)
	}
	var err error
	a.file, err = nonceFile.seal(j.id, o.host, a.public)
	return a, err
}

func (a *attempt) wipe() {
	for _, secret := range a.secrets {
		secret.Wipe()
	}
}

// sign returns the signature file. It takes the nonce file of each signer, and sums the nonces itself.
func (a *attempt) sign(nonceFiles []*envelope) ([]byte, error) {
	j := a.job
	nonces, err := j.parseNonces(nonceFiles)
	if err != nil {
		return nil, err
	}
	signers := make(map[[33]byte]*bip445.Signer)
	for _, key := range j.Keys {
		signer, err := bip445.NewSigner(j.Plan.Signers[a.position], a.operator.shares[key.Public])
		if err != nil {
			return nil, fmt.Errorf("share of key %s: %w", key.Name, err)
		}
		defer signer.Wipe()
		signers[key.Public] = signer
	}

	r := response{partials: make([][32]byte, len(j.tasks))}
	for _, file := range nonceFiles {
		r.receipts = append(r.receipts, file.receipt())
	}
	for i, t := range j.tasks {
		session, err := t.session(nonces[i])
		if err == nil {
			r.partials[i], err = signers[t.key].Sign(&session, a.secrets[i])
		}
		if err != nil {
			return nil, fmt.Errorf("sign input %d: %w", i, err)
		}
	}
	return signatureFile.seal(j.id, a.operator.host, codec.Write(r.form(j)))
}

func (t *task) session(nonces []bip445.PubNonce) (bip445.Session, error) {
	return bip445.NewSession(t.signers, t.tweaked, bip445.NonceAgg(nonces), t.sighash)
}

// parseNonces returns the public nonces by input, and within an input by signer.
func (j *Job) parseNonces(files []*envelope) ([][]bip445.PubNonce, error) {
	nonces := make([][]bip445.PubNonce, len(j.tasks))
	for signer, file := range files {
		if len(file.body) != len(j.tasks)*bip445.PubNonceSize {
			return nil, j.blame(nonceFile, signer, fmt.Errorf("%w: it does not have one nonce per input", ErrCheated))
		}
		for i := range j.tasks {
			nonce, err := bip445.ParsePubNonce(file.body[i*bip445.PubNonceSize:][:bip445.PubNonceSize])
			if err != nil {
				return nil, j.blame(nonceFile, signer, fmt.Errorf("%w: invalid nonce for input %d", ErrCheated, i))
			}
			nonces[i] = append(nonces[i], nonce)
		}
	}
	return nonces, nil
}

// A response is the body of a signature file.
type response struct {
	// receipts identifies the nonce file of each signer that the author has used. Without receipts, a faulty signer
	// could send different nonces to different signers, and an honest signer would be blamed for an invalid partial
	// signature.
	receipts []receipt
	partials [][32]byte // one for each input
}

func (r *response) form(j *Job) func(*codec.Codec) {
	return func(c *codec.Codec) {
		codec.Repeat(c, len(j.Signers), &r.receipts, func(r *receipt) { c.Fixed(r.hash[:], r.signature[:]) })
		codec.Repeat(c, len(j.tasks), &r.partials, func(partial *[32]byte) { c.Fixed(partial[:]) })
	}
}

// parseResponse returns the partial signatures of a signer, if it has made them for these nonce files.
func (j *Job) parseResponse(author int, body []byte, nonces []receipt) ([][32]byte, error) {
	var r response
	if !codec.Read(body, r.form(j)) {
		return nil, j.blame(signatureFile, author, fmt.Errorf("%w: it has the wrong length", ErrCheated))
	}
	for signer, used := range r.receipts {
		switch {
		case used.hash == nonces[signer].hash:
		case nonceFile.verify(j.id, j.Signers[signer].HostKey, used):
			return nil, j.blame(nonceFile, signer, ErrTwoNonces)
		default:
			return nil, j.blame(signatureFile, author,
				fmt.Errorf("%w: it uses nonces that %s has not signed", ErrCheated, j.Signers[signer].Name))
		}
	}
	return r.partials, nil
}

// assemble returns the signed transaction, after btcd's script engine has accepted it.
func (j *Job) assemble(nonceFiles, signatureFiles []*envelope) (*wire.MsgTx, error) {
	nonces, err := j.parseNonces(nonceFiles)
	if err != nil {
		return nil, err
	}
	var receipts []receipt
	for _, file := range nonceFiles {
		receipts = append(receipts, file.receipt())
	}
	partials := make([][][32]byte, len(j.tasks)) // by input, and within an input by signer
	for signer, file := range signatureFiles {
		list, err := j.parseResponse(signer, file.body, receipts)
		if err != nil {
			return nil, err
		}
		for i, partial := range list {
			partials[i] = append(partials[i], partial)
		}
	}

	tx := transaction(j.Plan.Inputs, j.Plan.Outputs)
	for i, t := range j.tasks {
		session, err := t.session(nonces[i])
		if err != nil {
			return nil, fmt.Errorf("input %d: %w", i, err)
		}
		signature, err := session.PartialSigAgg(partials[i])
		if err != nil {
			if culprits, _ := session.Culprits(nonces[i], partials[i]); len(culprits) > 0 {
				return nil, j.blame(signatureFile, slices.Min(culprits),
					fmt.Errorf("%w: invalid partial signature for input %d", ErrCheated, i))
			}
			return nil, fmt.Errorf("input %d: %w", i, err)
		}
		tx.TxIn[i] = j.Plan.Inputs[i].txIn(signature)
	}
	if err := bitcoin.Verify(tx, j.prevouts); err != nil {
		return nil, err
	}
	return tx, nil
}

// fileName returns the name of a signer's file, such as plan-1.nonces.alice.
func (j *Job) fileName(k kind, signer int) string {
	return j.Name + "." + k.word + "." + j.Signers[signer].label()
}

func (j *Job) blame(k kind, signer int, err error) *FileError {
	return &FileError{j.fileName(k, signer), j.Signers[signer].Name, err}
}
