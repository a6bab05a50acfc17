package replica

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Rule upgrades-3. The bytes are spelled out, because every release must write and read exactly this encoding.
func TestRecordsOfANewerReleaseAreRefusedByTheirVersion(t *testing.T) {
	records := []protocols.Record{
		{Key: "a kind of record that only the newer release knows", Value: []byte{1}},
		{Key: "versions", Value: []byte("\x01\x07replica\x00\x00\x00\x09")},
	}
	want := []ModuleVersion{{Name, 9}}
	if got, err := StoredVersions(records); err != nil || !slices.Equal(got, want) {
		t.Errorf("StoredVersions = %v, %v, want %v", got, err, want)
	}
	_, _, err := New(Config{
		Founders: module.Committee{Members: []module.MemberID{"alice"}},
		Sign:     func([]byte) ([64]byte, error) { return [64]byte{}, nil },
		Verify:   protocols.VerifyIdentity,
		Date:     func() int64 { return 0 },
	}, records)
	if !errors.Is(err, ErrVersion) {
		t.Errorf("New = %v, want ErrVersion", err)
	}
}
