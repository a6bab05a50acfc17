package rescue

import (
	"crypto/ed25519"
	"errors"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var five = []string{"alice", "bob", "carol", "dave", "erin"}

// mixedFederation has a 4-of-5 treasury key, followed by a 3-of-5 application key in each suite, Bitcoin first.
var mixedFederation = sync.OnceValue(func() *Federation {
	file := recovery.File{Federation: [32]byte{5}, Name: "test", Network: bitcoin.Regtest, Committee: 1}
	var hosts [][]byte
	for i, host := range hostKeysOf(five) {
		file.Members = append(file.Members, recovery.Member{Name: five[i], HostKey: host})
		hosts = append(hosts, host[:])
	}
	add := func(key recovery.Key, record recovery.Record) {
		key.Record = len(file.Records)
		file.Keys, file.Records = append(file.Keys, key), append(file.Records, record)
	}
	for i, name := range []string{"treasury/1", "app"} {
		data := generateFor(4-i, name, five)
		key, _ := generatedKey(data, nil)
		add(recovery.Key{Name: name, Treasury: i == 0, Public: key.Public, Branches: []recovery.Branch{{Count: 1}}},
			recovery.Record{Kind: recovery.ChillDKG, Data: data})
	}
	for _, suite := range rfc9591.Suites() {
		params := must.Get(rfc9591.NewParams(suite, must.Get(chilldkg.NewSessionParams(hosts, 3))))
		session := params.SessionID([32]byte{byte(suite)}, 0)
		var dealings [][]byte
		for _, name := range five {
			dealings = append(dealings, must.Get(params.Deal(hostSecretOf(name), session, seedOf(name))))
		}
		opened := must.Get(dealtest.OpenAll(rfc9591.OpenDealing, params, session, dealings))
		round := must.Get(rfc9591.Combine(opened))
		data := round.EqInput()
		for i, name := range five {
			signature := must.Get(round.Certify(hostSecretOf(name), dealings[i], seedOf(name)))
			data = append(data, signature[:]...)
		}
		out, _, err := rfc9591.Recover(nil, data)
		check(err)
		add(recovery.Key{Name: suite.String(), Suite: suite, Public: out.Key.PublicKey()},
			recovery.Record{Kind: recovery.RFC9591, Data: data})
	}
	return must.Get(Open(must.Get(recovery.Parse(must.Get(file.Encode())))))
})

// This test checks rules rescue-6 and rescue-7.
func TestThreeOfFiveSignAMessageInEverySuite(t *testing.T) {
	t.Parallel()
	f := mixedFederation()
	message := seedOf("our next key is")
	names := []string{"alice", "carol", "erin"}
	var operators []*Operator
	for _, name := range names {
		operators = append(operators, must.Get(f.Operator(seedOf(name))))
	}

	for _, key := range f.File.Keys[1:] {
		dir := newDir(t, must.Get(f.NewMessagePlan(names, must.Get(f.KeyNamed(key.Name)), message)))
		j := must.Get(dir.Jobs(f))[0]
		var attempts []*attempt
		for signer, o := range operators {
			attempts = append(attempts, must.Get(newAttempt(j, o)))
			dir.put(j.fileName(nonceFile, signer), attempts[signer].file)
		}

		for _, a := range attempts {
			must.Get(dir.advance(a))
			if _, err := dir.advance(a); err == nil {
				t.Errorf("%s: a nonce was used twice", key.Name)
			}
		}

		_, path, err := dir.Finish(j)
		check(err)
		var isValid bool
		if signature := must.Get(os.ReadFile(path)); key.Suite == reshare.Bitcoin {
			isValid = memberkey.Verify(key.Public, message, signature)
		} else {
			isValid = rfc9591.Verify(key.Suite, key.Public, message, signature) &&
				(key.Suite != rfc9591.Ed25519 || ed25519.Verify(key.Public, message, signature))
		}
		if !isValid {
			t.Errorf("%s: the signature is invalid", key.Name)
		}

		files, _ := dir.collect(j, signatureFile)
		for signer, o := range operators {
			put := func(body []byte) {
				dir.put(j.fileName(signatureFile, signer), must.Get(signatureFile.seal(j.id, o.host, body)))
			}
			bad := slices.Clone(files[signer].body)
			bad[len(bad)-16] ^= 1

			put(bad)
			if _, _, err := dir.Finish(j); !blames(err, o.Name, ErrCheated) {
				t.Errorf("%s: Finish with a bad partial signature = %v, want %s blamed", key.Name, err, o.Name)
			}
			put(files[signer].body)
		}
	}
}

// This test checks rule rescue-7.
func TestMessagePlansThatAreRefused(t *testing.T) {
	f := mixedFederation()
	for _, c := range []struct {
		key             string
		operators, size int
		want            error
	}{
		{"treasury/1", 5, 32, ErrPlan}, {"app", 5, 33, ErrPlan},
		{"ed25519", 5, MaxMessage + 1, ErrPlan}, {"ed25519", 2, 0, ErrSigners},
	} {
		_, err := f.NewMessagePlan(five[:c.operators], must.Get(f.KeyNamed(c.key)), make([]byte, c.size))
		if !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// This test checks rule rescue-2.
func TestEachThresholdGetsItsOwnPlan(t *testing.T) {
	f := mixedFederation()
	scan := must.Get(parseResult(scanText(utxoOf(f.Keys[0], 0, 0, 1e6), utxoOf(f.Keys[1], 0, 0, 1e6))))
	for operators, want := range map[int][]int{5: {3, 4}, 3: {3}} {
		s := must.Get(f.Sweep(scan, order(five[:operators])))
		var got []int
		for _, j := range s.Jobs {
			got = append(got, len(j.Signers))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) || len(s.LeftOut) != 2-len(want) {
			t.Errorf("%d operators: plans with %v signers leave out %v, want %v", operators, got, s.LeftOut, want)
		}
	}
}
