package commands

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server/dashboard"
)

// A stateTable builds a member that has an item in every state, and the text that the dashboard must show for each.
type stateTable struct {
	t          *testing.T
	alice, bob *pb.MemberRef

	payouts   pb.ListPayoutsResponse
	payments  pb.ListPaymentsResponse
	proposals pb.ListProposalsResponse
	requests  pb.ListSigningRequestsResponse
	rewards   pb.ListRewardsResponse
	pool      pb.Pool

	// want maps the text that identifies an item's row to the phrases that the row must contain.
	want map[string][]string
}

// TestDashboardAgreesWithTheCLIInEveryState fails for a new value of any of these enums until it's added here.
func TestDashboardAgreesWithTheCLIInEveryState(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	s := &stateTable{
		t:     t,
		alice: &pb.MemberRef{Name: "members/a", DisplayName: "alice"},
		bob:   &pb.MemberRef{Name: "members/b", DisplayName: "bob"},
		want:  make(map[string][]string),
	}
	s.pool.NextPayday = new(pb.NextPayday)
	s.addPayouts()
	s.addProposals()
	s.addRequests()
	s.addPaydays()
	s.addRewards()
	b := browser.New(t)

	b.Open(s.member().serveDashboard(t))
	b.AwaitText("Recent activity")
	kit.Eventually(t, "every list is shown to its end", func(context.Context) error {
		const showMore = `[...document.querySelectorAll('.more')].map(button => button.click()).length`
		if n := browser.Eval[int](b, showMore); n > 0 {
			return fmt.Errorf("%d lists have more rows", n)
		}
		return nil
	})

	for marker, phrases := range s.want {
		row := browser.Eval[string](b, fmt.Sprintf(`[...document.querySelectorAll('li.payout, li.event, article')]
			.map(row => row.innerText.replace(/\s+/g, ' ')).find(text => text.includes(%q)) ?? ''`, marker))
		for _, phrase := range phrases {
			if !hasPhrase(row, phrase) {
				t.Errorf("the row for %q is %q, want it to contain %q", marker, row, phrase)
			}
		}
	}
	b.AwaitText("These 7 paid paydays total 7.00000000 BTC, including 0.00003500 BTC in fees", "stops at ten")
	b.WantNoText("undefined", "NaN", "Invalid Date", "Rejected by", "You rejected", "treasury: ", "an old refusal")
	b.CheckLayout("every-state")

	s.checkNextPayday(b)
}

// hasPhrase only matches at the start of a word, so that "unconfirmed" doesn't pass for "confirmed".
func hasPhrase(text, phrase string) bool {
	return regexp.MustCompile(`\b` + regexp.QuoteMeta(foldText(phrase))).MatchString(foldText(text))
}

func foldText(text string) string { return strings.ReplaceAll(strings.ToLower(text), "’", "'") }

// eachValue calls f with each value of an enum but the unspecified one, and the phrase that the table has for it.
func eachValue[E interface {
	~int32
	protoreflect.Enum
}](t *testing.T, phrases map[E]string, f func(value E, phrase string)) {
	t.Helper()
	values := E(0).Descriptor().Values()
	for i := 1; i < values.Len(); i++ {
		value := E(values.Get(i).Number())
		phrase, ok := phrases[value]
		if !ok {
			t.Errorf("the table doesn't say what the page shows for %s", values.Get(i).FullName())
		}
		f(value, phrase)
	}
}

// cliField returns the comma-separated phrases of a field that a command prints.
func (s *stateTable) cliField(member responses, command, field string) []string {
	s.t.Helper()
	out := member.execute(s.t, "", command)
	match := regexp.MustCompile(`(?m)^` + field + `  +(.+)$`).FindStringSubmatch(out.stdout)
	if match == nil {
		s.t.Fatalf("%s doesn't print %q: %s%s", command, field, out.stdout, out.stderr)
	}
	return strings.Split(match[1], ", ")
}

func (s *stateTable) addPayouts() {
	txid := strings.Repeat("5e", 32)
	add := func(phrase string, change func(*pb.Payout, *pb.Payout_Part)) {
		number := int64(len(s.payouts.Payouts) + 10)
		id := fmt.Sprint("invoice-", number)
		part := &pb.Payout_Part{RowCount: 1, State: pb.Payout_STATE_PAYING, AmountSat: 4000, Txid: txid}
		p := &pb.Payout{
			Name: "payouts/" + id, Number: number, State: pb.Payout_STATE_PAYING, Outcome: pb.Payout_OUTCOME_ACCEPTED,
			RowCount: 2, AmountSat: 9000, Parts: []*pb.Payout_Part{part},
		}
		change(p, part)
		s.payouts.Payouts = append(s.payouts.Payouts, p)

		state := s.cliField(responses{"GetPayout": p}, "payout show "+id, "state")
		if p.NodeConfirmation.GetTxid() != "" {
			state = state[1:] // The dashboard leaves out the log's state once the Bitcoin node knows better.
		}
		s.want[id] = append(state, phrase)
	}

	eachValue(s.t, map[pb.Payout_State]string{
		pb.Payout_STATE_QUEUED:      "Waiting until funds arrive",
		pb.Payout_STATE_PAYING:      "Waiting until funds arrive",
		pb.Payout_STATE_CONFIRMED:   "0.00009000 BTC",
		pb.Payout_STATE_PAID:        "0.00009000 BTC",
		pb.Payout_STATE_PARTLY_PAID: "0.00009000 BTC",
		pb.Payout_STATE_CANCELED:    "0.00009000 BTC",
	}, func(state pb.Payout_State, phrase string) {
		add(phrase, func(p *pb.Payout, _ *pb.Payout_Part) {
			p.State = state
			if state <= pb.Payout_STATE_PAYING {
				p.Waits = []*pb.Wait{{EndingEvent: "funds arrive"}}
			}
		})
	})
	eachValue(s.t, map[pb.Cancellation]string{
		pb.Cancellation_CANCELLATION_PENDING:   "may still be paid",
		pb.Cancellation_CANCELLATION_SUCCEEDED: "Replaced",
		pb.Cancellation_CANCELLATION_FAILED:    "too late",
		pb.Cancellation_CANCELLATION_PARTIAL:   "only some rows",
	}, func(c pb.Cancellation, phrase string) {
		add(phrase, func(p *pb.Payout, _ *pb.Payout_Part) { p.Cancellation = c })
	})
	eachValue(s.t, map[pb.Payout_Outcome]string{
		pb.Payout_OUTCOME_POSSIBLE:     "the node's reason",
		pb.Payout_OUTCOME_ACCEPTED:     "Paying",
		pb.Payout_OUTCOME_NEEDS_REVIEW: "the node's reason",
		pb.Payout_OUTCOME_CANCELED:     "the node's reason",
	}, func(outcome pb.Payout_Outcome, phrase string) {
		add(phrase, func(p *pb.Payout, _ *pb.Payout_Part) {
			p.Outcome = outcome
			p.OutcomeDescription = "the node's reason"
		})
	})
	eachValue(s.t, map[pb.NodeConfirmation_State]string{
		pb.NodeConfirmation_STATE_UNCONFIRMED: "Paying",
		pb.NodeConfirmation_STATE_CONFIRMED:   "Confirmed by your Bitcoin node",
		pb.NodeConfirmation_STATE_REPLACED:    "Replaced, according to",
		pb.NodeConfirmation_STATE_CONFLICTED:  "Conflicted, according to",
		pb.NodeConfirmation_STATE_CHECKING:    "Checking the latest blocks",
		pb.NodeConfirmation_STATE_UNKNOWN:     "Can't tell",
		pb.NodeConfirmation_STATE_REORGANIZED: "replaced its block",
		pb.NodeConfirmation_STATE_MIXED:       "decided some rows",
	}, func(state pb.NodeConfirmation_State, phrase string) {
		add(phrase, func(p *pb.Payout, part *pb.Payout_Part) {
			p.NodeConfirmation = &pb.NodeConfirmation{State: state, Summary: "the node's summary"}
			if pb.NodeConfirmation_STATE_CONFIRMED <= state && state <= pb.NodeConfirmation_STATE_CONFLICTED {
				p.NodeConfirmation.Txid = txid
			}
			part.NodeConfirmation = p.NodeConfirmation
		})
	})
	add("the rest", func(p *pb.Payout, _ *pb.Payout_Part) {
		p.State = pb.Payout_STATE_QUEUED
		p.AmountSat = 0
		p.Parts = nil
	})
	add("Paying", func(_ *pb.Payout, part *pb.Payout_Part) {
		part.NodeAnswer = &pb.NodeAnswer{Txid: "replaced", Refusal: "an old refusal"}
	})
}

func (s *stateTable) addProposals() {
	eachValue(s.t, map[pb.Proposal_State]string{
		pb.Proposal_STATE_OPEN:      "1 of 2 approvals",
		pb.Proposal_STATE_APPROVED:  "bob voted yes",
		pb.Proposal_STATE_REFUSED:   "Too many members voted no",
		pb.Proposal_STATE_WITHDRAWN: "by bob",
		pb.Proposal_STATE_ORPHANED:  "Its author left",
		pb.Proposal_STATE_FAILED:    "the key is in use",
		pb.Proposal_STATE_UNKNOWN:   "Ask another member",
		pb.Proposal_STATE_LAPSED:    "Its committee has ended",
	}, func(state pb.Proposal_State, phrase string) {
		number := strconv.Itoa(int(state) + 10)
		p := &pb.Proposal{
			Name: "proposals/" + number, State: state, Author: s.bob, Review: &pb.Review{Title: "a change"},
			YesVoters: []*pb.MemberRef{s.bob}, NoVoters: []*pb.MemberRef{s.alice}, ExpireTime: timestamppb.Now(),
			OwnVote: pb.Vote_VOTE_NO, OwnObjection: "treasury: too late to cancel",
		}
		if state == pb.Proposal_STATE_FAILED {
			p.Failure = "keys: the key is in use"
		}
		s.proposals.Proposals = append(s.proposals.Proposals, p)

		s.want["Proposal "+number+" by"] = append(
			s.cliField(responses{"GetProposal": p}, "proposal show "+number, "state"),
			phrase, "alice voted no", "voted no automatically: too late to cancel")
	})
}

func (s *stateTable) addRequests() {
	const unsigned = "The node's reason. A signature may still exist"
	eachValue(s.t, map[pb.SigningRequest_State]string{
		pb.SigningRequest_STATE_OPEN:               "Waiting until two members approve",
		pb.SigningRequest_STATE_SIGNED:             "Signed “release 1.0”",
		pb.SigningRequest_STATE_REFUSED:            unsigned,
		pb.SigningRequest_STATE_EXPIRED:            unsigned,
		pb.SigningRequest_STATE_CANCELED:           unsigned,
		pb.SigningRequest_STATE_FAILED:             unsigned,
		pb.SigningRequest_STATE_REFERENCE_CONFLICT: unsigned,
		pb.SigningRequest_STATE_REFERENCE_TOO_OLD:  unsigned,
	}, func(state pb.SigningRequest_State, phrase string) {
		id := strings.Repeat(fmt.Sprintf("%02x", int(state)), 32)
		message := &pb.SigningRequest_Rfc9591{Message: []byte("release 1.0")}
		r := &pb.SigningRequest{
			Name: "signingRequests/" + id, State: state, Key: "keys/releases", Proposer: s.alice,
			Payload:    &pb.SigningRequest_Rfc9591_{Rfc9591: message},
			Verdicts:   []*pb.Verdict{{Member: s.bob, Answer: pb.Verdict_ANSWER_REFUSE, Explanation: "no such tag"}},
			ExpireTime: timestamppb.Now(), OperatorApproved: true,
		}
		if state == pb.SigningRequest_STATE_OPEN {
			r.Wait = &pb.Wait{EndingEvent: "two members approve"}
		} else if state != pb.SigningRequest_STATE_SIGNED {
			r.Failure = "the node's reason"
		}
		s.requests.SigningRequests = append(s.requests.SigningRequests, r)

		s.want["Request "+id[:12]] = append(s.cliField(responses{"GetSigningRequest": r}, "sign show "+id, "state"),
			phrase, "bob refused: “no such tag”")
	})
}

func (s *stateTable) addPaydays() {
	add := func(state pb.RecentPayday_State, phrases ...string) *pb.RecentPayday {
		number := strconv.Itoa(len(s.pool.RecentPaydays) + 100)
		p := &pb.RecentPayday{Proposal: "proposals/" + number, State: state, PayeeCount: 3, AmountSat: 100_000_000}
		if state == pb.RecentPayday_STATE_PAID {
			p.Height = 202
			p.BlockTime = &timestamppb.Timestamp{Seconds: 1_800_014_400}
			p.FeeSat = 500
		}
		s.pool.RecentPaydays = append(s.pool.RecentPaydays, p)
		s.want["Payday "+number+":"] = phrases
		return p
	}

	eachValue(s.t, map[pb.RecentPayday_State]string{
		pb.RecentPayday_STATE_PROPOSED: "Proposed",
		pb.RecentPayday_STATE_PAYING:   "Paying",
		pb.RecentPayday_STATE_PAID:     "Paid 1.00000000 BTC",
		pb.RecentPayday_STATE_CANCELED: "The operators canceled it",
	}, func(state pb.RecentPayday_State, phrase string) { add(state, phrase) })
	for range 6 {
		add(pb.RecentPayday_STATE_PAID, "started in block 202", "Jan 2027", "includes 0.00000500 BTC in fees")
	}

	eachValue(s.t, map[pb.Payment_State]string{
		pb.Payment_STATE_PENDING:    "Paying",
		pb.Payment_STATE_BROKEN:     "Broken",
		pb.Payment_STATE_ORPHANED:   "Orphaned",
		pb.Payment_STATE_CONFIRMED:  "Paying",
		pb.Payment_STATE_CONFLICTED: "Another transaction spent its funds",
	}, func(state pb.Payment_State, phrase string) {
		paydayState := pb.RecentPayday_STATE_PAYING
		if state == pb.Payment_STATE_CONFLICTED {
			paydayState = pb.RecentPayday_STATE_CANCELED
		}
		p := add(paydayState, phrase)
		p.Payment = fmt.Sprint("payments/", int(state))
		s.payments.Payments = append(s.payments.Payments, &pb.Payment{Name: p.Payment, Account: "pool", State: state})
	})
}

func (s *stateTable) addRewards() {
	eachValue(s.t, map[pb.Reward_State]string{
		pb.Reward_STATE_UNDECIDED:       "its payday was canceled",
		pb.Reward_STATE_PROVISIONAL:     "Matures in",
		pb.Reward_STATE_CREDITED:        "waiting for another",
		pb.Reward_STATE_PAYING:          "Paying",
		pb.Reward_STATE_PAID:            "Paid",
		pb.Reward_STATE_PARTLY_PAID:     "A spending limit held back",
		pb.Reward_STATE_ORPHANED:        "its reward is lost",
		pb.Reward_STATE_SPENT_ELSEWHERE: "a theft or a rescue",
	}, func(state pb.Reward_State, phrase string) {
		r := &pb.Reward{Name: "rewards/5e:0", State: state, Height: int32(state) + 300, Revision: 1}
		s.rewards.Rewards = append(s.rewards.Rewards, r)

		member := responses{"ListRewards": &pb.ListRewardsResponse{Rewards: []*pb.Reward{r}}}
		s.want[fmt.Sprint("Block ", r.Height)] = append(
			s.cliField(member, fmt.Sprint("pool rewards ", r.Height), "state"), phrase)
	})
}

// checkNextPayday opens a page for each state of the pool. The member words these, so both clients only repeat them.
func (s *stateTable) checkNextPayday(b *browser.Browser) {
	eachValue(s.t, map[pb.NextPayday_State]string{
		pb.NextPayday_STATE_NONE:      "outlook",
		pb.NextPayday_STATE_SCHEDULED: "outlook",
		pb.NextPayday_STATE_DUE:       "outlook act",
		pb.NextPayday_STATE_HELD:      "outlook bad",
		pb.NextPayday_STATE_OVERDUE:   "outlook bad",
		pb.NextPayday_STATE_UNKNOWN:   "outlook",
	}, func(state pb.NextPayday_State, class string) {
		next := &pb.NextPayday{State: state, Summary: "Summary of " + state.String(), Explanation: "Its reason"}
		member := s.member()
		member["GetPool"] = &pb.Pool{NextPayday: next, Closing: true}

		b.Open(member.serveDashboard(s.t))

		summary, reason, _ := strings.Cut(s.cliField(member, "pool status", "next payday")[0], ": ")
		reason, _, _ = strings.Cut(reason, "; the pool is closed")
		b.AwaitText(summary, reason, "The pool is closed")
		if got := browser.Eval[string](b, `document.querySelector('.outlook').className.trim()`); got != class {
			s.t.Errorf("in %v, the next payday has the class %q, want %q", state, got, class)
		}
	})
}

func (s *stateTable) member() responses {
	return responses{
		"GetStatus": &pb.Status{
			Self: s.alice, Role: pb.Role_ROLE_MEMBER, FederationDisplayName: "shop",
			Committee: &pb.Committee{Threshold: 2, Members: []*pb.MemberRef{s.alice, s.bob}},
			Diagnoses: []*pb.Diagnosis{{Level: pb.Diagnosis_LEVEL_OK}},
		},
		"GetBalance":          &pb.Balance{Accounts: []*pb.Balance_Account{{Account: "pool"}}},
		"GetPool":             &s.pool,
		"ListPayouts":         &s.payouts,
		"ListPayments":        &s.payments,
		"ListProposals":       &s.proposals,
		"ListSigningRequests": &s.requests,
		"ListRewards":         &s.rewards,
	}
}

// serveDashboard serves the dashboard with these responses, and returns its URL. The only filter it applies is the one
// for open proposals and signing requests.
func (r responses) serveDashboard(t *testing.T) string {
	mux := http.NewServeMux()
	mux.Handle("GET /", dashboard.Handler())
	mux.HandleFunc("POST /", func(w http.ResponseWriter, req *http.Request) {
		request, err := io.ReadAll(req.Body)
		if err != nil {
			return // The browser has left the page.
		}

		name := protoreflect.FullName(strings.ReplaceAll(req.URL.Path[1:], "/", "."))
		method := must.Get(protoregistry.GlobalFiles.FindDescriptorByName(name)).(protoreflect.MethodDescriptor)
		var response proto.Message = dynamicpb.NewMessage(method.Output())
		if fixed, ok := r[path.Base(req.URL.Path)]; ok {
			response = proto.Clone(fixed)
		}
		if bytes.Contains(request, []byte("STATE_OPEN")) {
			keepOpen(response)
		}

		body := must.Get(protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(response))
		if !method.IsStreamingServer() {
			_, _ = w.Write(body) // the page reports a broken connection
		}
	})

	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

func keepOpen(response proto.Message) {
	switch list := response.(type) {
	case *pb.ListProposalsResponse:
		list.Proposals = slices.DeleteFunc(list.Proposals, func(p *pb.Proposal) bool {
			return p.State != pb.Proposal_STATE_OPEN
		})
	case *pb.ListSigningRequestsResponse:
		list.SigningRequests = slices.DeleteFunc(list.SigningRequests, func(r *pb.SigningRequest) bool {
			return r.State != pb.SigningRequest_STATE_OPEN
		})
	}
}
