package server_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
)

// doubleVotes returns an evidence file proving that a node double-voted in two of a federation's slots.
func doubleVotes(federation module.Hash) []byte {
	sized := func(s string) []byte { return append([]byte{byte(len(s))}, s...) }
	identity := func(seed byte) (ed25519.PrivateKey, module.MemberID) {
		key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
		return key, protocols.IDOf(key.Public().(ed25519.PublicKey))
	}
	key, culprit := identity(1)
	_, other := identity(2)
	committee := module.NewCommittee(federation, 1, []module.MemberID{culprit, other})
	prefix := slices.Concat(sized("frostfed/v1/agreement vote"), committee.ID[:], sized(string(culprit)))
	proof := sized(string(culprit))
	for slot := range uint64(2) {
		for entry := range byte(2) {
			vote := slices.Concat(binary.BigEndian.AppendUint64([]byte{1}, slot), make([]byte, 35), []byte{entry + 1})
			proof = slices.Concat(proof, vote, ed25519.Sign(key, slices.Concat(prefix, vote)))
		}
	}
	e, _ := evidence.FromCommittee(committee, protocols.Fault{Kind: consensus.FaultRepeatedDoubleVote, Proof: proof})
	return e.PEM()
}

func testEvidence(t *testing.T, f federation) {
	c := f.Client("member1")
	name := func(i int) string { return fmt.Sprintf("evidence/%064x", i) }
	none := rpctest.Call(t, c.ListEvidence, &pb.ListEvidenceRequest{})
	rpctest.WantEqual(t, "ListEvidence without files", none, &pb.ListEvidenceResponse{})
	rpctest.RefuseNotFound(t, c.GetEvidence, &pb.GetEvidenceRequest{Name: name(0)})
	rpctest.RefuseInvalid(t, c.GetEvidence, &pb.GetEvidenceRequest{Name: "evidence/../card"})

	id, err := hex.DecodeString(rpctest.Call(t, c.GetStatus, &pb.GetStatusRequest{}).FederationId)
	must.Succeed(t, "decode the federation's ID", err)
	dir := f.Config("member1").Dir
	must.Succeed(t, "make the directory", os.Mkdir(filepath.Join(dir, "evidence"), 0o700))
	files := [][]byte{[]byte("damaged"), doubleVotes(module.Hash{1}), doubleVotes(module.Hash(id))}
	for i, file := range files {
		must.Succeed(t, "write a file", os.WriteFile(filepath.Join(dir, name(i)+".pem"), file, 0o600))
	}

	first := rpctest.Call(t, c.ListEvidence, &pb.ListEvidenceRequest{PageSize: 2})
	if e := first.Evidence; len(e) != 2 || e[0].VerificationError == "" || e[1].Culprit != nil ||
		!strings.Contains(e[1].VerificationError, "federation") {
		t.Errorf("first page = {%v}, want a damaged and a foreign file", first)
	}
	second := rpctest.Call(t, c.ListEvidence, &pb.ListEvidenceRequest{PageToken: first.NextPageToken})
	e := second.Evidence
	if len(e) != 1 || e[0].Offense != consensus.FaultRepeatedDoubleVote || e[0].Culprit == nil || e[0].Pem != nil {
		t.Errorf("second page = {%v}, want double votes without the file", second)
	}
	if e := rpctest.Call(t, c.GetEvidence, &pb.GetEvidenceRequest{Name: name(2)}); !bytes.Equal(e.Pem, files[2]) {
		t.Errorf("GetEvidence = {%v}, want the file", e)
	}
}
