package commands

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
)

// doubleVotes returns a file proving that a key's owner double-voted in two slots of a federation.
func doubleVotes(federation module.Hash, key ed25519.PrivateKey) []byte {
	sized := func(s string) []byte { return append([]byte{byte(len(s))}, s...) }
	culprit := protocols.IDOf(key.Public().(ed25519.PublicKey))
	other := protocols.IDOf(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{2}, 32)).Public().(ed25519.PublicKey))
	committee := module.NewCommittee(federation, 1, []module.MemberID{culprit, other})

	prefix := slices.Concat(sized("frostfed/v1/agreement vote"), committee.ID[:], sized(string(culprit)))
	proof := sized(string(culprit))
	for slot := range uint64(2) {
		for entry := range byte(2) {
			kindAndSlot := binary.BigEndian.AppendUint64([]byte{1}, slot)
			round := make([]byte, 4)
			hash := append(make([]byte, 31), entry+1)
			vote := slices.Concat(kindAndSlot, round, hash)
			proof = slices.Concat(proof, vote, ed25519.Sign(key, slices.Concat(prefix, vote)))
		}
	}

	e, _ := evidence.FromCommittee(committee, protocols.Fault{Kind: consensus.FaultRepeatedDoubleVote, Proof: proof})
	return e.PEM()
}

func TestOutsiderVerifiesEvidenceAndSignaturesWithoutADaemon(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2)
	dir := c.Config("member1").Dir
	files := t.TempDir()
	outside := func(stdin string, args ...string) outcome {
		return execute(t, "/nonexistent", stdin, append([]string{"verify"}, args...)...)
	}
	status, err := c.Member("member1").Status(t.Context())
	must.Do(t, err)
	id := status.Federation
	identity, err := frostfed.Identity(c.Config("member2"))
	must.Do(t, err)
	secret, err := identity.Raw()
	must.Do(t, err)

	// A member lists the evidence in its directory.
	execute(t, dir, "", "member", "evidence").want(t, cli.ExitOK, "has no evidence")
	must.Do(t, os.Mkdir(filepath.Join(dir, "evidence"), 0o700))
	name := "ab" + status.Federation.String()[2:] + ".pem"
	must.Do(t, os.WriteFile(filepath.Join(dir, "evidence", name), doubleVotes(module.Hash(id), secret), 0o600))
	execute(t, dir, "", "member", "evidence").want(t, cli.ExitOK, `^ab\w+ +member2 +double_votes.*after a rollback`)
	if report := execute(t, dir, "", "doctor").stdout; !strings.Contains(report, "warning  evidence: ") {
		t.Errorf("doctor printed\n%s\nwant a warning about the evidence", report)
	}
	execute(t, dir, "", "member", "evidence", "cd").want(t, cli.ExitError, "0 evidence IDs")

	// It exports a proof, which an outsider verifies against the charter.
	file, charter := filepath.Join(files, "proof.pem"), filepath.Join(dir, "charter.toml")
	execute(t, dir, "", "member", "evidence", "ab", "--out", file).want(t, cli.ExitOK, "the evidence against member2")
	outside("", "evidence", file, "--charter", charter).want(t, cli.ExitOK, "^guilty: member2 ", "after a rollback")
	outside("", "evidence", file).want(t, cli.ExitUsage, "no federation given")
	outside("", "evidence", file, "--federation", "ff"+hex.EncodeToString(make([]byte, 31))).
		want(t, cli.ExitError, "another federation")
	outside("nonsense", "evidence", "-", "--charter", charter).want(t, cli.ExitError, "malformed evidence")

	// A non-member can incriminate itself. That must not look like evidence against a member.
	outsider := ed25519.NewKeyFromSeed(make([]byte, 32))
	outsiderID := peer.ID(protocols.IDOf(outsider.Public().(ed25519.PublicKey))).String()
	forged := string(doubleVotes(module.Hash(id), outsider))
	outside(forged, "evidence", "-", "--charter", charter).want(t, cli.ExitNotReady, "isn't a known member")
	outside(forged, "evidence", "-", "--charter", charter, "--peer", outsiderID).
		want(t, cli.ExitOK, "^guilty: "+outsiderID)
	outside("", "evidence", file, "--charter", charter, "--peer", outsiderID).
		want(t, cli.ExitError, ", not "+outsiderID)

	// An outsider can also verify signatures on a message and on a hash.
	key := c.EnsureKey("reserves")
	address, err := key.Address(0)
	must.Do(t, err)
	signature, err := key.SignMessage(t.Context(), 0, []byte("week 47"))
	must.Do(t, err)
	outside("", "signature", signature, "--address", address, "--text", "week 47").want(t, cli.ExitOK, "is valid")
	outside("week 47\n", "signature", signature, "--address", address, "--file", "-").
		want(t, cli.ExitError, "not valid")
	outside("", "signature", signature, "--address", "nowhere", "--text", "week 47").
		want(t, cli.ExitUsage, "invalid address")

	// A descriptor accepts the same encodings as its first address, and can't call an unsupported signature invalid.
	descriptor, err := key.Descriptor()
	must.Do(t, err)
	fromJSON := base64.StdEncoding.EncodeToString([]byte(signature))
	for flag, signer := range map[string]string{"--address": address, "--descriptor": descriptor} {
		outside("", "signature", fromJSON, flag, signer, "--text", "week 47").want(t, cli.ExitOK)
		outside("", "signature", signature, flag, signer, "--text", "week 48").want(t, cli.ExitError)
		outside("", "signature", "fulAAAA", flag, signer, "--text", "week 47").want(t, cli.ExitUsage, "not supported")
	}

	raw, err := key.Sign(t.Context(), id[:])
	must.Do(t, err)
	public := hex.EncodeToString(key.PublicKey())
	outside("", "signature", hex.EncodeToString(raw), "--public-key", public, "--hex", status.Federation.String()).
		want(t, cli.ExitOK)
	outside("", "signature", "not a signature", "--public-key", public, "--text", "").
		want(t, cli.ExitUsage, "not valid hex or base64")
}
