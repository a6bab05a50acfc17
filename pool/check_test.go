package pool

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

func checkMiner(t *testing.T, f *federation, id AccountID, node Node) *Report {
	t.Helper()
	report, err := Check(f.files, Query{Federation: f.id, Miner: address(id) + ".rig", Node: node})
	if err != nil {
		t.Fatalf("Check: %v", err)
	}
	return report
}

type totals struct{ provisional, credited, inFlight, uncovered, unknown bitcoin.Sat }

func totalsOf(r *Report) totals {
	return totals{
		provisional: r.Provisional,
		credited:    r.Credited,
		inFlight:    r.InFlight,
		uncovered:   r.Uncovered,
		unknown:     r.Unknown,
	}
}

func TestCheckAddsUpAMinersUTXOsAndShowsWhatIsUndecided(t *testing.T) {
	f := newFederation()
	reward := utxoOf(1, Join(tableOf(450, each(50_000)), BalanceTable{{tiny, 400, 1}}))
	carry := utxoOf(2, tableOf(3, func(i int) bitcoin.Sat { return []bitcoin.Sat{300, 1e6, 1e6}[i] }))
	batch := utxoOf(3, tableOf(2, each(20_000)))
	expected := utxoOf(4, tableOf(2, each(9000)))
	undecided := utxoOf(5, nil)
	undecided.Value = 777
	f.state(10, f.add(t, reward, Provisional, 9), f.add(t, carry, Carry, 9), f.add(t, batch, Batch, 9),
		f.add(t, expected, Batch, 0), f.add(t, undecided, Undecided, 9))
	node := newLedger(10, reward, carry, batch, undecided)

	cases := map[AccountID]totals{
		miner(0):   {provisional: 50_000, credited: 300, inFlight: 20_000, uncovered: 300, unknown: 777},
		miner(449): {provisional: 50_000, unknown: 777},
		miner(450): {unknown: 777},
		tiny:       {provisional: 400, uncovered: 400, unknown: 777},
		NoAccount:  {unknown: 777},
	}
	for id, want := range cases {
		report := checkMiner(t, f, id, node)
		if err := report.Err(); err != nil {
			t.Errorf("%s: %v, want no error", address(id), err)
		}
		if got := totalsOf(report); got != want {
			t.Errorf("%s: totals %+v, want %+v", address(id), got, want)
		}
	}
}

func TestCheckDoesNotClaimThatAUTXOExists(t *testing.T) {
	f := newFederation()
	u := utxoOf(1, tableOf(2, each(50_000)))
	f.state(10, f.add(t, u, Carry, 9))

	if got := checkMiner(t, f, miner(0), nil).UTXOs[0]; got.Unspent != NotChecked || got.Fallback != Passed {
		t.Errorf("without a node: UTXO %v and fallback payout %v, want not checked and passed",
			got.Unspent, got.Fallback)
	}

	smaller := u
	smaller.Value--
	foreign := u
	foreign.Script = newKey("thief").script()
	for _, node := range []*ledger{newLedger(10), newLedger(10, smaller), newLedger(10, foreign)} {
		report := checkMiner(t, f, miner(0), node)
		if got := report.UTXOs[0].Unspent; got != Failed || report.Credited != 0 || report.Err() == nil {
			t.Errorf("a node without that UTXO: %v with %d sat credited, want failed and 0", got, report.Credited)
		}
	}
}

// TestCheckRefusesAFallbackOfAnotherUTXOOrKey has the federation itself list worthless fallback payouts.
func TestCheckRefusesAFallbackOfAnotherUTXOOrKey(t *testing.T) {
	u := utxoOf(1, tableOf(2, each(50_000)))
	thief := newKey("thief")
	foreign := u
	richer := utxoOf(1, tableOf(2, each(60_000)))
	others := utxoOf(1, BalanceTable{{miner(1), u.Value, 1}})
	foreign.Script = thief.script()

	cases := map[string]struct {
		of  UTXO
		key testKey
	}{
		"another outpoint": {utxoOf(2, u.Balances), poolKey},
		"another key":      {u, thief},
		"another script":   {foreign, thief},
		"another value":    {richer, poolKey},
		"other payees":     {others, poolKey},
	}
	for name, c := range cases {
		f := newFederation()
		e := f.add(t, u, Carry, 9)
		fallback := must.Get(NewFallbackPayout(c.of, testTerms))
		e.Fallback = fallback.ID()
		f.files.write(c.key.signFallback(fallback)...)
		f.state(10, e)

		report := checkMiner(t, f, miner(0), nil)
		if got := report.UTXOs[0]; got.Fallback != Failed || got.TierAmounts != nil || report.Uncovered != 50_000 {
			t.Errorf("a fallback payout with %s: %+v, want it to fail and to cover nothing", name, got)
		}
	}
}

func TestCheckRefusesATableThatOwesMoreThanTheUTXOHolds(t *testing.T) {
	f := newFederation()
	u := utxoOf(1, tableOf(2, each(50_000)))
	e := f.add(t, u, Carry, 9)
	e.Value--
	f.state(10, e)

	report := checkMiner(t, f, miner(0), nil)
	if report.UTXOs[0].BalanceTable != Failed {
		t.Errorf("Check = %+v, want the table to fail", report.UTXOs[0])
	}
	if report.Unknown != e.Value {
		t.Errorf("%d sat are unknown, want all %d", report.Unknown, e.Value)
	}
}

func TestShardMustMatchItsPlaceInTheIndex(t *testing.T) {
	x := make(index, maxShards)
	own := x.shardOf(miner(0))
	data := BalanceTable{{miner(0), 5, 1}}.Encode()
	data = append(data, noRoute[:]...)

	cases := []struct {
		shard int
		sum   bitcoin.Sat
		valid bool
	}{
		{own, 5, true},
		{own, 4, false},
		{own ^ 1, 5, false},
	}
	for _, c := range cases {
		x[c.shard].sum = c.sum
		if _, err := x.decodeShard(data, c.shard); (err == nil) != c.valid {
			t.Errorf("a row of shard %d in %+v: %v", own, c, err)
		}
	}
}

func TestEveryChangedOrMissingFileIsNoticed(t *testing.T) {
	f := newFederation()
	f.rotate(newKey("second"))
	f.state(10, f.add(t, utxoOf(1, tableOf(2, each(15_000))), Carry, 9))
	problem := func() error {
		report, err := Check(f.files, Query{Federation: f.id, Miner: address(miner(0))})
		if err != nil {
			return err
		}
		if report.Err() != nil && report.Credited != report.Uncovered {
			t.Fatalf("the report claims a fallback payout although %v", report.Err())
		}
		return report.Err()
	}

	must.Succeed(t, "checking the unchanged files", problem())
	if len(f.files) != 7 {
		t.Fatalf("the federation has %d files, want 7", len(f.files))
	}

	for name, data := range maps.Clone(f.files) {
		if !IsPublicName(name) {
			t.Errorf("IsPublicName(%q) = false", name)
		}

		for i := 0; i < len(data); i += rounds(37, 1) {
			data[i] ^= 0x10
			if problem() == nil {
				t.Errorf("changing byte %d of %s went unnoticed", i, name)
			}
			data[i] ^= 0x10
		}

		delete(f.files, name)
		if err := problem(); err == nil || errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), name) {
			t.Errorf("without %s: %v, want an error that names the file without reporting a forgery", name, err)
		}
		f.files[name] = data
	}
}

func TestStatementNeedsAKeyThatDescendsFromTheFounders(t *testing.T) {
	thief := newKey("thief")
	forgeries := map[string]func(*federation){
		"two of four founders": func(f *federation) { f.chain.Endorsements = f.chain.Endorsements[:2] },
		"one founder twice":    func(f *federation) { f.chain.Endorsements[2] = f.chain.Endorsements[0] },
		"a non-founder":        func(f *federation) { f.chain.Endorsements[2] = f.endorse(thief, poolKey) },
		"another charter":      func(f *federation) { f.chain.Charter[2] ^= 1 },
		"another first key": func(f *federation) {
			f.chain.First = thief.public()
			f.key = thief
		},
		"a self-certified key": func(f *federation) {
			f.key = thief
			f.rotate(thief)
		},
		"another signer": func(f *federation) {
			f.key = thief
			f.files[keyChainName(thief.public())] = f.chain.File().Data
		},
	}

	for name, forge := range forgeries {
		f := newFederation()
		forge(f)
		f.state(10)

		if _, err := Check(f.files, Query{Federation: f.id}); !errors.Is(err, ErrInvalid) {
			t.Errorf("a statement that relies on %s: %v, want ErrInvalid", name, err)
		}
	}
}

func TestKeyChainNeedsTwoThirdsOfTheFounders(t *testing.T) {
	founders := slices.Clone(testFounders)
	cards := slices.Clone(testCharter.Founders)
	random := func() [32]byte { return [32]byte{1} }
	for _, name := range []string{"erin", "frank", "grace"} {
		key := newKey(name)
		founders = append(founders, key)
		cards = append(cards, must.Get(membership.NewCard(key.keys, name, 1, nil, random)))
		charter := must.Get(membership.NewCharter("pool", "regtest", cards, testCharter.Modules))
		f := &federation{id: Hash(charter.ID()), chain: KeyChain{Charter: charter.Bytes(), First: poolKey.public()}}

		for i, founder := range founders {
			f.chain.Endorsements = append(f.chain.Endorsements, f.endorse(founder, poolKey))
			want := 3*(i+1) >= 2*len(founders)
			if _, err := f.chain.Verify(f.id); (err == nil) != want {
				t.Errorf("%d of %d founders: %v, want valid = %t", i+1, len(founders), err, want)
			}
		}
	}
}

func TestEveryLinkOfAKeyChainIsChecked(t *testing.T) {
	f := newFederation()
	for _, name := range []string{"second", "third", "fourth"} {
		f.rotate(newKey(name))
	}

	for i, c := range f.chain.Certificates {
		if _, err := f.chain.Verify(f.id); err != nil || !f.chain.Contains(c.Key) {
			t.Fatalf("the genuine chain: %v, want it valid and with key %d", err, i+1)
		}

		signatures := map[string]*[64]byte{
			"endorsement": &f.chain.Endorsements[i].Signature,
			"certificate": &f.chain.Certificates[i].Signature,
		}
		for what, signature := range signatures {
			signature[40] ^= 1
			if _, err := f.chain.Verify(f.id); !errors.Is(err, ErrInvalid) {
				t.Errorf("a forged %s %d: %v, want ErrInvalid", what, i, err)
			}
			signature[40] ^= 1
		}
	}
}

func TestKnownKeyProtectsAgainstFormerMembers(t *testing.T) {
	honest, former := newFederation(), newFederation()
	honest.rotate(newKey("second"))
	known := honest.key.public()
	honest.rotate(newKey("third"))
	honest.state(10)

	former.rotate(newKey("thief"))
	former.state(10)

	query := Query{Federation: honest.id, KnownKey: known}
	if _, err := Check(honest.files, query); err != nil {
		t.Errorf("a statement by the known key's successor: %v", err)
	}
	if _, err := Check(former.files, query); !errors.Is(err, ErrInvalid) {
		t.Errorf("a statement by a forged successor of the first key: %v, want ErrInvalid", err)
	}
}

func TestStatementListsEachUTXOOnceAndConsistently(t *testing.T) {
	good := Entry{Value: 1000, Script: poolKey.script(), Height: 1, State: Carry, Index: Hash{1}}
	changes := map[string]func([]Entry){
		"the same outpoint":   func(e []Entry) { e[1].OutPoint.Index = 0 },
		"too large an amount": func(e []Entry) { e[1].Value = bitcoin.MaxMoney },
		"another script":      func(e []Entry) { e[1].Script = miner(0).Script() },
		"no table":            func(e []Entry) { e[1].Index = Hash{} },
		"an undecided table":  func(e []Entry) { e[1].State = Undecided },
		"an unknown state":    func(e []Entry) { e[1].State = 9 },
	}

	for name, change := range changes {
		s := Statement{Entries: slices.Repeat([]Entry{good}, 2)}
		s.Entries[1].OutPoint.Index = 1
		must.Get(DecodeStatement(s.Files()[0].Data))

		change(s.Entries)
		if _, err := DecodeStatement(s.Files()[0].Data); !errors.Is(err, ErrInvalid) {
			t.Errorf("a second entry with %s: %v, want ErrInvalid", name, err)
		}
	}
}
