package commands

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"unicode"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// candidateIdentifiers returns text that an output might trim, escape or replace, along with random mixtures of it.
// Quoting rules treat both ends of a string specially, so each piece appears at the ends and in the middle.
func candidateIdentifiers() []string {
	pieces := []string{
		"0", "Z", "_", ".", "/", " ", "  ", `"`, `\`, ",", ";", "%41", "<&>", "=1", "-", // ASCII
		"ë", "e\u0301", "山", "\ufffd", // visible
		"\u00a0", "\u3000", "\u00ad", "\u200b", "\u200c", "\u200f", "\ufeff", // spaces and invisible characters
		"👩\u200d💻", "🏴\U000e0067\U000e007f", "\ue000", "\U0003fffd", // emoji sequences, private use and unassigned
		"\x00", "\t", "\n", "\x1b[2J", "\u009b", "\u2028", "\u202e", "\u2066", // controls
	}

	var candidates []string
	for _, piece := range pieces {
		candidates = append(candidates, "a"+piece+"b", piece+"c"+piece)
	}
	random := rand.New(rand.NewPCG(1, 2))
	pick := func() string { return pieces[random.IntN(len(pieces))] }
	for i := range 20 {
		candidates = append(candidates, fmt.Sprint(pick(), pick(), i, pick()))
	}
	return candidates
}

// offerIdentifiers calls create with each candidate, and returns the accepted ones in order.
func offerIdentifiers(t *testing.T, create func(id string) error) []string {
	t.Helper()
	var accepted []string
	for _, id := range candidateIdentifiers() {
		err := create(id)
		switch {
		case err == nil:
			accepted = append(accepted, id)
		case connect.CodeOf(err) != connect.CodeInvalidArgument:
			t.Fatalf("%+q: error %v, want success or an invalid argument", id, err)
		}
	}
	return accepted
}

// wantIdentifiers checks that an output contains each identifier exactly.
func wantIdentifiers(t *testing.T, output string, got, want []string) {
	t.Helper()
	if len(want) == 0 {
		t.Fatal("no identifier was accepted")
	}
	for _, id := range want {
		if !slices.Contains(got, id) {
			t.Errorf("%s doesn't return %+q unchanged", output, id)
		}
	}
}

// wantListed checks a command's JSON output, which contains the API's messages. path is as in jsonAt, with %d for the
// item's index, and the list must have no other items first. It also checks that neither form of the output sends
// anything unprintable to the terminal.
func (term terminal) wantListed(line, path string, want []string) {
	t := term.t
	t.Helper()
	asJSON := term.run(line+" --json", cli.ExitOK)
	var got []string
	for i := range want {
		got = append(got, jsonAt(t, asJSON, fmt.Sprintf(path, i)))
	}
	wantIdentifiers(t, line+" --json", got, want)

	isUnprintable := func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }
	for _, o := range []outcome{asJSON, term.run(line, cli.ExitOK)} {
		joined := strings.NewReplacer("\u200c", "", "\u200d", "").Replace(o.stdout) // scripts and emoji need joiners
		if strings.ContainsFunc(joined, isUnprintable) {
			t.Errorf("frostfed %v printed unprintable characters: %+q", o.args, o.stdout)
		}
	}
}

// wantExported checks a column of the ledger's CSV export. The candidates have no apostrophes of their own.
func (term terminal) wantExported(column string, want []string) {
	t := term.t
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(term.run("wallet history --csv", cli.ExitOK).stdout)).ReadAll()
	must.Do(t, err)

	withoutApostrophes := strings.NewReplacer("'=", "=", "'-", "-")
	var got []string
	for _, row := range rows[1:] {
		got = append(got, withoutApostrophes.Replace(row[slices.Index(rows[0], column)]))
	}
	wantIdentifiers(t, "the CSV's "+column, got, want)
}

// Applications match customers and orders by these identifiers, so whatever a member accepts must come back unchanged
// from the API, --json and CSV.
func TestAcceptedIdentifiersComeBackUnchanged(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()

	// Member names are chosen at setup, so these cover each kind of character that a name can contain.
	names := []string{"_Az.0-9", "0"}
	start := func(t *testing.T) (*frostfedtest.Cluster, terminal) {
		c := newCluster(t, len(names), frostfedtest.WithNames(names...), frostfedtest.WithBitcoin())
		return c, terminalsOf(t, c)[0]
	}

	t.Run("member names", func(t *testing.T) {
		_, alice := start(t)
		alice.wantListed("member list", "members.%d.displayName", names)
	})

	t.Run("labels", func(t *testing.T) {
		c, alice := start(t)
		api := c.Server(names[0]).Client()
		labels := offerIdentifiers(t, func(label string) error {
			request := &pb.CreateReceivingAddressRequest{ReceivingAddress: &pb.ReceivingAddress{Label: label}}
			address, err := api.CreateReceivingAddress(t.Context(), request)
			if err != nil {
				return err
			}
			wantIdentifiers(t, "CreateReceivingAddress", []string{address.Label}, []string{label})
			c.Send(address.Address, 100_000)
			c.Mine(1) // A member can only reserve a few addresses per block.
			return nil
		})
		c.Mine(6)
		rpctest.Until(t, api.ListLedgerEntries, &pb.ListLedgerEntriesRequest{PageSize: 500},
			func(r *pb.ListLedgerEntriesResponse) bool { return len(r.LedgerEntries) == len(labels) })

		alice.wantListed("wallet address --list", "receivingAddresses.%d.label", labels)
		alice.wantListed("wallet history", "ledgerEntries.%d.label", labels)
		alice.wantExported("label", labels)

		stream, err := api.StreamLedger(rpctest.Context(t), new(pb.StreamLedgerRequest))
		must.Do(t, err)
		defer stream.Close()
		var streamed []string
		for len(streamed) < len(labels) && stream.Receive() {
			for _, e := range stream.Msg().LedgerEntries {
				streamed = append(streamed, e.Label)
			}
		}
		wantIdentifiers(t, "StreamLedger", streamed, labels)
	})

	t.Run("signing references", func(t *testing.T) {
		c, alice := start(t)
		c.EnsureKey("orders", frostfed.WithSuite(frostfed.Ed25519), frostfed.WithDoubleSignProtection())
		api := c.Server(names[0]).Client()
		var references []string
		offerIdentifiers(t, func(text string) error {
			reference := fmt.Sprintf("%d/%s", len(references)+1, text)
			created, err := api.CreateSigningRequest(t.Context(), &pb.CreateSigningRequestRequest{
				SigningRequest: &pb.SigningRequest{
					Key:       "keys/orders",
					Reference: reference,
					Payload:   &pb.SigningRequest_Rfc9591_{Rfc9591: &pb.SigningRequest_Rfc9591{Message: []byte("m")}},
				},
			})
			if err != nil {
				return err
			}
			references = append(references, reference)
			wantIdentifiers(t, "CreateSigningRequest", []string{created.Reference}, []string{reference})

			// Only a few requests can be open at once.
			rpctest.Call(t, api.WaitSigningRequest, &pb.WaitSigningRequestRequest{Name: created.Name})
			return nil
		})
		alice.wantListed("sign list", "signingRequests.%d.reference", references)
	})

	t.Run("payout IDs", func(t *testing.T) {
		c, alice := start(t)
		c.Fund(100_000_000)
		order := &pb.PayoutOrder{Payees: []*pb.Payee{{Address: firstPayee, AmountSat: 10_000}}}
		ids := offerIdentifiers(t, func(id string) error {
			change := &pb.Proposal_CreatePayout_{CreatePayout: &pb.Proposal_CreatePayout{PayoutId: id, Order: order}}
			for _, name := range names {
				request := &pb.ApproveRequest{Proposal: &pb.Proposal{Change: change}}
				if _, err := c.Server(name).Client().Approve(t.Context(), request); err != nil {
					return err
				}
			}
			return nil
		})

		// Mine until every payout is in the ledger, along with the deposit.
		api := c.Server(names[0]).Client()
		rpctest.Until(t, api.ListLedgerEntries, &pb.ListLedgerEntriesRequest{PageSize: 500},
			func(r *pb.ListLedgerEntriesResponse) bool {
				c.Mine(1)
				return len(r.LedgerEntries) > len(ids)
			})

		payouts := xslices.Map(ids, func(id string) string { return "payouts/" + id })
		alice.wantListed("payout list --all", "payouts.%d.name", payouts)
		alice.wantExported("reference", ids)
	})

	t.Run("key names", func(t *testing.T) {
		c, alice := start(t)
		keys := offerIdentifiers(t, func(id string) error {
			_, err := c.Server(names[0]).Client().CreateProposal(t.Context(), newKeyRequest(id, ""))
			return err
		})
		alice.wantListed("proposal list", "proposals.%d.createKey.keyId", keys)
	})

	t.Run("request IDs", func(t *testing.T) {
		c, alice := start(t)
		ids := offerIdentifiers(t, func(id string) error {
			_, err := c.Server(names[0]).Client().CreateProposal(t.Context(), newKeyRequest(fmt.Sprintf("%x", id), id))
			return err
		})
		alice.wantListed("proposal list", "proposals.%d.requestId", ids)
	})

	t.Run("token names", func(t *testing.T) {
		_, alice := start(t)
		var tokens []string
		for _, name := range candidateIdentifiers() {
			o := execute(t, alice.dir, "", "admin", "token", "create", "--access", "read", "--", name)
			if o.code == cli.ExitOK {
				tokens = append(tokens, name)
			}
		}
		alice.wantListed("admin token list", "tokens.%d.name", tokens)
	})
}

func newKeyRequest(key, requestID string) *pb.CreateProposalRequest {
	change := &pb.Proposal_CreateKey_{CreateKey: &pb.Proposal_CreateKey{KeyId: key, Suite: pb.Suite_SUITE_ED25519}}
	return &pb.CreateProposalRequest{Proposal: &pb.Proposal{Change: change}, RequestId: requestID}
}

// A customer must not be able to choose a label that looks like another customer's.
func TestHistoryShowsTheSpacesAroundALabel(t *testing.T) {
	entry := &pb.LedgerEntry{Kind: pb.LedgerEntry_KIND_DEPOSIT, Label: "\u3000ann\u00a0"}
	r := responses{"ListLedgerEntries": &pb.ListLedgerEntriesResponse{LedgerEntries: []*pb.LedgerEntry{entry}}}
	url := r.serve(t, func(string, *http.Request) {})

	execute(t, "", "", "wallet", "history", "--api", url).want(t, cli.ExitOK, "␣ann␣")
}
