//go:build legacy

package sim

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/test/mutant"
)

// The tester is tested: whoever breaks a rule, in the driver or in the code that
// the daemon runs, must be noticed, by an invariant that the rule is there for.
//
//	go test ./internal/legacy/sim -run '^TestMutants$' -mutants=all -v

// mostSeeds is how many worlds a mutant may survive.
const mostSeeds = 400

var mutants = []struct {
	name    string
	by      string // the invariants that may notice it
	knobs   string // of its worlds: what it takes to notice it at all
	quick   bool   // CI runs it: at least one for each invariant
	patches []mutant.Patch
}{
	{name: "members speak before they commit", by: "I3", quick: true, patches: []mutant.Patch{
		{"internal/drive/duty.go", "	if err := d.Commit(e.Persist); err != nil {\n		return err\n	}\n", "	defer d.Commit(e.Persist)\n"},
	}},
	{name: "members start with an empty disk", by: "I1 I3 I5 I6 coins", quick: true, patches: []mutant.Patch{
		{"internal/legacy/sim/member.go", "	core, effects, err := federation.Restore(", "	m.disk = newDisk()\n	core, effects, err := federation.Restore("},
	}},
	{name: "each process draws the same randomness", by: "I2", quick: true, patches: []mutant.Patch{ // but for its number, by which others would notice at once
		{"internal/legacy/sim/member.go", "	cfg.Rand, cfg.Restored, m.restored = w.randomness(m.index, m.boot),", "	cfg.Rand, cfg.Restored, m.restored = io.MultiReader(io.LimitReader(w.randomness(m.index, m.boot), 8), w.randomness(m.index, 0)),"},
	}},
	{name: "two keys: broadcast delivers at once, certificates and proofs of broadcasts are not checked", by: "I1 I6", patches: []mutant.Patch{
		{"protocols/echo/machine.go", "protocols.EchoQuorum(n)", "1"},
		{"protocols/echo/machine.go", "protocols.DeliveryQuorum(n)", "1"},
		{"crypto/chilldkg/recover.go", "if id := certEq.culprit(params, eqInput, cert); id >= 0 {", "if id := certEq.culprit(params, eqInput, cert); id >= 1000 {"},
	}},
	{name: "a proposal is compared only with the versions that the log holds", by: "I3", knobs: "Small=true,Versions=6,Pool=0", patches: []mutant.Patch{
		{"internal/legacy/federation/commands.go", "w != nil && same == nil {", "w != nil && same == nil && false {"},
	}},
	{name: "the chain code is each member's own", by: "I1", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/keys.go", "bitcoin.ChainCode(c.id, k.threshPK)", "bitcoin.ChainCode([32]byte{byte(c.acting.index)}, k.threshPK)"},
	}},
	{name: "a pair of nonces stays when it is used", by: "I2", knobs: "N=4,T=3,Adversaries=coordinator,Forget=0", quick: true, patches: []mutant.Patch{
		{"protocols/frost/sign/signer.go", "o.secrets, o.asked, o.busy = nil, asked, true", "o.asked, o.busy = asked, true"},
		{"protocols/frost/sign/signer.go", "\t\tdefer wipe(secrets)\n", ""},
		{"crypto/bip445/nonce.go", "\tn.Wipe()\n\tif k1.IsZero()", "\tif k1.IsZero()"},
	}},
	{name: "the same outside Bitcoin", by: "I2", knobs: "N=4,T=3,Messages=6,Adversaries=coordinator,Forget=0,JobTime=500", patches: []mutant.Patch{
		{"protocols/frost/sign/signer.go", "o.secrets, o.asked, o.busy = nil, asked, true", "o.asked, o.busy = asked, true"},
		{"protocols/frost/sign/signer.go", "\t\tdefer wipe(secrets)\n", ""},
		{"crypto/rfc9591/frost.go", "\tdefer nonce.Wipe()\n\tlist := ", "\tlist := "},
		{"crypto/rfc9591/frost.go", "signer.NonceCommitments[n.CommitmentID] = n", // which the library wipes
			"signer.NonceCommitments[n.CommitmentID] = &frost.Nonce{HidingNonce: n.HidingNonce.Copy(), BindingNonce: n.BindingNonce.Copy(), Commitment: n.Commitment.Copy()}"},
	}},
	{name: "nonces are not random", by: "I2", patches: []mutant.Patch{
		{"protocols/frost/sign/signer.go", "io.ReadFull(m.cfg.Rand, random)", "io.ReadFull(bytes.NewReader(random), random)"},
	}},
	{name: "consent is not stored", by: "I3 restore", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/wishes.go", "c.save(out, wishKey(w.payload), w.form)", ""},
	}},
	{name: "members sign what others consent to", by: "I3", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/payments.go", "return l.core.consenting(a.Payload) && backs(d, l.era.index, a.Payload)",
			"if d == nil { return false }; payload, ok := d.Consent(l.era.index); return !ok || payload == a.Payload"},
	}},
	{name: "the log pays what one member less than t consents to", by: "I3", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/treasury/command.go", "best := s.rules.Threshold - 1", "best := s.rules.Threshold - 2"},
	}},
	{name: "payments for one debt need not exclude each other", by: "I3", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/treasury/exclude.go", "if !possible ||", "if a != b || !possible ||"},
	}},
	{name: "no payment keeps its coins", by: "I5", patches: []mutant.Patch{
		{"internal/legacy/federation/treasury/view.go", "func (v *sight) held(o wire.OutPoint, debt DebtID) bool {\n", "func (v *sight) held(o wire.OutPoint, debt DebtID) bool {\n\tif o.Index < 1<<31 {\n\t\treturn false\n\t}\n"},
	}},
	{name: "entries of the log are not compared with the chain", by: "I3 I5 I9", knobs: "N=4,T=3,Forget=0,Adversaries=forker", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/log.go", "l.state.Check(raw, v)", "l.state.Fold(raw)"},
	}},
	{name: "the log decides with less than a quorum", by: "I9", knobs: "N=4,T=3,Forget=0,Adversaries=forker", patches: []mutant.Patch{
		{"internal/legacy/agree/machine.go", "protocols.EchoQuorum(n)", "max(1, protocols.EchoQuorum(n)-1)"},
	}},
	{name: "members are not locked on what may be decided", by: "I9", knobs: "N=4,T=3,Forget=0,Adversaries=usurper", quick: true, patches: []mutant.Patch{
		{"internal/legacy/agree/round.go", "lock := m.own().last(kindPrecommit)", "lock := new(cast)"},
	}},
	{name: "votes from before a crash do not count", by: "I5 I6 I9", knobs: small + ",N=3,T=2,Late=true,Mistakes=0.8,CrashRate=0.1,Crashes=1000,Lists=4,Fundings=4,FaultTime=100000,Downtime=100,Latency=100,Loss=0.3", quick: true, patches: []mutant.Patch{
		{"internal/legacy/agree/restore.go", "*own.last(v.kind) = cast{v, true}", "_ = v"},
	}},
	{name: "polynomials are of one degree less", by: "I4", quick: true, patches: []mutant.Patch{
		{"crypto/chilldkg/participant.go", "coeffs[k], err = secp.ScalarFromHash(a)\n", "coeffs[k], err = secp.ScalarFromHash(a)\n\t\tif k > 0 && k == len(coeffs)-1 {\n\t\t\tcoeffs[k] = secp.Scalar{}\n\t\t}\n"},
	}},
	{name: "the next coordinator waits for ever", by: "I5", patches: []mutant.Patch{
		{"protocols/frost/sign/signer.go", "l.next = m.now + m.delta", "l.next = m.now + 1<<40"},
	}},
	{name: "nobody is excluded for silence", by: "I5", quick: true, patches: []mutant.Patch{
		{"internal/legacy/dkg/session.go", "m.missed(s)\n", "\n"},
	}},
	{name: "complaints are believed", by: "I6", knobs: "N=4,T=3,Adversaries=complainer,Early=true,Adaptive=false,Forget=0", quick: true, patches: []mutant.Patch{
		{"internal/legacy/dkg/complaint.go", "guilty, err := h.params.Judge(chilldkg.SessionID(h.id), author, a.body, dealing)",
			"_, guilty, err := chilldkg.ComplaintParties(h.params.Hosts(), a.body)"},
	}},
	{name: "one accuser excludes", by: "I6", patches: []mutant.Patch{
		{"internal/legacy/federation/exclude.go", "p.accusers[i] > f && p.accusers[i] == max(f+1, l.judges(p.era)-max(f, 1))", "p.accusers[i] == 1+0*f"},
	}},
	{name: "broadcast delivers what one member echoes", by: "I1 I3 I5 I6", patches: []mutant.Patch{
		{"protocols/echo/machine.go", "protocols.EchoQuorum(n)", "1"},
		{"protocols/echo/machine.go", "protocols.DeliveryQuorum(n)", "1"},
	}},
	{name: "each frame leaves a record", by: "I7", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/core.go", "c.fromAcked(now, out, c.acked.Step(now, from, protocol, frame))",
			"c.fromAcked(now, out, c.acked.Step(now, from, protocol, frame))\n\tout.Persist = append(out.Persist, protocols.Record{Key: \"log/\" + string(frame), Value: make([]byte, 1<<14)})"},
	}},
	{name: "the share is stored", by: "I8", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/keys.go", "c.watchAhead(k)\n\t\tc.saveKey(out, k)\n", "c.watchAhead(k)\n\t\tc.saveKey(out, k)\n\t\tout.Persist = append(out.Persist, protocols.Record{Key: \"log/share\", Value: append([]byte{1}, event.SecShare.Bytes()...)})\n"},
	}},
	{name: "HELLO names the host secret", by: "I8", patches: []mutant.Patch{
		{"internal/legacy/federation/notice.go", "h.deep, _ = c.below(h.height)", "h.deep = c.acting.host.Secret()"},
	}},
	{name: "one member says who owns a coin of the pool", by: "P1", knobs: "Pool=4,N=4,T=3,Graph=,Forget=0,Adversaries=replayer,Early=true", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/treasury/pool.go", "return id == o.Owners }) >= s.rules.Threshold", "return id == o.Owners }) >= 1"},
	}},
	{name: "miners that were paid own a part of the change again", by: "P2 P3", knobs: "Pool=4", quick: true, patches: []mutant.Patch{
		{"internal/legacy/pool/payday.go", "p.Left.Sum() >= hubDust {\n",
			"p.Left.Sum() >= hubDust {\n\t\t\tp.Left = balance.Scale(p.Left.Sum())\n"},
	}},
	{name: "miners pay up to half of their balance in fees", by: "P2", knobs: "Pool=4,Price=40", patches: []mutant.Patch{
		{"internal/legacy/pool/payday.go", "return Cap\n", "return 5000\n"},
		{"internal/legacy/pool/payday.go", "a.Amount*Cap/10_000", "a.Amount*5000/10_000"},
	}},
	{name: "what a payday spent is still owed", by: "I3 P3", knobs: "Pool=4", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/statement.go", "ok && !o.Spent()", "ok && (!o.Spent() || o.Amount > 0)"},
	}},
	{name: "paydays do not wait for the last will of their change", by: "I3", knobs: "Pool=4", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/payments.go", " || !l.hasWills(a)", ""},
	}},
	{name: "there is one payday", by: "I5", knobs: "Pool=4", patches: []mutant.Patch{
		{"internal/legacy/federation/treasury/pool.go", "return s.clock/day > s.payday.last/day ||", "return s.payday.count == 0 && s.clock/day > s.payday.last/day ||"},
	}},
	{name: "a transition that waits is given up for another one", by: "E1 E6", knobs: "Epochs=true", patches: []mutant.Patch{
		{"internal/legacy/membership/judge.go", "if m.dead(r, r.last) {", "if m.chain.Height > r.last.height {"},
	}},
	{name: "who stays away from a key raises the threshold", by: "E2", knobs: "Epochs=true,Intruders=2", patches: []mutant.Patch{
		{"internal/legacy/membership/seal.go", "if r.terms.Threshold(len(members)) != threshold {", "if len(members) < threshold {"},
		{"internal/legacy/membership/judge.go", "applicant && fits)", "applicant && (fits || !fits))"},
	}},
	{name: "what an epoch paid is forgotten with it", by: "E4 I3", knobs: "Epochs=true", patches: []mutant.Patch{
		{"internal/legacy/federation/treasury/handover.go", "slices.Backward(s.Live()) {", "slices.Backward(s.Live()[:0]) {"},
	}},
	{name: "records of a closed era stay", by: "E3", knobs: "Epochs=true", quick: true, patches: []mutant.Patch{
		{"internal/legacy/federation/succession.go", "range slices.Sorted(maps.Keys(e.records)) {", "range slices.Sorted(maps.Keys(e.records))[:0] {"},
	}},
	{name: "messages of another era are taken for those of this one", by: "I6 E6", knobs: "Epochs=true", patches: []mutant.Patch{
		{"internal/legacy/federation/route.go", "return e.tag == tag && e.alive()", "return (e.tag == tag || true) && e.alive()"},
	}},
	{name: "who opens an era late is not told what was said", by: "E5 E6", knobs: "Epochs=true", patches: []mutant.Patch{
		{"internal/legacy/federation/succession.go", "c.resyncEra(now, out, e, from)", ""},
	}},
	{name: "the host key is written down", by: "I8", knobs: "Epochs=true", patches: []mutant.Patch{
		{"internal/legacy/federation/succession.go", "gone.form)", "func(f *codec.Codec) { gone.form(f); secret := b.acting.host.Secret(); f.Fixed(secret[:]) })"},
	}},
}

var brokenLine = regexp.MustCompile(`(?m)^seed (\d+) fails: (\S+) at \d+ ms: (.*)$`)

var withMutants = flag.String("mutants", "", "which of them TestMutants runs: quick or all")

// TestMutants breaks the code of the daemon, if -mutants says so. Without, it only looks whether the
// mutants still fit the code.
func TestMutants(t *testing.T) {
	var all []mutant.Mutant
	for _, m := range mutants {
		all = append(all, mutant.Mutant{Name: m.name, Patches: m.patches})
	}
	if *withMutants == "" {
		if _, err := mutant.Sources("../../..", all); err != nil {
			t.Error(err)
		}
		return
	}
	binary, err := mutant.Build("../../..", t.TempDir(), "internal/legacy/sim", "exponents", all)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			if *withMutants != "all" && !m.quick {
				t.Skip("needs -mutants=all")
			}
			begin := time.Now()
			out, err := mutant.Command(binary, ".", m.name, "-test.run=^TestSeeds$", fmt.Sprintf("-seeds=%d", mostSeeds),
				"-knobs="+m.knobs, "-twice=0", "-first", "-test.timeout=0").CombinedOutput()
			lines := brokenLine.FindAllStringSubmatch(string(out), -1)
			if err == nil || len(lines) == 0 {
				t.Fatalf("survived %d seeds\n%s", mostSeeds, out)
			}
			// Both processors ran on until the first of them failed.
			slices.SortFunc(lines, func(a, b []string) int { return len(a[1]) - len(b[1]) + strings.Compare(a[1], b[1]) })
			seed, invariant, detail := lines[0][1], lines[0][2], lines[0][3]
			if !slices.Contains(strings.Fields(m.by), invariant) {
				t.Errorf("seed %s breaks %s, not %s: %s", seed, invariant, m.by, detail)
			}
			t.Logf("%-3s seed %4s, %4.0f s: %s", invariant, seed, time.Since(begin).Seconds(), detail)
		})
	}
}
