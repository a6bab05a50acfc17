package rescue

import (
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// This file runs FROST's two rounds over files, without a coordinator. Each signer first writes a nonce file. Once it
// has every signer's nonce file, it writes its partial signatures to a signature file, and anyone can then aggregate
// them. Files are signed by their authors, so invalid content identifies the member who cheated.

// An attempt is one signer's state for one job. It holds the secret nonces, which are never serialized and are each
// used for only one signature.
type attempt struct {
	job      *Job
	operator *Operator
	position int // index in job.Signers

	secrets []nonce // one for each task
	public  []byte  // the body of the nonce file
	file    []byte  // the nonce file
}

// newAttempt generates fresh nonces. o must be one of the job's signers.
func newAttempt(j *Job, o *Operator) (*attempt, error) {
	if err := o.CheckShares(j); err != nil {
		return nil, err
	}

	a := &attempt{job: j, operator: o, position: j.position(o.host.Public())}
	for _, t := range j.tasks {
		n, err := t.newNonce(o, j.Plan.Signers[a.position], j.id)
		if err != nil {
			a.wipe()
			return nil, err
		}
		a.secrets = append(a.secrets, n)
		a.public = append(a.public, n.public...)
	}

	var err error
	a.file, err = nonceFile.seal(j.id, o.host, a.public)
	if err != nil {
		a.wipe()
		return nil, err
	}
	return a, nil
}

func (a *attempt) wipe() {
	for _, secret := range a.secrets {
		secret.wipe()
	}
}

// sign takes every signer's nonce file, aggregates the nonces locally, and returns the signature file.
func (a *attempt) sign(nonceFiles []*envelope) ([]byte, error) {
	j := a.job
	nonces, err := j.parseNonces(nonceFiles)
	if err != nil {
		return nil, err
	}

	r := response{partials: make([][32]byte, len(j.tasks))}
	for _, file := range nonceFiles {
		r.receipts = append(r.receipts, file.receipt())
	}
	for i, secret := range a.secrets {
		r.partials[i], err = secret.sign(nonces[i])
		if err != nil {
			return nil, fmt.Errorf("sign input %d: %w", i, err)
		}
	}
	return signatureFile.seal(j.id, a.operator.host, codec.Write(r.layout(j)))
}

// parseNonces returns the public nonces, indexed by task and then by signer.
func (j *Job) parseNonces(files []*envelope) ([][][]byte, error) {
	nonces := make([][][]byte, len(j.tasks))
	size := j.tasks[0].nonceSize() // all tasks in a job use the same suite
	for signer, file := range files {
		if len(file.body) != len(j.tasks)*size {
			return nil, j.blame(nonceFile, signer, fmt.Errorf("%w: expected one nonce per input", ErrCheated))
		}
		for i, t := range j.tasks {
			public := file.body[i*size:][:size]
			if !t.isNonce(public) {
				return nil, j.blame(nonceFile, signer, fmt.Errorf("%w: invalid nonce for input %d", ErrCheated, i))
			}
			nonces[i] = append(nonces[i], public)
		}
	}
	return nonces, nil
}

// A response is the body of a signature file.
type response struct {
	// receipts identifies the nonce file that the author used for each signer. Without them, a faulty signer could send
	// different nonces to different signers, and an honest signer would be blamed for an invalid partial signature.
	receipts []receipt
	partials [][32]byte // one for each task
}

func (r *response) layout(j *Job) func(*codec.Codec) {
	return func(c *codec.Codec) {
		codec.Repeat(c, len(j.Signers), &r.receipts, func(r *receipt) { c.Fixed(r.hash[:], r.signature[:]) })
		codec.Repeat(c, len(j.tasks), &r.partials, func(partial *[32]byte) { c.Fixed(partial[:]) })
	}
}

// parseResponse returns a signer's partial signatures, after checking that they were made with these nonce files.
func (j *Job) parseResponse(author int, body []byte, nonces []receipt) ([][32]byte, error) {
	var r response
	if !codec.Read(body, r.layout(j)) {
		return nil, j.blame(signatureFile, author, fmt.Errorf("%w: wrong length", ErrCheated))
	}

	for signer, used := range r.receipts {
		if used.hash == nonces[signer].hash {
			continue
		}

		// The author used different nonces from the ones in the directory. If their signer signed those too, it
		// generated nonces twice. Otherwise the author is at fault (spec rescue-6).
		if nonceFile.verify(j.id, j.Signers[signer].HostKey, used) {
			return nil, j.blame(nonceFile, signer, ErrTwoNonces)
		}
		return nil, j.blame(signatureFile, author,
			fmt.Errorf("%w: it uses nonces that %s didn't sign", ErrCheated, j.Signers[signer].Name))
	}
	return r.partials, nil
}

// assemble returns the verified signature for each task.
func (j *Job) assemble(nonceFiles, signatureFiles []*envelope) ([][]byte, error) {
	nonces, err := j.parseNonces(nonceFiles)
	if err != nil {
		return nil, err
	}
	receipts := xslices.Map(nonceFiles, (*envelope).receipt)

	partials := make([][][32]byte, len(j.tasks)) // indexed by task, then by signer
	for signer, file := range signatureFiles {
		list, err := j.parseResponse(signer, file.body, receipts)
		if err != nil {
			return nil, err
		}
		for i, partial := range list {
			partials[i] = append(partials[i], partial)
		}
	}

	var signatures [][]byte
	for i, t := range j.tasks {
		signature, culprit, err := t.aggregate(nonces[i], partials[i])
		if culprit != noCulprit {
			return nil, j.blame(signatureFile, culprit,
				fmt.Errorf("%w: invalid partial signature for input %d", ErrCheated, i))
		}
		if err != nil {
			return nil, fmt.Errorf("input %d: %w", i, err)
		}
		signatures = append(signatures, signature)
	}
	return signatures, nil
}

// signedTransaction returns the signed transaction, after verifying it with btcd's script engine.
func (j *Job) signedTransaction(signatures [][]byte) (*wire.MsgTx, error) {
	tx := transaction(j.Plan.Inputs, j.Plan.Outputs)
	for i, signature := range signatures {
		tx.TxIn[i] = j.Plan.Inputs[i].txIn([64]byte(signature))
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
	return &FileError{File: j.fileName(k, signer), Member: j.Signers[signer].Name, Err: err}
}
