package rescue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// These describe a dealer's bundle for one absent receiver (spec resharing-12): a public share, and then the closed
// copies.
const (
	closedCopies   = 30
	closedCopySize = 33 + 32
	bundleSize     = 33 + closedCopies*closedCopySize
)

// madeUp lists holders whose secrets a forger knows.
var madeUp = []string{"s", "t", "u", "v", "w", "x", "y", "z"}

func be32(v int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(v)) }

func scalarOf(b []byte) *btcec.ModNScalar {
	s := new(btcec.ModNScalar)
	s.SetByteSlice(b)
	return s
}

// combination returns delta·G + points[0] + x·points[1] + x²·points[2] + ….
func combination(delta *btcec.ModNScalar, x int, points ...[]byte) []byte {
	var sum btcec.JacobianPoint
	btcec.ScalarBaseMultNonConst(delta, &sum)
	power := new(btcec.ModNScalar).SetInt(1)
	for _, encoded := range points {
		var p, term, next btcec.JacobianPoint
		must.Get(btcec.ParsePubKey(encoded)).AsJacobian(&p)
		btcec.ScalarMultNonConst(power, &p, &term)
		btcec.AddNonConst(&sum, &term, &next)
		sum = next
		power.Mul(new(btcec.ModNScalar).SetInt(uint32(x)))
	}
	sum.ToAffine()
	return btcec.NewPublicKey(&sum.X, &sum.Y).SerializeCompressed()
}

// shiftedRecord forges a record for the key X + delta·G from the public messages of an ordinary resharing of X. It
// lists the real holders as absent, and adds eight made-up holders that acknowledge it.
func shiftedRecord(old reshare.Key, genuine *reshare.Transcript, dealings [][]byte, delta *btcec.ModNScalar) []byte {
	const holders = 4
	federation, session := genuine.Federation(), genuine.SessionID()

	b := slices.Concat([]byte("FFRS\x02\x00"), federation[:], be32(2), be32(threshold), be32(threshold),
		be32(holders+len(madeUp)), be32(1))
	for _, host := range slices.Concat(genuine.Receivers(), hostKeysOf(madeUp)) {
		b = append(b, host[:]...)
	}
	b = append(b, holders, 0, 1, 2, 3) // the absent list
	b = append(b, session[:]...)       // Readers can't recompute the session ID, so the genuine one can be copied.
	for i, dealing := range dealings {
		b = slices.Concat(b, be32(i), dealing[:33])
	}
	transcript := genuine.Bytes()
	commitments := transcript[len(transcript)-holders*32-threshold*33:][:threshold*33]
	b = slices.Concat(b, combination(delta, 0, commitments[:33]), commitments[33:],
		make([]byte, 32*(holders+len(madeUp))))

	for i, dealing := range dealings {
		closed := slices.Clone(dealing[:33])
		for j := range holders {
			b = append(b, combination(delta, j+1, old.PublicShares[i], dealing[33:66], dealing[66:99])...)
			ciphertext := scalarOf(dealing[99+32*j:][:32]).Add(delta).Bytes()
			closed = append(closed, ciphertext[:]...)
		}
		b = append(b, bytes.Repeat(closed, closedCopies)...)
	}
	return acknowledged(b, slices.Concat(secondCommittee, madeUp), madeUp)
}

// shiftedFile returns a file with a forged application key, which is the output key of one of a treasury key's
// addresses. If the members' seeds opened its record, signing a "message" with that key would spend from the treasury.
func shiftedFile(position int) *recovery.File {
	// The forger only needs the public messages of an ordinary handover, in which everyone is present.
	genuine := federation().File
	treasury := genuine.Keys[currentKey]
	generated := genuine.Records[treasury.Record].Data
	old, _ := generatedKey(generated, nil)
	session := must.Get(reshare.NewSession(reshare.Params{
		Federation:   genuine.Federation,
		Ceremony:     2,
		Keys:         []reshare.Key{old},
		OldThreshold: threshold,
		NewThreshold: threshold,
		Receivers:    hostKeysOf(secondCommittee),
	}))
	var logged [][]byte
	var dealings []*reshare.Dealing
	for i, name := range secondCommittee[:threshold] {
		_, share := generatedKey(generated, hostSecretOf(name))
		logged = append(logged, must.Get(session.Deal(i, hostSecretOf(name), [][]byte{share}, [32]byte{})))
		dealings = append(dealings, must.Get(session.CheckDealing(i, logged[i])))
	}

	address := must.Get(must.Get(genuine.Root(treasury)).Derive(bitcoin.Path{Index: 5}))
	delta := scalarOf(address.Tweaks[0][:]).Add(scalarOf(address.Tweaks[1][:]))
	tapTweak := scalarOf(address.Tweaks[2][:])
	if combination(delta, 0, old.Public)[0] == 3 {
		tapTweak.Negate()
	}
	delta.Add(tapTweak)

	record := shiftedRecord(old, must.Get(session.Combine(dealings)), logged, delta)
	file := fileWith(skippedKey{name: "ca", public: combination(delta, 0, old.Public), record: record}, position)
	file.Keys[position].Retired = true
	return file
}

// positions lists the first, a middle and the last place for a key and its record.
var positions = []int{0, 2, lastPosition}

// wantInvalid checks that Parse refuses a file for the given reason.
func wantInvalid(t *testing.T, file *recovery.File, reason string) {
	t.Helper()
	if _, err := reparse(file); !errors.Is(err, recovery.ErrInvalid) || !strings.Contains(err.Error(), reason) {
		t.Errorf("Parse = %v, want %v with the reason %q", err, recovery.ErrInvalid, reason)
	}
}

// wantNoShares checks that a file passes Parse, and that a member who can't decrypt a key's share is told what to do
// and can still use all of its other shares.
func wantNoShares(t *testing.T, file *recovery.File, member, key string) {
	t.Helper()
	parsed := must.Get(reparse(file))
	shares, err := parsed.Shares(seedOf(member))
	if !errors.Is(err, recovery.ErrInvalid) || !errors.Is(err, reshare.ErrShare) {
		t.Fatalf("the shares of %s = %v, %v, want ErrInvalid and ErrShare", member, shares, err)
	}
	others := must.Get(federation().File.Shares(seedOf(member)))
	if !slices.EqualFunc(shares, others, func(a, b recovery.Share) bool { return bytes.Equal(a.Secret, b.Secret) }) {
		t.Errorf("the shares of %s = %v, want %v", member, shares, others)
	}

	b := backup.Backup{MasterSeed: seedOf(member), Recovery: parsed}
	if keys, err := b.Check(); !backup.IsPartial(err) || len(keys) != len(others) {
		t.Errorf("checking the backup gave %d keys and %v, want %d and a partial failure", len(keys), err, len(others))
	}

	f := must.Get(Open(parsed))
	o := must.Get(f.Operator(seedOf(member)))
	signers := append([]string{member}, secondCommittee...)
	for name, want := range map[string]error{"app": nil, key: ErrUnreadable} {
		job := must.Get(f.NewMessagePlan(signers, must.Get(f.KeyNamed(name)), seedOf("message")))
		if _, err := newAttempt(job, o); !errors.Is(err, want) {
			t.Errorf("signing with %s = %v, want %v", name, err, want)
		}
	}

	if !strings.Contains(err.Error(), key) || !strings.Contains(hint.Of(err), "another member") {
		t.Errorf("got %q with the hint %q, want the name %q and advice to use another file", err, hint.Of(err), key)
	}
}

// wantScriptError checks that recover_keys.py fails with an explanation, and only prints the other keys' secrets.
func wantScriptError(t *testing.T, file *recovery.File, members []string, key string) {
	t.Helper()
	secrets, report, err := runScript(t, file, members)
	isExplained := strings.Contains(report, key+": NOT recovered (its record is damaged or forged") &&
		strings.Contains(report, "another member")
	if err == nil || !isExplained {
		t.Errorf("the script returned %v, want an error about %s:\n%s", err, key, report)
	}

	// Each recovered key has three branches, so any further descriptor would belong to the bad key.
	recovered := strings.Count(report, ": recovered")
	if !strings.Contains(report, "treasury/2: recovered") || strings.Count(secrets, `"desc"`) != 3*recovered {
		t.Errorf("the script printed %s, want only the descriptors of the other keys:\n%s", secrets, report)
	}
}

func TestScriptListsKeysOfOtherSuites(t *testing.T) {
	level.Need(t, level.CI)
	file := must.Get(recovery.Parse(must.Get(os.ReadFile("../recovery/testdata/recovery.json"))))

	_, report, _ := runScript(t, file, trio) // fails because these seeds belong to another federation

	for _, key := range file.Keys {
		if !strings.Contains(report, key.Name+": NOT recovered") {
			t.Errorf("the report doesn't list %s:\n%s", key.Name, report)
		}
	}
}

func TestForgedRecordCannotRelabelTreasuryShares(t *testing.T) {
	for _, position := range positions {
		wantNoShares(t, shiftedFile(position), "alice", "ca")
	}
}

func TestScriptRefusesRelabeledTreasuryShares(t *testing.T) {
	level.Need(t, level.CI)
	wantScriptError(t, shiftedFile(lastPosition), trio, "ca")
}

func TestTreasuryRecordNeedsEverySignature(t *testing.T) {
	level.Need(t, level.CI)
	for _, position := range positions {
		for _, isRetired := range []bool{false, true} {
			file := fileWith(skippedKeys()[0], position)
			file.Keys[position].Treasury = true
			file.Keys[position].Retired = isRetired
			file.Committee++
			wantInvalid(t, file, "is not signed by every holder")
		}
	}
}

// Without any member's help, a forger makes a key that lists the real members as absent, along with twice as many
// made-up holders.
func TestForgerCannotAddALiveKey(t *testing.T) {
	level.Need(t, level.CI)
	holders := slices.Concat(secondCommittee, madeUp)
	forged := createWithout("deposits", holders, secondCommittee...)

	for _, position := range positions {
		file := fileWith(forged, position)
		wantInvalid(t, file, `key "deposits" does not match the members`)

		// If it lists the made-up holders as members, the real keys no longer match.
		file.Members = xslices.Map(holders, func(name string) recovery.Member {
			return recovery.Member{Name: name, HostKey: hostOf(name).Public()}
		})
		wantInvalid(t, file, `key "app" does not match the members`)

		// So it marks them as retired.
		for i := range file.Keys {
			file.Keys[i].Retired = i != position
		}
		wantInvalid(t, file, `treasury key "treasury/2" is marked as retired`)
	}
}

// The forger marks a genuine key as retired, and gives it a record that some holders haven't signed.
func TestHandoverCannotExplainAnUnsignedRecord(t *testing.T) {
	level.Need(t, level.CI)
	k := skippedKeys()[0]
	file := fileWith(k, lastPosition)
	file.Keys[lastPosition].Retired = true
	newer := must.Get(reparse(file))

	// Covers only compares the older file's records, so they don't have to be valid.
	before, _ := federations()
	older := *before.File
	key := newer.Keys[lastPosition]
	key.Retired = false
	key.Record = len(older.Records)
	older.Keys = append(slices.Clone(older.Keys), key)
	older.Records = append(slices.Clone(older.Records), recovery.Record{Kind: recovery.Resharing, Data: k.record})
	must.Succeed(t, "compare with a file that has the same record", newer.Covers(&older))

	older.Records[key.Record].Data = []byte("the genuine record")
	if err := newer.Covers(&older); !errors.Is(err, recovery.ErrNotCovered) {
		t.Errorf("Covers = %v, want %v", err, recovery.ErrNotCovered)
	}
}

// spoiled returns k with every closed copy in one dealer's bundle changed, and with the original acknowledgements.
func (k skippedKey) spoiled(dealer int) skippedKey {
	k.record = slices.Clone(k.record)
	end := len(k.record) - len(k.present)*reshare.AckSize - (threshold-1-dealer)*bundleSize
	for r := range closedCopies {
		k.record[end-r*closedCopySize-1] ^= 1
	}
	return k
}

// signedAgain returns k with valid acknowledgements of its current transcript.
func (k skippedKey) signedAgain() skippedKey {
	transcript := k.record[:len(k.record)-len(k.present)*reshare.AckSize]
	k.record = acknowledged(transcript, secondCommittee, k.present)
	return k
}

func TestBadBundleIsRefusedInAnyPosition(t *testing.T) {
	level.Need(t, level.CI)
	for i, k := range skippedKeys() {
		position := positions[i]
		for dealer := range threshold {
			damaged := k.spoiled(dealer)
			wantInvalid(t, fileWith(damaged, position), reshare.ErrAck.Error())
			wantNoShares(t, fileWith(damaged.signedAgain(), position), k.skipped[0], k.name)
		}
	}
}

func TestScriptExplainsABadRecordInAnyPosition(t *testing.T) {
	level.Need(t, level.CI)
	for i, k := range skippedKeys() {
		wantScriptError(t, fileWith(k.spoiled(i), positions[i]), k.quorum(), k.name)
	}
}

func TestMalformedRecordIsExplained(t *testing.T) {
	level.Need(t, level.CI)
	k := skippedKeys()[0]
	const (
		version     = 4
		counts      = 42 // t, t', n' and K
		absentCount = counts + 16 + 4*33
	)
	bundles := len(k.record) - len(k.present)*reshare.AckSize - threshold*bundleSize
	overwrite := func(offset int, b []byte) []byte {
		return slices.Concat(k.record[:offset], b, k.record[offset+len(b):])
	}

	records := map[string][]byte{
		"empty":                    nil,
		"ends in the header":       k.record[:absentCount],
		"ends in a bundle":         k.record[:bundles+100],
		"unknown version":          overwrite(version, []byte{3}),
		"huge counts":              overwrite(counts, bytes.Repeat([]byte{0xff}, 16)),
		"many empty keys":          overwrite(counts+4, slices.Concat(be32(0), be32(0), be32(1<<31-1))),
		"too many absent":          overwrite(absentCount, []byte{200}),
		"wrong absent holder":      overwrite(absentCount+1, []byte{1}),
		"nonce isn't on the curve": overwrite(bundles+33, slices.Concat([]byte{2}, make([]byte, 31), []byte{5})),
	}
	for name, record := range records {
		t.Run(name, func(t *testing.T) {
			malformed := k
			malformed.record = record
			file := fileWith(malformed, 0)

			wantInvalid(t, file, "record 0: ")
			wantScriptError(t, file, k.quorum(), k.name)
		})
	}
}

func TestUnreadableKeyDoesNotShareAPlanWithTheTreasury(t *testing.T) {
	level.Need(t, level.CI)
	k := skippedKeys()[0]
	f := must.Get(Open(must.Get(reparse(fileWith(k.spoiled(0).signedAgain(), lastPosition)))))
	scan := &Scan{UTXOs: []UTXO{
		utxoOf(f.Keys[currentKey], bitcoin.Receive, 0, 100_000),
		utxoOf(f.Keys[lastPosition], bitcoin.Receive, 0, 100_000),
		utxoOf(f.Keys[appKey], bitcoin.Receive, 0, 100_000),
	}}
	skipped := must.Get(f.Operator(seedOf(k.skipped[0])))

	jobs := must.Get(f.Sweep(scan, order(k.quorum()))).Jobs

	if len(jobs) != 2 {
		t.Fatalf("got %d plans, want 2", len(jobs))
	}
	if err := skipped.CheckShares(jobs[0]); err != nil || len(jobs[0].Keys) != 2 {
		t.Errorf("the first plan has %d keys and the error %v, want 2 keys and no error", len(jobs[0].Keys), err)
	}
	if err := skipped.CheckShares(jobs[1]); !errors.Is(err, ErrUnreadable) {
		t.Errorf("the second plan has the error %v, want %v", err, ErrUnreadable)
	}
}
