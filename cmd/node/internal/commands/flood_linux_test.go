package commands

import (
	"crypto/sha256"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/server"
)

// BenchmarkCommandsDuringFlood measures the CPU time that a command costs the members while one of them has as many
// proposals or signing requests open as a propose token allows. Commands run in their own process, which isn't counted.
func BenchmarkCommandsDuringFlood(b *testing.B) {
	const proposals, rows = 512, 95

	var addresses []string // Taproot addresses take the longest to check
	for i := range rows {
		_, key := btcec.PrivKeyFromBytes([]byte{byte(i + 1)})
		script := append([]byte{0x51, 32}, schnorr.SerializePubKey(key)...)
		addresses = append(addresses, must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, script)))
	}
	payout := func(id string, amount int) *pb.Proposal {
		order := new(pb.PayoutOrder)
		for _, address := range addresses {
			order.Payees = append(order.Payees, &pb.Payee{Address: address, AmountSat: int64(amount)})
		}
		change := &pb.Proposal_CreatePayout{PayoutId: id, Order: order}
		return &pb.Proposal{Change: &pb.Proposal_CreatePayout_{CreatePayout: change}}
	}
	propose := func(api *client.Client, p *pb.Proposal) error {
		_, err := api.CreateProposal(b.Context(), &pb.CreateProposalRequest{Proposal: p})
		return err
	}

	floods := []struct {
		name  string
		count int
		open  func(api *client.Client, i int) error
	}{
		{"rivals", proposals, func(api *client.Client, i int) error { return propose(api, payout("x", 1000+i)) }},
		{"copies", proposals, func(api *client.Client, i int) error {
			return propose(api, payout(fmt.Sprint("x", i), 1000))
		}},
		{"keys", proposals, func(api *client.Client, i int) error {
			key := &pb.Proposal_CreateKey{KeyId: "x", Suite: pb.Suite_SUITE_ED25519, Majority: i%2 == 0}
			return propose(api, &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: key}})
		}},
		{"admissions", proposals, func(api *client.Client, i int) error {
			seed := sha256.Sum256(fmt.Append(nil, i))
			keys := must.Get(memberkey.Derive(seed[:], 0))
			card := must.Get(membership.NewCard(keys, "erin", 1, nil, func() [32]byte { return seed }))
			admit := &pb.Proposal_AdmitMember{Card: card.String(), Committee: 1}
			return propose(api, &pb.Proposal{Change: &pb.Proposal_AdmitMember_{AdmitMember: admit}})
		}},
		{"requests", signer.SharedOpen, func(api *client.Client, i int) error {
			message := &pb.SigningRequest_Rfc9591{Message: fmt.Appendf(nil, "%4000d", i)}
			request := &pb.SigningRequest{Key: "keys/k", Payload: &pb.SigningRequest_Rfc9591_{Rfc9591: message}}
			_, err := api.CreateSigningRequest(b.Context(), &pb.CreateSigningRequestRequest{SigningRequest: request})
			return err
		}},
	}
	for _, flood := range floods {
		b.Run(flood.name, func(b *testing.B) {
			serve := frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true })
			c := frostfedtest.NewCluster(b, 2, frostfedtest.WithBitcoin(), serve)
			c.EnsureKey("k", frostfed.WithSuite(frostfed.Ed25519))
			for _, name := range c.Names() { // without funds, the payout stays queued
				request := &pb.ApproveRequest{Proposal: payout("rent", 999)}
				must.Get(c.Server(name).Client().Approve(b.Context(), request))
			}

			flooder := c.Server("member1").Client()
			var clients sync.WaitGroup
			for first := range 16 {
				clients.Go(func() {
					for i := first; i < flood.count; i += 16 {
						if err := flood.open(flooder, i); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			clients.Wait()

			cancel := &pb.Proposal_Cancel_{Cancel: &pb.Proposal_Cancel{Target: "payouts/rent"}}
			request := &pb.ApproveRequest{Proposal: &pb.Proposal{Change: cancel}}
			number := cli.IDOf(must.Get(flooder.Approve(b.Context(), request)).Name)
			c.Sync()

			dir := c.Config("member2").Dir
			for _, line := range []string{"status", "proposal list", "payout list", "doctor"} {
				b.Run(line, func(b *testing.B) { measureCommand(b, dir, line) })
			}
			b.Run("approve", func(b *testing.B) { measureCommand(b, dir, "proposal approve --yes "+number) })
		})
	}
}

// measureCommand reports the CPU time that this process uses while a command runs.
func measureCommand(b *testing.B, dir, line string) {
	const limit = 5 * time.Second
	args := append(strings.Fields(line), "--dir", dir)
	before := cputime.Used()
	for b.Loop() {
		if output, err := exec.CommandContext(b.Context(), "frostfed", args...).CombinedOutput(); err != nil {
			b.Errorf("%s: %v\n%.2000s", line, err, output)
		}
	}

	used := (cputime.Used() - before) / time.Duration(b.N)
	b.ReportMetric(used.Seconds(), "cpu-s")
	if used > limit {
		b.Errorf("the members used %v of CPU time, want at most %v", used, limit)
	}
}
