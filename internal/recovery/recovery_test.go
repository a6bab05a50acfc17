package recovery

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The files in testdata are real. older.json and recovery.json come from one federation of two members with bonds and
// a pool, before and after a rotation. seed.hex is the seed of its member1.
func read(t testing.TB, name string) []byte {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	must.Do(t, err)
	return text
}

func mustParse(t testing.TB, name string) *File {
	t.Helper()
	f, err := Parse(read(t, name))
	if err != nil {
		t.Fatalf("parsing %s: %v", name, err)
	}
	return f
}

// forge modifies a file's JSON and fixes up its checksum. It returns text unchanged if it doesn't decode.
func forge(t testing.TB, text []byte, change func(*fileJSON)) []byte {
	t.Helper()
	var j fileJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return text
	}

	change(&j)
	checksum, err := j.checksum()
	must.Do(t, err)
	j.Checksum = checksum
	return must.Get(json.Marshal(j))
}

func TestStoredFilesParseAndEncodeToTheSameBytes(t *testing.T) {
	for _, name := range []string{"older.json", "recovery.json", "foreign.json"} {
		if text, err := mustParse(t, name).Encode(); err != nil || !bytes.Equal(text, read(t, name)) {
			t.Errorf("re-encoding %s gave different bytes (err = %v)", name, err)
		}
	}
}

func TestSeedOpensItsSharesFromEveryKindOfRecord(t *testing.T) {
	f := mustParse(t, "recovery.json")
	seed, err := hex.DecodeString(strings.TrimSpace(string(read(t, "seed.hex"))))
	must.Do(t, err)

	shares, err := f.Shares(seed)
	if err != nil {
		t.Fatalf("opening the shares: %v", err)
	}

	var got []string
	for _, share := range shares {
		holder := f.MemberName(share.Key.Sharing.HostKeys[share.Index])
		got = append(got, fmt.Sprint(share.Key.Name, " ", f.Records[share.Key.Record].Kind, " ", holder))
		if text := fmt.Sprintf("%+v %x", shares, share); strings.Contains(text, hex.EncodeToString(share.Secret)) {
			t.Errorf("printing the share of %s shows its secret", share.Key.Name)
		}
	}
	want := []string{
		"treasury/1 resharing member1", "treasury/2 chilldkg member1", "notary rfc9591 member1", "old chilldkg member1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("shares = %q, want %q", got, want)
	}

	if _, err := mustParse(t, "foreign.json").Shares(seed); !errors.Is(err, ErrNoShares) {
		t.Errorf("opening the shares of another federation = %v, want %v", err, ErrNoShares)
	}

	notary := f.Keys[2]
	if notary.Suite == reshare.Bitcoin {
		t.Error("the Ed25519 key has the suite Bitcoin")
	}
	if _, err := f.Root(notary); err == nil {
		t.Error("Root of the Ed25519 key succeeded, want an error")
	}
}

func TestBondsAreSoughtUnderTreasuryKeysOnly(t *testing.T) {
	f := mustParse(t, "recovery.json")
	names := make(map[string]bool)
	for _, lock := range f.BondLocks() {
		if key, ok := f.Key(lock.Key[:]); ok {
			names[key.Name] = true
		}
	}
	if len(names) != 2 || !names["treasury/1"] || !names["treasury/2"] {
		t.Errorf("the locks have the keys %v, want both treasury keys", names)
	}
}

// Only the blockchain knows which version of the newest bond transaction confirmed, so each may have been renewed.
func TestEveryVersionOfTheNewestBondTransactionIsRenewed(t *testing.T) {
	f := mustParse(t, "recovery.json")
	newest := len(f.Bonds.States) - 1
	for i := range 2 {
		version := *f.Bonds.States[newest].Descriptor
		version.Bonds = version.Bonds[i : i+1]
		f.Bonds.States = append(f.Bonds.States, bond.State{Descriptor: &version})
	}

	locks := f.BondLocks()
	for i, version := range f.Bonds.States[newest:] {
		renewal := bond.State{Descriptor: version.Descriptor.Renewal()}
		for _, output := range f.BondFederation().Outputs(&renewal) {
			if !slices.Contains(locks, output.Lock) {
				t.Errorf("version %d: output %d of its renewal is missing from the locks", i, output.OutPoint.Index)
			}
		}
	}
}

func TestFilesAreOrderedByAge(t *testing.T) {
	older := mustParse(t, "older.json")
	newer := mustParse(t, "recovery.json")

	got := []int{older.Compare(newer), newer.Compare(newer), newer.Compare(older)}
	if !slices.Equal(got, []int{-1, 0, 1}) {
		t.Errorf("comparing older, equal and newer files = %v, want -1, 0 and 1", got)
	}
}

func TestDamagedMixedAndForgedFilesAreRefusedWithTheReason(t *testing.T) {
	text := read(t, "recovery.json")
	var foreign fileJSON
	must.Do(t, json.Unmarshal(read(t, "foreign.json"), &foreign))

	forged := func(change func(*fileJSON)) []byte { return forge(t, text, change) }
	flipLast := func(b []byte) { b[len(b)-1] ^= 1 }
	genuine := mustParse(t, "recovery.json")
	withBonds := func(change func(*bond.Descriptor)) []byte {
		d := *genuine.Bonds.States[0].Descriptor
		change(&d)
		return forged(func(j *fileJSON) { j.Bonds.States[0].BondDescriptor = d.Bytes() })
	}
	appKey := [33]byte(genuine.Keys[3].Public)

	const derived = "do not match its keys"
	tests := []struct {
		name   string
		text   []byte
		reason string
	}{
		{"empty", nil, "truncated"},
		{"truncated", text[:len(text)-3], "truncated"},
		{"two files", slices.Concat(text, text), "not JSON"},
		{"other JSON", []byte(`{"version": 1}`), "not a frostfed recovery file"},
		{"edited", bytes.Replace(text, []byte(`"count": 1,`), []byte(`"count": 2,`), 1), "checksum"},
		{"later version", forged(func(j *fileJSON) { j.Version++ }), "version 2"},
		{"acknowledgement", forged(func(j *fileJSON) { flipLast(j.Records[0].Data) }), "invalid acknowledgement"},
		{"certificate", forged(func(j *fileJSON) { flipLast(j.Records[1].Data) }), "certificate signature"},
		{"RFC 9591 certificate", forged(func(j *fileJSON) { flipLast(j.Records[2].Data) }), "certificate signature"},
		{"other federation", forged(func(j *fileJSON) { j.Federation = foreign.Federation }), "belongs to federation"},
		{"foreign record", forged(func(j *fileJSON) { j.Records[1] = foreign.Records[0] }), "not in its record"},
		{"foreign key", forged(func(j *fileJSON) {
			j.Records[1] = foreign.Records[0]
			j.Keys[1].Public = foreign.Keys[0].Public
		}), "does not match the members"},
		{"missing record", forged(func(j *fileJSON) { j.Records = j.Records[:1] }), "is missing"},
		{"missing key", forged(func(j *fileJSON) { j.Keys = j.Keys[1:] }), "1 treasury keys"},
		{"repeated key", forged(func(j *fileJSON) { j.Keys[0] = j.Keys[1] }), "twice"},
		{"repeated name", forged(func(j *fileJSON) { j.Keys[2].Name = j.Keys[3].Name }), "two keys have the name"},
		{"network", forged(func(j *fileJSON) { j.Network = "mainnet" }), derived},
		{"chain code", forged(func(j *fileJSON) { flipLast(j.Keys[0].ChainCode) }), derived},
		{"descriptor", forged(func(j *fileJSON) { j.Keys[0].Branches = foreign.Keys[0].Branches }), derived},
		{"bond", forged(func(j *fileJSON) { flipLast(j.Bonds.States[0].Outputs[1].Script) }), derived},
		{"branch", forged(func(j *fileJSON) { j.Keys[0].Branches[0].Number = 6 }), "invalid branch 6"},
		{"name", forged(func(j *fileJSON) { j.Members[0].Name = "\x1b[2J" }), "not printable"},
		{"too large", make([]byte, MaxSize+1), "larger than"},
		{"many elements", forged(func(j *fileJSON) { j.Name = strings.Repeat(",", len(text)) }),
			"not a frostfed recovery file"},
		{"no addresses", forged(func(j *fileJSON) { j.Keys[0].Branches[0].Count = 0 }), "with 0 addresses"},
		{"hardened addresses", forged(func(j *fileJSON) { j.Keys[0].Branches[0].Count = maxCount + 1 }),
			"invalid branch"},
		{"no keys", forged(func(j *fileJSON) {
			j.Keys = nil
			j.Committee = 0
		}), "0 treasury keys"},
		{"only retired keys", forged(func(j *fileJSON) {
			for i := range j.Keys {
				j.Keys[i].Retired = true
			}
		}), "is marked as retired"},
		{"Ed25519 treasury", forged(func(j *fileJSON) { j.Keys[2].Treasury = true }), `treasury key "notary" is not`},
		{"foreign bonds", withBonds(func(d *bond.Descriptor) { d.Federation[0]++ }), "transaction 0 belongs to"},
		{"bonds of an unknown key", withBonds(func(d *bond.Descriptor) { d.Key[0] ^= 1 }), "not a treasury key"},
		{"bonds of an application key", withBonds(func(d *bond.Descriptor) { d.Key = appKey }), "not a treasury key"},
	}
	for _, c := range tests {
		if _, err := Parse(c.text); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%s: Parse = %v, want %v with the reason %q", c.name, err, ErrInvalid, c.reason)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(read(f, "older.json"))
	f.Add(read(f, "recovery.json"))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = Summarize(text) // must not panic

		file, err := Parse(forge(t, text, func(*fileJSON) {})) // the fuzzer can't find a checksum
		if err != nil {
			return
		}

		encoded, err := file.Encode()
		must.Succeed(t, "encode an accepted file", err)
		_, err = Parse(encoded)
		must.Succeed(t, "parse it again", err)
	})
}

func TestFileThatOtherProgramsReadDifferentlyIsRefused(t *testing.T) {
	text := string(read(t, "recovery.json"))
	tests := []struct {
		name, old, new string
		want           error
	}{
		{name: "other whitespace", old: `"keys":`, new: "\r\n\t\"keys\" :"},
		{name: "other escapes", old: `"keys":`, new: `"\u006beys":`},
		{name: "field in another case", old: `"keys":`, new: `"KEYS":`, want: ErrInvalid},
		{name: "decoy field", old: `"keys":`, new: `"keys": [], "KEYS":`, want: ErrInvalid},
		{name: "nested decoy field", old: `"count":`, new: `"count": 1, "Count":`, want: ErrInvalid},
		{name: "value hidden by a null", old: `"branches":`, new: `"name": null, "branches":`, want: ErrInvalid},
	}
	for _, test := range tests {
		_, err := Parse([]byte(strings.Replace(text, test.old, test.new, 1)))
		if !errors.Is(err, test.want) {
			t.Errorf("%s: Parse = %v, want %v", test.name, err, test.want)
		}
	}
}
