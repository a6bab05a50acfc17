//go:build !toygroup

package reshare

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The vectors come from a prototype of ours in Python. testdata/check_vectors.py recomputes their honest messages.
const vectorsHash = "1c66ab00dd55b04306f5b0bfef3544035159e61f279f0c1284ee41c7ff81b0c7"

type hexBytes []byte

func (h *hexBytes) UnmarshalText(b []byte) (err error) {
	*h, err = hex.DecodeString(string(b))
	return err
}

func plain(list []hexBytes) (out [][]byte) {
	for _, b := range list {
		out = append(out, b)
	}
	return out
}

type vectorKeys []struct {
	Key       hexBytes
	Pubshares []hexBytes
}

func (v vectorKeys) keys() (keys []Key) {
	for _, key := range v {
		keys = append(keys, Key{Public: key.Key, PublicShares: plain(key.Pubshares)})
	}
	return keys
}

type vectorCommittee struct {
	T           int
	HostSecrets []hexBytes `json:"host_secrets"`
	Keys        vectorKeys
	Shares      [][]hexBytes
}

type vectorStep struct {
	Kind, Result string
	Sender       int
	Bytes        hexBytes
	Honest       bool // this package must produce the same bytes
}

type vectorCeremony struct {
	Name                string
	Federation, Session hexBytes
	Ceremony            uint32 `json:"epoch"`
	Old, New            vectorCommittee
	Log                 []vectorStep
	Result              *struct {
		Record hexBytes
		Keys   vectorKeys
		Shares [][]hexBytes
	}
}

type vectorFile struct {
	Ceremonies []vectorCeremony
	Records    []struct {
		Name, Error string
		Record      hexBytes
		HostSecret  hexBytes `json:"host_secret"`
	}
}

func readVectors(t *testing.T) (file vectorFile) {
	t.Helper()
	raw := must.Get(os.ReadFile("testdata/vectors.json"))
	if got := fmt.Sprintf("%x", sha256.Sum256(raw)); got != vectorsHash {
		t.Fatalf("SHA-256 of the vectors = %s, want %s", got, vectorsHash)
	}
	if err := json.Unmarshal(raw, &file); err != nil {
		t.Fatal(err)
	}
	return file
}

// vectorErrors translates the names of errors in the vectors.
var vectorErrors = map[string]error{
	"length": ErrLength, "encoding": ErrEncoding, "proof": ErrProof, "dealer": ErrDealer, "count": ErrDealer,
	"key": ErrParams, "parameters": ErrParams, "acknowledgement": ErrAck, "host": ErrHostKey,
	"complaint": ErrComplaint, "complete": errComplete, "repeated": errRepeated,
}

var errComplete, errRepeated = errors.New("complete"), errors.New("repeated")

// A vectorLog stands in for the federation's log. It takes the first t dealings from dealers that aren't convicted.
type vectorLog struct {
	t *testing.T
	vectorCeremony
	session  *Session
	dealt    map[int]bool
	dealings []*Dealing
	acks     map[int][AckSize]byte
	record   []byte
}

func (l *vectorLog) apply(step vectorStep) (string, error) {
	chosen := l.dealings[:min(len(l.dealings), l.Old.T)]
	switch {
	case l.record != nil:
		return "", errComplete
	case step.Kind == "dealing":
		return l.dealing(step)
	case step.Kind == "complaint":
		return l.complaint(step, chosen)
	default:
		return l.ack(step, chosen)
	}
}

func (l *vectorLog) compare(step vectorStep, own []byte) {
	if step.Honest && !bytes.Equal(own, step.Bytes) {
		l.t.Errorf("%s of member %d = %x, want %x", step.Kind, step.Sender, own, step.Bytes)
	}
}

func (l *vectorLog) dealing(step vectorStep) (string, error) {
	if l.dealt[step.Sender] {
		return "", errRepeated
	}
	d, err := l.session.CheckDealing(step.Sender, step.Bytes)
	if err != nil {
		return "", err
	}

	shares := plain(l.Old.Shares[step.Sender])
	l.compare(step, must.Get(l.session.Deal(step.Sender, l.Old.HostSecrets[step.Sender], shares, [32]byte{})))
	l.dealt[step.Sender] = true
	l.dealings = append(l.dealings, d)
	return "taken", nil
}

func (l *vectorLog) complaint(step vectorStep, chosen []*Dealing) (string, error) {
	receiver, dealer, ok := l.session.ComplaintParties(step.Bytes)
	i := slices.IndexFunc(chosen, func(d *Dealing) bool { return d.dealer == dealer })
	if !ok || receiver != step.Sender || i < 0 {
		return "", ErrComplaint
	}
	if l.session.VerifyComplaint(chosen[i], step.Bytes) != nil {
		return fmt.Sprint("guilty: receiver ", receiver), nil // the vectors' name for a complaint that fails
	}
	l.compare(step, must.Get(l.session.Complain(chosen[i:], l.New.HostSecrets[receiver], [32]byte{})))
	l.dealings = slices.Delete(l.dealings, i, i+1)
	clear(l.acks)
	return fmt.Sprint("guilty: dealer ", dealer), nil
}

func (l *vectorLog) ack(step vectorStep, chosen []*Dealing) (string, error) {
	transcript, err := l.session.Combine(chosen)
	if err != nil {
		return "", err
	}
	if len(step.Bytes) != AckSize || !transcript.VerifyAck(step.Sender, [AckSize]byte(step.Bytes)) {
		return "", ErrAck
	}
	own := must.Get(transcript.Acknowledge(l.New.HostSecrets[step.Sender], [32]byte{}))
	l.compare(step, own[:])
	l.acks[step.Sender] = [AckSize]byte(step.Bytes)
	if len(l.acks) < len(l.New.HostSecrets) {
		return "taken", nil
	}
	acks := make([][AckSize]byte, len(l.acks))
	for j := range acks {
		acks[j] = l.acks[j]
	}
	l.record, err = transcript.Record(acks)
	return "complete", err
}

// TestCeremonyVectors checks rules resharing-1, resharing-2, resharing-4, resharing-5, resharing-6, resharing-7 and
// resharing-9 byte by byte, for honest and faulty members.
func TestCeremonyVectors(t *testing.T) {
	ceremonies := readVectors(t).Ceremonies
	if len(ceremonies) != 18 {
		t.Fatalf("read %d ceremonies, want 18", len(ceremonies))
	}
	for _, v := range ceremonies {
		t.Run(v.Name, func(t *testing.T) { runCeremony(t, v) })
	}
	t.Logf("testdata/vectors.json: %d ceremonies", len(ceremonies))
}

func runCeremony(t *testing.T, v vectorCeremony) {
	params := Params{
		Federation:   [32]byte(v.Federation),
		Ceremony:     v.Ceremony,
		OldThreshold: v.Old.T,
		Keys:         v.Old.Keys.keys(),
		NewThreshold: v.New.T,
	}
	for _, secret := range v.New.HostSecrets {
		params.Receivers = append(params.Receivers, must.Get(chilldkg.HostPubkeyGen(secret)))
	}
	log := &vectorLog{
		t:              t,
		vectorCeremony: v,
		session:        must.Get(NewSession(params)),
		dealt:          map[int]bool{},
		acks:           map[int][AckSize]byte{},
	}
	if id := log.session.ID(); !bytes.Equal(id[:], v.Session) {
		t.Fatalf("session ID = %x, want %x", id, v.Session)
	}

	for i, step := range v.Log {
		got, err := log.apply(step)
		if name, refused := strings.CutPrefix(step.Result, "refused: "); refused {
			if err == nil || !errors.Is(err, vectorErrors[name]) {
				t.Fatalf("step %d, a %s: error = %v, want %q", i, step.Kind, err, name)
			}
		} else if err != nil || got != step.Result {
			t.Fatalf("step %d, a %s = %q, %v, want %q", i, step.Kind, got, err, step.Result)
		}
	}

	if v.Result == nil {
		if log.record != nil {
			t.Fatal("the ceremony completed, want no record")
		}
		return
	}
	if !bytes.Equal(log.record, v.Result.Record) {
		t.Fatalf("record = %x, want %x", log.record, v.Result.Record)
	}

	transcript := must.Get(OpenRecord(log.record))
	if got, want := transcript.Keys(), v.Result.Keys.keys(); !reflect.DeepEqual(got, want) {
		t.Errorf("new keys = %x, want %x", got, want)
	}
	for j, secret := range v.New.HostSecrets {
		receiver, shares, err := transcript.Shares(secret)
		if want := plain(v.Result.Shares[j]); err != nil || receiver != j || !reflect.DeepEqual(shares, want) {
			t.Errorf("Shares of receiver %d = %d, %x, %v, want %x", j, receiver, shares, err, want)
		}
	}
}

// TestRecordVectors checks rule resharing-9: damaged records and foreign host keys don't produce a share.
func TestRecordVectors(t *testing.T) {
	records := readVectors(t).Records
	if len(records) != 7 {
		t.Fatalf("read %d records, want 7", len(records))
	}
	for _, v := range records {
		transcript, err := OpenRecord(v.Record)
		if err == nil {
			_, _, err = transcript.Shares(v.HostSecret)
		}
		if err == nil || !errors.Is(err, vectorErrors[v.Error]) {
			t.Errorf("%s: error = %v, want %q", v.Name, err, v.Error)
		}
	}
	t.Logf("testdata/vectors.json: %d records", len(records))
}
