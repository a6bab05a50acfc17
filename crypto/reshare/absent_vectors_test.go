//go:build !toygroup

package reshare

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The vectors come from a prototype of ours in Python, which was written from the text of rule resharing-12.
const absentVectorsHash = "edeba5e78cd0eb9cbc0886c988a6397d66a67eea86f9f2c0827130794dcac08a"

type absentVectors struct {
	Ceremonies []absentCeremony
	Sessions   []struct {
		Name, Error string
		Bytes       hexBytes
	}

	// Dealings change the first ceremony's first dealing, and Records change its record.
	Dealings, Records []vectorChange
}

type absentCeremony struct {
	Name                string
	Suite               int
	Federation, Session hexBytes
	Ceremony            uint32
	OldThreshold        int `json:"old_threshold"`
	NewThreshold        int `json:"new_threshold"`
	Key                 hexBytes
	PublicShares        []hexBytes `json:"public_shares"`
	HostSecrets         []hexBytes `json:"host_secrets"`
	Absent              []int
	Dealings            []struct {
		Dealer               int
		HostSecret           hexBytes `json:"host_secret"`
		Share, Random, Bytes hexBytes
		Honest               bool // this package must produce the same bytes
	}
	Record hexBytes
	Shares []hexBytes
}

func (v absentCeremony) session() *Session {
	params := Params{
		Suite:        Suite(v.Suite),
		Federation:   [32]byte(v.Federation),
		Ceremony:     v.Ceremony,
		OldThreshold: v.OldThreshold,
		Keys:         []Key{{Public: v.Key, PublicShares: plain(v.PublicShares)}},
		NewThreshold: v.NewThreshold,
		Absent:       v.Absent,
	}
	for _, secret := range v.HostSecrets {
		params.Receivers = append(params.Receivers, must.Get(chilldkg.HostPubkeyGen(secret)))
	}
	return must.Get(NewSession(params))
}

// A vectorChange replaces the bytes between two offsets. Error is empty if the result is still valid.
type vectorChange struct {
	Name, Error string
	From, To    int
	Bytes       hexBytes
}

func (c vectorChange) apply(b []byte) []byte { return slices.Concat(b[:c.From], c.Bytes, b[c.To:]) }

// absentErrors translates the names of errors in the vectors.
var absentErrors = map[string]error{
	"": nil, "length": ErrLength, "encoding": ErrEncoding, "encryption": ErrProof, "parameters": ErrParams,
	"acknowledgement": ErrAck, "share": ErrShare,
}

func readAbsentVectors(t testing.TB) (file absentVectors) {
	t.Helper()
	raw := must.Get(os.ReadFile("testdata/absent_vectors.json"))
	if got := fmt.Sprintf("%x", sha256.Sum256(raw)); got != absentVectorsHash {
		t.Fatalf("SHA-256 of the vectors = %s, want %s", got, absentVectorsHash)
	}
	must.Do(t, json.Unmarshal(raw, &file))

	counts := []int{len(file.Ceremonies), len(file.Sessions), len(file.Dealings), len(file.Records)}
	if want := []int{9, 8, 33, 17}; !slices.Equal(counts, want) {
		t.Fatalf("read %v ceremonies, sessions, dealings and records, want %v", counts, want)
	}
	return file
}

// TestAbsentCeremonyVectors checks rule resharing-12 byte by byte in every suite.
func TestAbsentCeremonyVectors(t *testing.T) {
	ceremonies := readAbsentVectors(t).Ceremonies
	for _, v := range ceremonies {
		t.Run(v.Name, func(t *testing.T) {
			t.Parallel()
			runAbsentCeremony(t, v)
		})
	}
	t.Logf("testdata/absent_vectors.json: %d ceremonies", len(ceremonies))
}

func runAbsentCeremony(t *testing.T, v absentCeremony) {
	s := v.session()
	if id := s.ID(); !bytes.Equal(id[:], v.Session) {
		t.Fatalf("session ID = %x, want %x", id, v.Session)
	}

	var dealings []*Dealing
	for _, d := range v.Dealings {
		if d.Honest {
			own := must.Get(s.Deal(d.Dealer, d.HostSecret, [][]byte{d.Share}, [32]byte(d.Random)))
			if !bytes.Equal(own, d.Bytes) {
				t.Fatalf("the dealing of dealer %d differs from the vector", d.Dealer)
			}
		}
		dealings = append(dealings, must.Get(s.CheckDealing(d.Dealer, d.Bytes)))
	}
	transcript, err := s.Combine(dealings)
	must.Succeed(t, "combine the dealings", err)

	acks := make([][AckSize]byte, len(v.HostSecrets))
	for j, secret := range v.HostSecrets {
		if !slices.Contains(v.Absent, j) {
			acks[j] = must.Get(transcript.Acknowledge(secret, [32]byte{}))
		}
	}
	if record := must.Get(transcript.Record(acks)); !bytes.Equal(record, v.Record) {
		t.Fatalf("record = %x, want %x", record, v.Record)
	}

	opened := must.Get(OpenRecord(v.Record))
	for j, secret := range v.HostSecrets {
		receiver, shares, err := opened.Shares(secret)
		if err != nil || receiver != j || !bytes.Equal(shares[0], v.Shares[j]) {
			t.Errorf("Shares of receiver %d = %d, %x, %v, want %x", j, receiver, shares, err, v.Shares[j])
		}
	}
}

// TestAbsentSessionVectors checks the limits that rule resharing-12 puts on a header.
func TestAbsentSessionVectors(t *testing.T) {
	sessions := readAbsentVectors(t).Sessions
	for _, v := range sessions {
		if _, err := ParseSession(v.Bytes); !errors.Is(err, absentErrors[v.Error]) {
			t.Errorf("%s: error = %v, want %q", v.Name, err, v.Error)
		}
	}
	t.Logf("testdata/absent_vectors.json: %d sessions", len(sessions))
}

// TestAbsentDealingVectors checks that each step of the verification in rule resharing-12 rejects a bad proof.
func TestAbsentDealingVectors(t *testing.T) {
	file := readAbsentVectors(t)
	s := file.Ceremonies[0].session()
	valid := file.Ceremonies[0].Dealings[0]
	for _, v := range file.Dealings {
		d, err := s.CheckDealing(valid.Dealer, v.apply(valid.Bytes))
		if err == nil {
			_, err = s.verifyEncryption(d)
		}
		if !errors.Is(err, absentErrors[v.Error]) {
			t.Errorf("%s: error = %v, want %q", v.Name, err, v.Error)
		}
	}
	t.Logf("testdata/absent_vectors.json: %d dealings", len(file.Dealings))
}

// TestAbsentRecordVectors checks rule resharing-12: a damaged or forged record gives an absent receiver an error or its
// share.
func TestAbsentRecordVectors(t *testing.T) {
	file := readAbsentVectors(t)
	ceremony := file.Ceremonies[0]
	absent := ceremony.Absent[0]
	for _, v := range file.Records {
		var shares [][]byte
		transcript, err := OpenRecord(v.apply(ceremony.Record))
		if err == nil {
			_, shares, err = transcript.Shares(ceremony.HostSecrets[absent])
		}
		if !errors.Is(err, absentErrors[v.Error]) {
			t.Errorf("%s: error = %v, want %q", v.Name, err, v.Error)
		}
		if err == nil && !bytes.Equal(shares[0], ceremony.Shares[absent]) {
			t.Errorf("%s: share = %x, want %x", v.Name, shares[0], ceremony.Shares[absent])
		}
	}
	t.Logf("testdata/absent_vectors.json: %d records", len(file.Records))
}
