package dkg

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/cryptotest"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestProofParameterBoundaries checks which ceremonies a proof can refer to, assuming that the culprit signs anything.
func TestProofParameterBoundaries(t *testing.T) {
	crowd := testParams(Bitcoin, 129).Participants
	negated := crowd[0].HostKey
	negated[0] ^= 1
	cases := []struct {
		name              string
		participants      []Member
		suite             Suite
		threshold, sender int
		isValid           bool
	}{
		{"one participant", crowd[:1], Bitcoin, 1, 0, true},
		{"the most participants", crowd[:128], Bitcoin, 128, 127, true},
		{"too many participants", crowd, Bitcoin, 128, 0, false},
		{"no threshold", crowd[:9], Bitcoin, 0, 0, false},
		{"the lowest threshold", crowd[:9], Bitcoin, 1, 0, true},
		{"the lowest threshold for RFC 9591", crowd[:9], rfc9591.Secp256k1, 2, 0, true},
		{"a lower threshold for RFC 9591", crowd[:9], rfc9591.Secp256k1, 1, 0, false},
		{"an unreachable threshold", crowd[:9], Bitcoin, 10, 0, false},
		{"an unknown suite", crowd[:9], rfc9591.Secp256k1 + 1, 2, 0, false},
		{"an unknown sender", crowd[:9], Bitcoin, 2, 9, false},
		{"a repeated ID", []Member{crowd[0], {crowd[0].ID, crowd[1].HostKey}}, Bitcoin, 2, 0, false},
		{"a repeated host key", []Member{crowd[0], {"other", crowd[0].HostKey}}, Bitcoin, 2, 0, false},
		{"a negated host key", []Member{crowd[0], {"other", negated}}, Bitcoin, 2, 0, false},
		{"an invalid host key", []Member{crowd[0], {ID: "other"}}, Bitcoin, 2, 0, false},
	}
	for _, c := range cases {
		p := proof{claim: claimDealing, params: Params{Suite: c.suite, Threshold: c.threshold}, sender: c.sender}
		if _, err := judgeProof(t, c.participants, false, codec.Write(p.layout)); (err == nil) != c.isValid {
			t.Errorf("VerifyProof with %s = %v, want success: %t", c.name, err, c.isValid)
		}
	}
}

// wantVerdict checks a proof's culprit and kind. An empty kind means that the proof must be refused.
func (c *ceremony) wantVerdict(what string, p proof, culprit int, kind string) {
	c.Helper()
	if got, err := c.judge(c.encodeProof(p)); got.Kind != kind || (kind != "" && got.Culprit != nodeID(culprit)) {
		c.Errorf("suite %d: %s shows %+v (%v), want %q for node %d", c.Suite, what, got, err, kind, culprit)
	}
}

// accusation returns a proof about one of the accusations in a complaint.
func (c *ceremony) accusation(author int, complaint []byte, accused int, dealing []byte) proof {
	return proof{
		claim:     claimAccusation,
		sender:    author,
		broadcast: c.sign(author, partComplaint, complaint),
		accused:   accused,
		dealing:   c.sign(accused, partDealing, dealing),
	}
}

// TestComplaintBoundaries checks which complaints are well formed. A proof can refer to any accusation in one that is.
func TestComplaintBoundaries(t *testing.T) {
	const author = 1
	c := newCeremony(t, testParams(Bitcoin, 4), 1).run()
	cases := []struct {
		accused      []int
		isWellFormed bool
	}{
		{[]int{0}, true}, {[]int{3}, true}, {[]int{0, 2, 3}, true},
		{nil, false}, {[]int{4}, false}, {[]int{0, author}, false}, {[]int{0, 0}, false}, {[]int{0, 3, 2}, false},
	}
	for _, tc := range cases {
		var complaint []byte
		for _, accused := range tc.accused {
			complaint = append(complaint, c.accuse(author, accused, c.payload(accused, partDealing))...)
		}

		what := fmt.Sprint("a complaint about ", tc.accused)
		kindIf := map[bool]string{true: FaultComplaint}
		p := proof{claim: claimComplaint, sender: author, broadcast: c.sign(author, partComplaint, complaint)}
		c.wantVerdict(what, p, author, kindIf[!tc.isWellFormed])
		for accused := range 5 {
			p := c.accusation(author, complaint, accused, c.payload(accused, partDealing))
			c.wantVerdict(what, p, author, kindIf[tc.isWellFormed && slices.Contains(tc.accused, accused)])
		}

		p.broadcast = c.sign(author, partComplaint, append(complaint, 0))
		c.wantVerdict(what+" with a trailing byte", p, author, FaultComplaint)
	}

	// The first participant's index is also the zero value.
	aboutItself := proof{claim: claimComplaint, broadcast: c.sign(0, partComplaint, c.accuse(0, 0, nil))}
	c.wantVerdict("a complaint about its author", aboutItself, 0, FaultComplaint)

	for _, unknown := range []claim{0, claimSigned + 1} {
		p := proof{claim: unknown, sender: author, broadcast: c.sign(author, partComplaint, nil)}
		c.wantVerdict("an unknown claim", p, author, "")
	}
}

// TestDealingBoundaries checks which dealings are well formed, and who is to blame after a complaint with an invalid
// proof. That's the dealer if the dealing can't be decoded, but a complaint doesn't test the proof of possession.
func TestDealingBoundaries(t *testing.T) {
	const n, dealer, author = 3, 2, 0
	for _, suite := range append(rfc9591.Suites(), Bitcoin) {
		c := newCeremony(t, testParams(suite, n), 1).run()
		honest := c.payload(dealer, partDealing)
		start, size := 0, 33 // of the commitments
		if suite != Bitcoin {
			start, size = 1, suite.PublicKeySize()
		}
		nonce := len(honest) - 64 - 32*n - 33
		ones := bytes.Repeat([]byte{0xff}, 33)
		cases := []struct {
			name                    string
			offset                  int
			value                   []byte
			isDecoded, isWellFormed bool
		}{
			{"a share of zero", nonce + 33, make([]byte, 32), true, true},
			{"a share that's out of range", nonce + 33, ones[:32], false, false},
			{"a secret of zero", start, make([]byte, size), suite == Bitcoin, false},
			{"a coefficient of zero", start + size, make([]byte, size), suite == Bitcoin, suite == Bitcoin},
			{"a repeated commitment", start + size, honest[start:][:size], true, true},
			{"a commitment that isn't a point", start + size, ones[:size], false, false},
			{"an invalid proof of possession", nonce - 32, make([]byte, 32), true, false},
			{"a nonce at infinity", nonce, make([]byte, 33), false, false},
			{"another first byte", 0, []byte{9}, false, false},
		}

		for _, tc := range cases {
			body := bytes.Clone(honest[:len(honest)-64])
			copy(body[nonce:], generator)
			copy(body[tc.offset:], tc.value)
			dealing := c.proveGenerator(dealer, body)

			p := proof{claim: claimDealing, sender: dealer, broadcast: c.sign(dealer, partDealing, dealing)}
			c.wantVerdict(tc.name, p, dealer, map[bool]string{false: FaultDealing}[tc.isWellFormed])
			p = c.accusation(author, c.accuse(author, dealer, dealing), dealer, dealing)
			if tc.isDecoded {
				c.wantVerdict("a complaint about "+tc.name, p, author, FaultComplaint)
			} else {
				c.wantVerdict("a complaint about "+tc.name, p, dealer, FaultShare)
			}
		}

		unproven := flip(len(honest) - 1)(honest)
		p := c.accusation(author, c.accuse(author, dealer, unproven), dealer, unproven)
		c.wantVerdict("a complaint about an unproven nonce", p, dealer, FaultShare)
	}
}

var generator = btcec.PrivKeyFromScalar(new(btcec.ModNScalar).SetInt(1)).PubKey().SerializeCompressed()

// proveGenerator appends the proof of knowledge to a dealing whose nonce is the generator. The proof is a BIP 340
// signature with its own tags, in which both secrets are 1.
func (c *ceremony) proveGenerator(dealer int, body []byte) []byte {
	tag := "frostfed/v1/nonce pok/challenge"
	if c.Suite != Bitcoin {
		tag = "frostfed/v1/rfc9591 nonce pok/challenge"
	}
	hash := sha256.Sum256(body)
	challenge := memberkey.Hash(tag, generator[1:], generator[1:], c.id[:], []byte{3: byte(dealer)}, hash[:])
	var e btcec.ModNScalar
	e.SetBytes(&challenge)
	s := e.Add(new(btcec.ModNScalar).SetInt(1)).Bytes()
	return slices.Concat(body, generator[1:], s[:])
}

// TestComplaintAboutAValidShareConvictsItsAuthor uses an accusation whose proof is valid, because it was made for a bad
// dealing with the same nonce.
func TestComplaintAboutAValidShareConvictsItsAuthor(t *testing.T) {
	const dealer, author = 2, 0
	eachSuite(t, func(t *testing.T, suite Suite) {
		c := newCeremony(t, testParams(suite, 3), 1)
		secret := hostSecret(dealer)
		good := must.Get(c.scheme.Deal(secret[:], c.id, secret[:]))
		bad := c.dealBadShare(dealer, author)
		if suite == Bitcoin { // Its nonce depends on the host keys.
			isVictim := func(id int) bool { return id == author }
			bad = must.Get(cryptotest.Deal(secret[:], c.hosts, c.id, secret[:], isVictim))
		}
		c.replace(dealer, partDealing, func([]byte) []byte { return bad })
		c.run().wantFault(dealer, FaultShare, true)

		a := accusation{body: c.payload(author, partComplaint), dealing: testVerifier.Hash(good)}
		a.body = a.body[:chilldkg.ComplaintSize]
		p := c.accusation(author, codec.Write(a.layout), dealer, good)
		c.wantVerdict("a complaint about the good dealing", p, author, FaultComplaint)
	})
}

// TestRecordOfOtherParametersIsRefused checks that a record only counts for its own suite, threshold and order.
func TestRecordOfOtherParametersIsRefused(t *testing.T) {
	changes := map[string]func(*Params){
		"suite":     func(p *Params) { p.Suite ^= 3 }, // one whose points have the same size
		"threshold": func(p *Params) { p.Threshold++ },
		"order":     func(p *Params) { slices.Reverse(p.Participants) },
	}
	eachSuite(t, func(t *testing.T, suite Suite) {
		record := newCeremony(t, testParams(suite, 3), 1).run().wantRecord()
		for name, change := range changes {
			params := testParams(suite, 3)
			change(&params)
			if _, err := judgeRecord(t, params, record); err == nil {
				t.Errorf("VerifyRecord with another %s succeeded, want an error", name)
			}
		}
	})
}
