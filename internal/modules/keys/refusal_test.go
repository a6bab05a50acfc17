package keys

import (
	"testing"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
)

func TestRefusalsGiveTheirReason(t *testing.T) {
	s, idle := newStage(t), newStage(t)
	idle.state.running = nil
	ack := directOp{op: opAck, ceremony: 3}
	complaint := directOp{op: opComplaint, ceremony: 3, body: make([]byte, reshare.ComplaintSize)}
	key := s.state.keys[0]
	genuine, err := loadRecord(s, key.Record)
	s.want("loadRecord", err, nil)
	stored := func(blob []byte) error {
		damaged := newStage(t)
		damaged.blobs[key.Record] = blob
		return refusal.Of(RecoveryData(damaged, key))
	}
	withoutData := record{keys: genuine.keys, generation: genuine.generation}
	withoutParticipants := record{keys: genuine.keys, generation: new(dkg.Params), data: genuine.data}
	r := NewReactor(s.state, ReactorConfig{})

	refusal.Check(t, refusal.Table{
		{"a complaint about its author", s.apply(0, complaint.encode()), ErrMalformed.Error()},
		{"a stranger's acknowledgement", s.state.Apply(s, "stranger", ack.encode()), ErrSender.Error()},
		{"an acknowledgement without a ceremony", idle.apply(0, ack.encode()), ErrStale.Error()},
		{"a truncated record", stored(genuine.encode()[:40]), errRecord.Error()},
		{"a record without keys", stored(record{}.encode()), errRecord.Error()},
		{"a record without data", stored(withoutData.encode()), errRecord.Error()},
		{"a record without participants", stored(withoutParticipants.encode()), errRecord.Error()},
		{"a padded number on disk", r.Start([]protocols.Record{{Key: "03/v/x"}}), "unknown record"},
		{"truncated lost votes", r.Start([]protocols.Record{{Key: lostVotesKey, Value: []byte{1}}}), lostVotesKey},
	})

	if !s.state.IsGuest(s.state.running.participants[0].ID) || s.state.IsGuest("stranger") {
		t.Error("the guests don't match the ceremony's participants")
	}
	if _, ok := (&future[int]{isDone: true, err: errRecord}).get(); ok {
		t.Error("a failed job returned a value")
	}
	if _, ok := r.Share(key.Public); ok {
		t.Error("a reactor had a share before decrypting any")
	}
}
