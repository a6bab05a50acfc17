package sign

import (
	"bytes"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// TestProofBoundaries checks which statements convict a signer that has attested to them. Each one starts as a genuine
// statement about a 2-of-3 key, whose second item has an invalid partial signature.
func TestProofBoundaries(t *testing.T) {
	level.Need(t, level.CI)
	type change = func(st *statement, info *[]byte)
	first := func(index int) change { return func(st *statement, _ *[]byte) { st.batch.first = index } }
	items := func(count int) change {
		return func(st *statement, _ *[]byte) { st.items = slices.Repeat(st.items[1:], count) }
	}
	item := func(edit func(*signedItem)) change {
		return func(st *statement, _ *[]byte) {
			st.items = st.items[1:]
			edit(&st.items[0])
		}
	}
	message := func(size int) change { return item(func(p *signedItem) { p.item.Message = make([]byte, size) }) }
	tweaks := func(count int, tweak byte) change {
		return item(func(p *signedItem) {
			p.item.Tweaks = slices.Repeat([][32]byte{[32]byte(bytes.Repeat([]byte{tweak}, 32))}, count)
			p.item.XOnly = slices.Repeat([]bool{false, true, true}, count)[:count]
		})
	}
	signers := func(ids ...int) change {
		return func(st *statement, _ *[]byte) {
			st.signer = name(ids[0])
			st.signerIDs = ids
		}
	}
	key := func(edit func(participants *[]protocols.NodeID, key *[]byte)) change {
		return func(st *statement, info *[]byte) {
			var id [32]byte
			var participants []protocols.NodeID
			var key []byte
			layout := func(c *codec.Codec) { layoutInfo(c, &id, &participants, &key) }
			must.Do(t, codec.Parse(*info, layout))
			signers(0, 1)(st, nil)
			edit(&participants, &key)
			*info = codec.Write(layout)
		}
	}
	bitcoinKey := func(threshold, n int, lost ...int) change {
		return key(func(participants *[]protocols.NodeID, key *[]byte) {
			dealt := dealBitcoin(1, threshold, n, all(n))[0]
			share := dealt.Share.(BitcoinShare)
			for _, i := range lost {
				share.PubShares[i] = [33]byte{}
			}
			*participants, *key = dealt.Participants, codec.Write(share.layout)
		})
	}

	const neither, bitcoin, others, both = 0, 1, 2, 3
	type testCase struct {
		name     string
		change   change
		convicts int // for which kinds of key
	}
	ones := bytes.Repeat([]byte{0xff}, 33)
	padded := func(b []byte) []byte { return append(slices.Clip(b), 0) }
	cases := []testCase{
		{"the last batch", first(maxItems - maxBatch), both},
		{"a batch after the last", first(maxItems), neither},
		{"an unaligned batch", first(maxBatch / 2), neither},
		{"no items", items(0), neither},
		{"a full batch", items(maxBatch), both},
		{"an overfull batch", items(maxBatch + 1), neither},
		{"only the valid item", func(st *statement, _ *[]byte) { st.items = st.items[:1] }, neither},
		{"the invalid item first", func(st *statement, _ *[]byte) { slices.Reverse(st.items) }, both},
		{"a later item without a nonce", func(st *statement, _ *[]byte) {
			slices.Reverse(st.items)
			st.items[1].nonce = nil
		}, neither},
		{"an empty message", message(0), others},
		{"a short message", message(31), others},
		{"a long message", message(33), others},
		{"a huge message", message(1 << 17), others},
		{"no tweaks", tweaks(0, 0), both},
		{"a tweak of zero", tweaks(1, 0), bitcoin},
		{"a tweak that's out of range", tweaks(1, 0xff), neither},
		{"the most tweaks", tweaks(maxTweaks, 1), bitcoin},
		{"too many tweaks", tweaks(maxTweaks+1, 1), neither},
		{"a signature that's out of range", item(func(p *signedItem) { p.psig = ones[:32] }), both},
		{"an invalid nonce", item(func(p *signedItem) { clear(p.nonce) }), both},
		{"a short nonce", item(func(p *signedItem) { p.nonce = p.nonce[1:] }), neither},
		{"a long nonce", item(func(p *signedItem) { p.nonce = padded(p.nonce) }), neither},
		{"aggregate nonces at infinity", item(func(p *signedItem) { clear(p.aggNonces) }), bitcoin},
		{"invalid aggregate nonces", item(func(p *signedItem) { copy(p.aggNonces, ones) }), neither},
		{"long aggregate nonces", item(func(p *signedItem) { p.aggNonces = padded(p.aggNonces) }), neither},
		{"too few signers", signers(0), neither},
		{"the last signers", signers(1, 2), both},
		{"more signers than needed", signers(0, 1, 2), bitcoin},
		{"a signer beyond the key", signers(0, 3), neither},
		{"only signers beyond the key", signers(3, 4), neither},
		{"a participant that isn't a signer", func(st *statement, _ *[]byte) {
			st.signer, st.signerIDs = name(0), []int{1, 2}
		}, neither},
		{"a repeated participant", key(func(p *[]protocols.NodeID, _ *[]byte) { (*p)[1] = (*p)[0] }), both},
		{"a participant without a name", key(func(p *[]protocols.NodeID, _ *[]byte) { (*p)[2] = "" }), both},
		{"a missing participant", key(func(p *[]protocols.NodeID, _ *[]byte) { *p = (*p)[:2] }), neither},
		{"an extra participant", key(func(p *[]protocols.NodeID, _ *[]byte) { *p = append(*p, "x") }), neither},
		{"an empty key", key(func(_ *[]protocols.NodeID, key *[]byte) { *key = nil }), neither},
		{"a padded key", key(func(_ *[]protocols.NodeID, key *[]byte) { *key = padded(*key) }), neither},
		{"a threshold that's too low", key(func(_ *[]protocols.NodeID, key *[]byte) { (*key)[1] = 1 }), neither},
	}
	bitcoinCases := []testCase{
		{"a threshold of one", bitcoinKey(1, 2), bitcoin},
		{"the most participants", bitcoinKey(2, protocols.MaxMembers), bitcoin},
		{"the last possible signer", func(st *statement, info *[]byte) {
			bitcoinKey(2, protocols.MaxMembers)(st, info)
			signers(0, protocols.MaxMembers-1)(st, info)
		}, bitcoin},
		{"too many participants", bitcoinKey(2, protocols.MaxMembers+1), neither},
		{"a bystander's share at infinity", bitcoinKey(2, 3, 2), bitcoin},
		{"a signer's share at infinity", bitcoinKey(2, 3, 1), neither},
	}

	for _, suite := range append(rfc9591.Suites(), bitcoinSuite) {
		kind, table := others, cases
		var keys []Key
		if suite == bitcoinSuite {
			kind, table = bitcoin, slices.Concat(cases, bitcoinCases)
			keys = dealBitcoin(1, 2, 3, all(3))
		} else {
			keys = dealSuite(t, suite, 2, 3)
		}

		genuine := oneProof(t, keys)
		for _, c := range table {
			if err := forged(t, genuine, c.change); (err == nil) != (c.convicts&kind != 0) {
				t.Errorf("suite %d: VerifyProof with %s = %v, want the opposite", suite, c.name, err)
			}
		}
	}
}
