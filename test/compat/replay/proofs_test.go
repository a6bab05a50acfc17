package replay

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/judge"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

// The setups in this file are for tests that use package judge.

func evidenceSetup([][]byte) []module.Module {
	return judge.Modules(func(proof []byte) ([]any, error) {
		e, err := evidence.Decode(proof)
		if err != nil {
			return nil, err
		}
		verdict, err := e.Verify(protocols.VerifyIdentity)
		return []any{verdict.ID[:], verdict.Federation, verdict.Culprit, verdict.Kind}, err
	})
}

func reshareSessionSetup([][]byte) []module.Module {
	return judge.Modules(func(encoded []byte) ([]any, error) {
		session, err := reshare.ParseSession(encoded)
		if err != nil {
			return nil, err
		}
		return []any{session.ID(), session.DealingSize()}, nil
	})
}

func signProofSetup([][]byte) []module.Module {
	return judge.Modules(func(proof []byte) ([]any, error) {
		conviction, err := sign.VerifyProof([32]byte{1}, proof, drivetest.Verify)
		return []any{conviction.Culprit}, err
	})
}

// dkgProofSetup's parameters are whether to check broadcast signatures, followed by the participants.
func dkgProofSetup(params [][]byte) []module.Module {
	verifier := dkg.BroadcastVerifier{
		Hash: sha256.Sum256,
		Verify: func(sender protocols.NodeID, topic string, hash [32]byte, sig []byte) bool {
			want := sha512.Sum512(fmt.Appendf(nil, "%q %q %x", sender, topic, hash))
			return string(params[0]) == "false" || bytes.Equal(sig, want[:])
		},
	}
	return judge.Modules(func(proof []byte) ([]any, error) {
		conviction, err := dkg.VerifyProof(dkgParticipants(params[1:]), verifier, proof)
		return []any{conviction.Culprit, conviction.Kind}, err
	})
}

// dkgRecordSetup's parameters are the ceremony, the suite and threshold, and the participants.
func dkgRecordSetup(params [][]byte) []module.Module {
	ceremony := dkg.Params{
		Ceremony:     [32]byte(params[0]),
		Suite:        dkg.Suite(params[1][0]),
		Threshold:    int(params[1][1]),
		Participants: dkgParticipants(params[2:]),
	}
	return judge.Modules(func(record []byte) ([]any, error) {
		key, err := dkg.VerifyRecord(ceremony, record)
		return []any{key.Public, key.PublicShares}, err
	})
}

// dkgParticipants decodes pairs of a node ID and a host key.
func dkgParticipants(params [][]byte) (participants []dkg.Member) {
	for pair := range slices.Chunk(params, 2) {
		participants = append(participants, dkg.Member{ID: protocols.NodeID(pair[0]), HostKey: [33]byte(pair[1])})
	}
	return participants
}
