package chilldkg

import (
	"crypto/subtle"
	"fmt"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

var (
	tagSeed     = secp.NewTag("BIP DKG/encpedpop seed")
	tagSecnonce = secp.NewTag("BIP DKG/encpedpop secnonce")
	tagCoeffs   = secp.NewTag("BIP DKG/vss coeffs")
	tagPopAux   = secp.NewTag("BIP DKG/simplpedpop aux")

	// pop is the signature scheme for the proof of possession of a_0, which is a signature on u32(id). The proof is
	// x-only, so it's valid for both C_i0 and -C_i0. Because it's only bound to the participant's ID, step 1 must use
	// fresh randomness in every session.
	pop = secp.NewSchnorr("BIP DKG/pop message")
)

// dealt is the result of step 1, plus the secrets needed for the nonce proof.
type dealt struct {
	pmsg1    []byte
	secnonce secp.Scalar
	nonce    secp.Point // public
	seed     [32]byte
}

func (d *dealt) wipe() {
	d.secnonce.Wipe()
	clear(d.seed[:])
}

// deal derives the degree t-1 polynomial f_id from the host secret key and the randomness, and encrypts f_id(x_j) to
// each participant j.
func deal(h secp.Scalar, id int, params *SessionParams, random []byte) (*dealt, error) {
	if len(random) != 32 {
		return nil, malformed("randomness has %d bytes, want 32", len(random))
	}
	if secp.Declassify(subtle.ConstantTimeCompare(random, make([]byte, 32))) == 1 {
		return nil, ErrRandomness
	}

	key := h.Bytes()
	defer clear(key[:])
	d := &dealt{seed: tagSeed.Hash(key[:], random, params.context)}
	complete := false // on success, the caller wipes d
	defer func() {
		if !complete {
			d.wipe()
		}
	}()

	// Each of these hashes is out of range with probability less than 2^-127.
	secnonce := tagSecnonce.Hash(d.seed[:])
	defer clear(secnonce[:])
	var err error
	d.secnonce, err = secp.ScalarFromHash(&secnonce)
	if err != nil || d.secnonce.IsZero() {
		return nil, fmt.Errorf("derive nonce: %w", secp.ErrScalar)
	}

	coeffs := make([]secp.Scalar, params.t)
	defer wipe(coeffs)
	for k := range coeffs {
		a := tagCoeffs.Hash(d.seed[:], u32(k))
		coeffs[k], err = secp.ScalarFromHash(&a)
		clear(a[:])
		if err != nil {
			return nil, fmt.Errorf("derive polynomial: %w", err)
		}
	}

	// pmsg1 begins with the commitments and the proof of possession.
	coms := make([]secp.Point, len(coeffs))
	d.pmsg1 = make([]byte, 0, params.pmsg1Size())
	for k := range coms {
		coms[k] = secp.SecretBaseMul(coeffs[k])
		enc := coms[k].BytesOrInfinity()
		d.pmsg1 = append(d.pmsg1, enc[:]...)
	}
	proof, err := pop.SignAs(coms[0], coeffs[0], u32(id), tagPopAux.Hash(d.seed[:]))
	if err != nil {
		return nil, fmt.Errorf("prove possession: %w", err)
	}
	d.pmsg1 = append(d.pmsg1, proof[:]...)

	// The public nonce and the encrypted shares follow.
	d.nonce = secp.SecretBaseMul(d.secnonce)
	nonce := d.nonce.Bytes()
	d.pmsg1 = append(d.pmsg1, nonce[:]...)
	for j := range params.pubkeys {
		var pad secp.Scalar
		if j == id {
			pad = params.selfPad(h, nonce, id)
		} else {
			pad = params.ecdhPad(new(secp.ECDH(d.secnonce, params.points[j])), nonce, j)
		}
		share := evalSecret(coeffs, j)
		c := secp.Declassify(share.Add(pad)).Bytes()
		share.Wipe()
		pad.Wipe()
		d.pmsg1 = append(d.pmsg1, c[:]...)
	}

	complete = true
	return d, nil
}

// certify decrypts and checks participant id's share, then signs eq_input. If the share doesn't match the commitments,
// it returns the pads instead of a signature. The caller uses them to find the faulty dealers and must wipe them
// afterward. Source: ChillDKG, participant_step2.
func (a *aggregate) certify(
	k *publicKeys, id int, h secp.Scalar, auxRand [32]byte,
) (sig [64]byte, pads []secp.Scalar, err error) {
	share, pads := a.decrypt(id, h)
	defer share.Wipe()
	if !secp.SecretMatches(share, k.untweaked(id)) {
		return sig, pads, nil
	}
	wipe(pads)
	if sig, err = certEq.sign(a.params, id, h, a.eqInput(), auxRand); err != nil {
		return sig, nil, fmt.Errorf("sign certificate: %w", err)
	}
	return sig, nil, nil
}
