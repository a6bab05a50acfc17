package replica

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/recording"
)

// Replay applies recorded entries to the replicas that build returns, bypassing consensus and the reactors. It returns
// an error for the first result that differs.
func Replay(entries []recording.Entry, build func() *Replica) error {
	return replayEntries(entries, func() *state { return build().state })
}

func replayEntries(entries []recording.Entry, build func() *state) error {
	s := build()
	for i, recorded := range entries {
		if err := replayEntry(s, recorded); err != nil {
			return fmt.Errorf("entry %d of %d: %w", i, len(entries), err)
		}

		if !recorded.IsRefused && s.slot%recording.ReloadEvery == 0 {
			old := s
			s = build()
			if err := s.restore(old.hash, old.snapshot()); err != nil {
				return fmt.Errorf("restore after entry %d of %d: %w", i, len(entries), err)
			}
		}
	}
	return nil
}

func replayEntry(s *state, recorded recording.Entry) error {
	err := applyRecorded(s, recorded)
	switch {
	case recorded.IsRefused && err == nil:
		return errors.New("the replica accepted what it used to refuse")
	case recorded.IsRefused:
		return nil
	case err != nil:
		return fmt.Errorf("the replica refused what it used to accept: %w", err)
	case !bytes.Equal(recording.Short(s.hash), recorded.State):
		return errors.New("the state differs")
	}
	return nil
}

func applyRecorded(s *state, recorded recording.Entry) error {
	var entry Entry
	if err := codec.Parse(recorded.Data, entry.layout); err != nil {
		return err
	}
	if err := s.validate(&entry); err != nil {
		return err
	}

	blobs := make(blobSet)
	for _, observation := range recorded.Observations {
		blobs.add(observation)
	}
	_, err := s.apply(&entry, blobs)
	return err
}
