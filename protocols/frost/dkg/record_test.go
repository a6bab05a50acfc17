package dkg

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestEveryParticipantRecoversItsShareFromTheRecord(t *testing.T) {
	for _, suite := range append(rfc9591.Suites(), Bitcoin) {
		c := newCeremony(t, testParams(suite, 3), 1).run()
		c.wantNoFaults()
		record := c.wantRecord()

		key, err := judgeRecord(t, c.Params, record)
		if err != nil || len(key.PublicShares) != 3 {
			t.Fatalf("suite %d: VerifyRecord = %d public shares, %v; want 3", suite, len(key.PublicShares), err)
		}

		for i := range c.Participants {
			share, err := RecoverShare(c.Params, record, hostSecret(i))
			if err != nil {
				t.Fatalf("suite %d: RecoverShare for node %d: %v", suite, i, err)
			}
			if !matches(c.Params, key, i, share) {
				t.Errorf("suite %d: the share of node %d does not match its public share", suite, i)
			}
			if matches(c.Params, key, (i+1)%3, share) {
				t.Errorf("suite %d: the share of node %d matches the next node's public share", suite, i)
			}
		}

		if _, err := RecoverShare(c.Params, record, hostSecret(9)); !errors.Is(err, chilldkg.ErrHostSeckey) {
			t.Errorf("suite %d: RecoverShare for an outsider = %v, want ErrHostSeckey", suite, err)
		}
	}
}

// matches reports whether a secret share belongs to the public share of participant i.
func matches(params Params, key Key, i int, share []byte) bool {
	if params.Suite == Bitcoin {
		_, public := btcec.PrivKeyFromBytes(share)
		return bytes.Equal(public.SerializeCompressed(), key.PublicShares[i])
	}
	group := map[Suite]ecc.Group{
		rfc9591.Ed25519:      ecc.Edwards25519Sha512,
		rfc9591.Ristretto255: ecc.Ristretto255Sha512,
		rfc9591.P256:         ecc.P256Sha256,
		rfc9591.Secp256k1:    ecc.Secp256k1Sha256,
	}[params.Suite]
	scalar := group.NewScalar()
	return scalar.Decode(share) == nil && bytes.Equal(group.Base().Multiply(scalar).Encode(), key.PublicShares[i])
}

// TestRecordOfAnEarlierCeremonyIsRefused checks rule keys-2: each ceremony yields a fresh key.
func TestRecordOfAnEarlierCeremonyIsRefused(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		earlier, later := testParams(suite, 4), testParams(suite, 4)
		later.Ceremony[0]++
		old := newCeremony(t, earlier, 1).run().wantRecord()
		fresh := newCeremony(t, later, 1).run().wantRecord()
		if bytes.Equal(must.Get(judgeRecord(t, earlier, old)).Public, must.Get(judgeRecord(t, later, fresh)).Public) {
			t.Fatal("two ceremonies generated the same key")
		}

		replays := [][]byte{old}
		if suite == Bitcoin { // the old certificate with the new binding
			size := must.Get(newSession(later)).hosts.RecoverySize()
			replays = append(replays, slices.Concat(old[:size], fresh[size:]))
		}

		for i, replay := range replays {
			if _, err := judgeRecord(t, later, replay); !errors.Is(err, ErrRecord) {
				t.Errorf("VerifyRecord of replay %d = %v, want ErrRecord", i, err)
			}
		}
	})
}

// A faulty member runs a ceremony with its own host keys, using the real ceremony's session ID.
func TestRecordOfOtherHostKeysIsRefused(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		genuine := must.Get(newSession(testParams(suite, 2)))
		forged := testParams(suite, 2)
		forged.Participants = []Member{member(10), member(11)}
		s := must.Get(newSession(forged))
		secrets := [][32]byte{hostSecret(10), hostSecret(11)}

		var dealings [][]byte
		var opened []openedDealing
		for i, secret := range secrets {
			dealings = append(dealings, must.Get(s.scheme.Deal(secret[:], genuine.id, secret[:])))
			opened = append(opened, must.Get(s.scheme.open(genuine.id, i, dealings[i])))
		}

		total := s.add(opened)
		record := total.eqInput
		for i, secret := range secrets {
			sig := must.Get(total.round.Certify(secret[:], dealings[i], secret[:]))
			record = append(record, sig[:]...)
		}
		record = append(record, total.binding...)

		if _, _, err := s.scheme.recover(genuine.id, record, nil); err != nil {
			t.Fatalf("the forged record is not even valid for its own host keys: %v", err)
		}
		if _, err := judgeRecord(t, genuine.Params, record); !errors.Is(err, ErrRecord) {
			t.Errorf("VerifyRecord = %v, want ErrRecord", err)
		}
	})
}

func TestChangedRecordIsRefused(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		params := testParams(suite, 2)
		record := newCeremony(t, params, 1).run().wantRecord()
		changed := [][]byte{nil, record[1:], append(bytes.Clone(record), 0)}
		for i := 0; i < len(record); i += level.Pick(5, 1, 1) {
			changed = append(changed, flip(i)(record))
		}

		for i, bad := range changed {
			if _, err := judgeRecord(t, params, bad); !errors.Is(err, ErrRecord) {
				t.Fatalf("VerifyRecord of change %d = %v, want ErrRecord", i, err)
			}
		}
	})
}

// flip returns a function that copies its argument and changes one bit of byte i.
func flip(i int) func([]byte) []byte {
	return func(b []byte) []byte {
		b = bytes.Clone(b)
		b[i] ^= 1
		return b
	}
}

func FuzzVerifyRecord(f *testing.F) {
	params := []Params{testParams(Bitcoin, 2), testParams(rfc9591.Ed25519, 2)}
	var records [][]byte
	for _, p := range params {
		records = append(records, newCeremony(f, p, 1).run().wantRecord())
		f.Add(records[len(records)-1])
	}

	f.Fuzz(func(t *testing.T, record []byte) {
		for i, p := range params {
			if _, err := VerifyRecord(p, record); (err == nil) != bytes.Equal(record, records[i]) {
				t.Fatalf("suite %d: VerifyRecord = %v, want success only for the genuine record", p.Suite, err)
			}
		}
	})
}
