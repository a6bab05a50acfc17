package rescue

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The test federation has had two 3-of-4 committees. The first generated treasury/1 and the application key "app". The
// second inherited "app" and treasury/1 and generated treasury/2, while "old" was retired and stayed with the first.
var (
	firstCommittee  = []string{"alice", "bob", "carol", "dave"}
	secondCommittee = []string{"erin", "alice", "frank", "bob"}
	trio            = []string{"alice", "bob", "erin"} // a threshold of the second committee
)

const (
	threshold = 3
	tipHeight = 1000
	tipHash   = "0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206"

	// destination is the regtest form of the first P2WPKH address in BIP 173.
	destination = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
)

// The positions of the keys in Federation.Keys.
const (
	appKey = iota
	currentKey
	retiredKey
	firstTreasuryKey
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func seedOf(name string) []byte {
	seed := sha256.Sum256([]byte(name))
	return seed[:]
}

func hostOf(name string) *memberkey.HostKey { return &must.Get(memberkey.Derive(seedOf(name), 0)).Host }

func hostSecretOf(name string) []byte {
	secret := hostOf(name).Secret()
	return secret[:]
}

func hostKeysOf(names []string) (keys [][33]byte) {
	for _, name := range names {
		keys = append(keys, hostOf(name).Public())
	}
	return keys
}

// generate runs ChillDKG, and returns its recovery data. The result depends only on the arguments.
func generate(label string, names []string) []byte { return generateFor(threshold, label, names) }

func generateFor(t int, label string, names []string) []byte {
	var hosts, broadcast [][]byte
	for _, key := range hostKeysOf(names) {
		hosts = append(hosts, key[:])
	}
	params := must.Get(chilldkg.NewSessionParams(hosts, t))
	session := params.SessionID([32]byte(seedOf(label)), 0)
	for _, name := range names {
		broadcast = append(broadcast, must.Get(params.Deal(hostSecretOf(name), session, seedOf(label+name))))
	}
	opened := must.Get(dealtest.OpenAll(chilldkg.OpenDealing, params, session, broadcast))
	round := must.Get(chilldkg.Combine(opened))
	record := round.EqInput()
	for i, name := range names {
		signature := must.Get(round.Certify(hostSecretOf(name), broadcast[i], seedOf(label)))
		record = append(slices.Clip(record), signature[:]...)
	}
	return record
}

func generatedKey(record, hostSecret []byte) (reshare.Key, []byte) {
	out, _, err := chilldkg.Recover(hostSecret, record)
	check(err)
	return reshare.FromChillDKG(out)
}

// inherit reshares a key of the first committee to the second committee.
func inherit(federation [32]byte, record []byte) []byte {
	key, _ := generatedKey(record, nil)
	session := must.Get(reshare.NewSession(reshare.Params{
		Federation:   federation,
		Ceremony:     2,
		Keys:         []reshare.Key{key},
		OldThreshold: threshold,
		NewThreshold: threshold,
		Receivers:    hostKeysOf(secondCommittee),
	}))

	var dealings []*reshare.Dealing
	for id, name := range firstCommittee[:threshold] {
		_, share := generatedKey(record, hostSecretOf(name))
		dealing := must.Get(session.Deal(id, hostSecretOf(name), [][]byte{share}, [32]byte{}))
		dealings = append(dealings, must.Get(session.CheckDealing(id, dealing)))
	}
	transcript := must.Get(session.Combine(dealings))

	var acks [][reshare.AckSize]byte
	for _, name := range secondCommittee {
		acks = append(acks, must.Get(transcript.Acknowledge(hostSecretOf(name), [32]byte{1})))
	}
	return must.Get(transcript.Record(acks))
}

// federations returns the test federation before and after its membership change.
var federations = sync.OnceValues(func() (before, after *Federation) {
	id := [32]byte(seedOf("federation"))
	records := [][]byte{
		generate("app", firstCommittee), generate("2", secondCommittee), generate("1", firstCommittee),
		generate("treasury/1", firstCommittee),
	}

	key := func(name string, position, record int, retired bool) recovery.Key {
		public, _ := generatedKey(records[position], nil)
		return recovery.Key{
			Name:     name,
			Treasury: position == currentKey || position == firstTreasuryKey,
			Retired:  retired,
			Public:   public.Public,
			Record:   record,
			Branches: []recovery.Branch{
				{Number: bitcoin.Receive, Count: 1100},
				{Number: bitcoin.Change, Count: 10},
				{Number: bitcoin.Pool, Count: 1},
			},
		}
	}
	open := func(committee uint32, names []string, keys []recovery.Key, records ...recovery.Record) *Federation {
		file := recovery.File{
			Federation: id,
			Name:       "test",
			Network:    bitcoin.Regtest,
			Committee:  committee,
			Keys:       keys,
			Records:    records,
		}
		for _, name := range names {
			file.Members = append(file.Members, recovery.Member{Name: name, HostKey: hostOf(name).Public()})
		}
		return must.Get(Open(must.Get(recovery.Parse(must.Get(file.Encode())))))
	}
	generated := func(position int) recovery.Record {
		return recovery.Record{Kind: recovery.ChillDKG, Data: records[position]}
	}
	inherited := func(position int) recovery.Record {
		return recovery.Record{Kind: recovery.Resharing, Data: inherit(id, records[position])}
	}

	before = open(1, firstCommittee,
		[]recovery.Key{
			key("app", appKey, 0, false), key("old", retiredKey, 1, false),
			key("treasury/1", firstTreasuryKey, 2, false),
		},
		generated(appKey), generated(retiredKey), generated(firstTreasuryKey))
	after = open(2, secondCommittee,
		[]recovery.Key{
			key("app", appKey, 0, false), key("treasury/2", currentKey, 1, false),
			key("old", retiredKey, 2, true), key("treasury/1", firstTreasuryKey, 3, false),
		},
		inherited(appKey), generated(currentKey), generated(retiredKey), inherited(firstTreasuryKey))
	return before, after
})

func federation() *Federation {
	_, after := federations()
	return after
}

func operator(name string) *Operator { return must.Get(federation().Operator(seedOf(name))) }

// everybody can sign with all keys. Carol is a former member, so she goes by her host key.
func everybody() []string { return append(slices.Clone(trio), operator("carol").Name) }

// utxoAt returns a UTXO of the test federation, as scantxoutset describes it.
func utxoAt(key int, branch bitcoin.Branch, index uint32, amount bitcoin.Sat) UTXO {
	return utxoOf(federation().Keys[key], branch, index, amount)
}

func utxoOf(key *Key, branch bitcoin.Branch, index uint32, amount bitcoin.Sat) UTXO {
	root := key.root
	derived := must.Get(root.Derive(bitcoin.Path{Branch: branch, Index: index}))
	var txid chainhash.Hash
	rand.Read(txid[:])
	return UTXO{
		OutPoint:   wire.OutPoint{Hash: txid, Index: index},
		Amount:     amount,
		Script:     derived.Script,
		Height:     1,
		Descriptor: fmt.Sprintf("tr([%x%v]%x)#checksum", root.Fingerprint(), derived.Path, derived.InternalKey),
	}
}

// scanText returns what bitcoin-cli would print for UTXOs.
func scanText(utxos ...UTXO) []byte {
	unspents := []map[string]any{}
	for _, u := range utxos {
		unspents = append(unspents, map[string]any{
			"txid": u.OutPoint.Hash.String(), "vout": u.OutPoint.Index, "scriptPubKey": fmt.Sprintf("%x", u.Script),
			"desc": u.Descriptor, "coinbase": u.Coinbase, "height": u.Height,
			"amount": json.Number(fmt.Sprintf("%d.%08d", u.Amount/1e8, u.Amount%1e8)),
		})
	}
	result := map[string]any{"success": true, "height": tipHeight, "bestblock": tipHash, "unspents": unspents}
	return must.Get(json.MarshalIndent(result, "", "  "))
}

// onlyPart is the test federation's descriptor list with the default settings.
var onlyPart = sync.OnceValue(func() Part { return must.Get(federation().FundParts(DefaultGapLimit, MaxPartSize))[0] })

// parseResult reads the result of scanning onlyPart.
func parseResult(result []byte) (*Scan, error) {
	return federation().ReadScan(slices.Concat(lineOf(onlyPart()), result), Funds)
}

func order(operators []string) SweepOptions {
	return SweepOptions{Address: destination, FeeRate: bitcoin.PerVByte(10), Operators: operators}
}

func sweep(operators []string, utxos ...UTXO) *Sweep {
	return must.Get(federation().Sweep(must.Get(parseResult(scanText(utxos...))), order(operators)))
}

// inputAt returns an input that spends a new UTXO at one of a key's receiving addresses.
func inputAt(key int, amount bitcoin.Sat) Input {
	in, _ := federation().inputOf(utxoAt(key, bitcoin.Receive, 0, amount))
	return in
}

// threeInputJob returns a new job with three inputs and two keys. It has the same signers as smallRescue.
func threeInputJob() *Job {
	inputs := []Input{inputAt(currentKey, 50_000), inputAt(appKey, 50_000), inputAt(currentKey, 50_000)}
	outputs := []Output{{Script: must.Get(bitcoin.ParseAddress(bitcoin.Regtest, destination)), Amount: 148_000}}
	return must.Get(federation().NewJob(trio, inputs, outputs))
}

func newDir(t *testing.T, jobs ...*Job) Dir {
	dir := Dir(t.TempDir())
	check(dir.Create(jobs))
	return dir
}

// smallRescue returns a directory with one plan of two inputs. Its signers are erin, alice and bob, in this order.
func smallRescue(t *testing.T) (Dir, *Job) {
	s := sweep(trio, utxoAt(currentKey, bitcoin.Receive, 1, 70_000), utxoAt(appKey, bitcoin.Change, 2, 50_000))
	return newDir(t, s.Jobs...), s.Jobs[0]
}

func (f Dir) path(name string) string { return filepath.Join(string(f), name) }

func (f Dir) put(name string, file []byte) { check(os.WriteFile(f.path(name), file, 0o644)) }

// A process is a call that runs in the background and waits for files.
type process struct {
	t         *testing.T
	waits     chan []*FileError
	ended     chan error
	interrupt context.CancelFunc
}

func start(t *testing.T, run func(context.Context, Progress) error) *process {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	p := &process{t: t, waits: make(chan []*FileError, 100), ended: make(chan error, 1), interrupt: cancel}
	var running sync.WaitGroup
	running.Go(func() { p.ended <- run(ctx, func(waiting []*FileError) { p.waits <- waiting }) })
	t.Cleanup(running.Wait)
	return p
}

// startSigner reads the plans in a directory as a signer does, and signs them.
func startSigner(t *testing.T, dir Dir, name string) *process {
	return start(t, func(ctx context.Context, progress Progress) error {
		jobs, err := dir.Jobs(signersFile())
		if err != nil {
			return err
		}
		return dir.Sign(ctx, jobs, operator(name), progress)
	})
}

// awaitReason blocks until the process reports that it's waiting for member for the given reason.
func (p *process) awaitReason(member string, reason error) {
	p.t.Helper()
	for {
		select {
		case waiting := <-p.waits:
			if slices.ContainsFunc(waiting, func(e *FileError) bool { return blames(e, member, reason) }) {
				return
			}
		case err := <-p.ended:
			p.t.Fatalf("the call returned %v, want it to wait for %s because %v", err, member, reason)
		}
	}
}

func (p *process) awaitSuccess() {
	p.t.Helper()
	if err := <-p.ended; err != nil {
		p.t.Fatalf("the call returned %v, want success", err)
	}
}

func signAll(t *testing.T, dir Dir, names ...string) {
	t.Helper()
	var signers []*process
	for _, name := range names {
		signers = append(signers, startSigner(t, dir, name))
	}
	for _, signer := range signers {
		signer.awaitSuccess()
	}
}

// beginAll writes the nonce file of each signer of a small rescue, and returns their attempts in the signers' order.
func beginAll(dir Dir, j *Job) (attempts []*attempt) {
	for signer, holder := range j.Signers {
		attempts = append(attempts, must.Get(newAttempt(j, operator(holder.Name))))
		dir.put(j.fileName(nonceFile, signer), attempts[signer].file)
	}
	return attempts
}

func blames(err error, member string, reason error) bool {
	var file *FileError
	return errors.As(err, &file) && file.Member == member && errors.Is(file, reason)
}
