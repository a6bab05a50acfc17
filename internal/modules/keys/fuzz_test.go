package keys

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A move is a valid operation at some point of a ceremony.
type move struct {
	from int
	kind module.Kind // 0 for a direct operation
	body []byte      // nil for the end of an entry
}

// playCeremony returns the moves of ceremony 3, which include a conviction.
func playCeremony(tb testing.TB) (moves []move) {
	s := newStage(tb)
	play := func(m move) {
		s.want("a scripted move", s.play(m), nil)
		moves = append(moves, m)
	}

	play(move{from: 3, body: s.badDealing(0, 3, 4).encode()})
	for index := range 2 {
		for dealer := range 3 {
			if session, _ := s.session(index); !session.needsDealings() {
				play(move{from: 4, body: s.respond(index, 4).complaint})
			}
			play(move{from: dealer, body: s.dealing(index, dealer).encode()})
		}
		play(move{kind: module.Observation, body: s.respond(index, 0).observation})
		for receiver := range 5 {
			play(move{from: receiver, body: s.ack(index, receiver).encode()})
		}
	}

	play(move{body: s.keyRecords[3].encode()})
	play(move{kind: module.Proposal, body: NewKeyProposal("bridge", Bitcoin, Options{})})
	play(move{})
	play(move{body: s.keyProof.encode()})
	play(move{kind: module.Proposal, body: RetireProposal("treasury/1")})
	return moves
}

func (s *stage) play(m move) error {
	switch {
	case m.body == nil:
		s.endEntry()
		if s.change.TargetCommittee != nil && s.ready == s.change.Number {
			s.handOver()
		}
		return nil
	case m.kind == 0:
		return s.apply(m.from, m.body)
	}
	return s.decide(module.Motion{Kind: m.kind, ID: 9, Body: m.body})
}

// FuzzModule plays a ceremony's moves in any order, from any sender, and with modified or arbitrary bytes. The module
// must not panic, change state on an error, or convict an honest dealer.
func FuzzModule(f *testing.F) {
	moves := playCeremony(f)
	var inOrder []byte
	for i := range moves {
		inOrder = append(inOrder, byte(i), 0, 0)
	}
	f.Add(inOrder, []byte("arbitrary"))

	f.Fuzz(func(t *testing.T, program, arbitrary []byte) {
		s := newStage(t)
		for program = program[:min(len(program), 3*64)]; len(program) >= 3; program = program[3:] {
			m := moves[int(program[0])%len(moves)]
			argument := int(program[2])
			change := program[1] % 8
			switch {
			case change == 1:
				m.from = argument % len(s.members)
			case change == 2:
				m.kind = module.Kind(argument % 3)
			case change == 3:
				m.body = arbitrary
			case change == 4:
				m.body = m.body[:min(argument, len(m.body))]
			case change == 5 && len(m.body) > 0:
				m.body = bytes.Clone(m.body)
				m.body[argument*len(m.body)/256] ^= 1 << (argument % 8)
			case change == 6 && s.change.TargetCommittee != nil:
				s.change.Number++
				m = move{}
			}
			_ = s.play(m) // The stage checks that errors don't change anything.

			for _, hash := range s.state.Blobs() {
				if _, ok := s.blobs[hash]; !ok {
					t.Fatalf("the state lists blob %v, which was never stored", hash)
				}
			}
			if argument%2 == 1 {
				s.want("Restore(Snapshot())", s.state.Restore(s.state.Snapshot()), nil)
			}
		}
		if len(s.convicts) > 1 || (len(s.convicts) == 1 && s.convicts[0] != s.members[3].id) {
			t.Fatalf("convicted = %q, want at most the cheater, once", s.convicts)
		}
	})
}

// FuzzRestore checks that a snapshot has only one encoding, and that a rejected snapshot doesn't change anything.
func FuzzRestore(f *testing.F) {
	s := newStage(f)
	for i, m := range playCeremony(f) {
		s.want("a scripted move", s.play(m), nil)
		if i%6 == 0 {
			f.Add(s.state.Snapshot())
		}
	}
	f.Fuzz(func(t *testing.T, snapshot []byte) {
		s := newStage(t)
		err := s.unchangedByError(func() error { return s.state.Restore(snapshot) })
		if got := s.state.Snapshot(); err == nil && !bytes.Equal(got, snapshot) {
			t.Fatalf("Snapshot after Restore = %x, want %x", got, snapshot)
		}
	})
}

// stageLocal is member 0's view of a stage.
type stageLocal struct{ *stage }

func (l stageLocal) Self() module.MemberID          { return l.members[0].id }
func (stageLocal) Now() protocols.Time              { return 0 }
func (stageLocal) Date() int64                      { return 0 }
func (stageLocal) ConfirmedDate() int64             { return 0 }
func (stageLocal) LastCommand() protocols.Time      { return 0 }
func (stageLocal) Proposals() []module.OpenProposal { return nil }

// FuzzReactor gives a reactor an arbitrary record and an arbitrary message. It must not panic, and may blame only the
// sender.
func FuzzReactor(f *testing.F) {
	newStage(f)
	f.Add("2/v/old", []byte{1}, codec.Write((&message{ceremony: 3}).layout))
	f.Add("3/v/corrupt", []byte{1}, codec.Write((&message{ceremony: 3, body: []byte{1, 1, 'x'}}).layout))
	f.Fuzz(func(t *testing.T, key string, value, body []byte) {
		s := newStage(t)
		local := stageLocal{s}
		self := s.members[0]
		sender := s.members[4].id
		r := NewReactor(s.state, ReactorConfig{HostSecret: self.secrets.Host.Secret, Sign: self.sign})
		_ = r.Start([]protocols.Record{{Key: key, Value: value}}) // A rejected record must not have any effect either.

		r.Advance(local)
		for _, fault := range r.Handle(local, module.Message{From: sender, Body: body}).Faults {
			if fault.Culprit != sender {
				t.Fatalf("the reactor blamed %q for a message from %q", fault.Culprit, sender)
			}
		}
		r.Advance(local)
		r.Desired(local)
		r.Waits(local)
	})
}
