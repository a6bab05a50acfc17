package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

// raceThroughKillsAndASuccessor checks rule signer-14 with a protected Bitcoin key and four members whose validators
// approve everything. All requests differ, and a killed proposer resumes its own, so exactly one request per reference
// must be signed.
func (f *federation) raceThroughKillsAndASuccessor(key string) {
	const perRound = 4
	members := f.Running()
	successor := key + "/2"
	var signed []int // number of signatures for each reference

	// round has each member request all old references and some new ones, while killing the victims.
	round := func(victims []*daemons.Member, keys ...string) {
		signed = append(signed, make([]int, perRound)...)
		var names []string
		for reference := range signed {
			for i, m := range members {
				names = append(names, f.askForRival(m, keys[(reference+i)%len(keys)], reference))
			}
		}

		for _, m := range victims {
			m.Kill()
		}
		for _, m := range victims {
			m.Start()
		}

		for i, name := range names {
			r := f.awaitOutcome(members[i%len(members)], name)
			if r.State == pb.SigningRequest_STATE_SIGNED {
				signed[i/len(members)]++
				continue
			}
			if r.Winner == nil || (r.Winner.Payload != nil) != (r.Winner.Key == r.Key) {
				f.T.Errorf("want a winner, with a payload only if it is for the same key: %v", r)
			}
		}
		for reference, count := range signed {
			if count != 1 {
				f.T.Fatalf("after a race with %q, reference %d has %d signatures", keys, reference, count)
			}
		}
	}

	decide := func(args ...string) {
		for _, m := range members[1:] {
			m.Run(args...)
		}
		for _, m := range members {
			m.Await("", append(args, "--wait")...)
		}
	}

	decide("key", "create", key, "--double-sign-protection")
	round(members[:1], key)

	_, err := members[0].Try("key", "create", successor)
	if err == nil || !strings.Contains(err.Error(), "same series") {
		f.T.Errorf("creating an ordinary key within the series: %v, want a refusal", err)
	}

	decide("key", "create", successor, "--double-sign-protection")
	round(members, key, successor)

	decide("key", "retire", key, "--yes")
	round(members[2:], successor)
}

// askForRival opens a request for a random message and returns its name.
func (f *federation) askForRival(m *daemons.Member, key string, reference int) string {
	f.T.Helper()
	r, err := m.API.CreateSigningRequest(f.T.Context(), &pb.CreateSigningRequestRequest{
		SigningRequest: &pb.SigningRequest{
			Key:       "keys/" + key,
			Reference: fmt.Sprint(reference),
			Payload:   &pb.SigningRequest_Bip322_{Bip322: &pb.SigningRequest_Bip322{Message: []byte(rand.Text())}},
		},
	})
	if err != nil {
		f.T.Fatalf("%s asked %s for reference %d: %v", m.Name, key, reference, err)
	}
	return r.Name
}

func (f *federation) awaitOutcome(m *daemons.Member, name string) (r *pb.SigningRequest) {
	f.T.Helper()
	kit.Eventually(f.T, "a request of "+m.Name+" ends", func(ctx context.Context) (err error) {
		r, err = m.API.WaitSigningRequest(ctx, &pb.WaitSigningRequestRequest{Name: name})
		if r.GetState() == pb.SigningRequest_STATE_OPEN {
			return fmt.Errorf("still waiting: %v", r.Wait)
		}
		return err
	})
	return r
}
