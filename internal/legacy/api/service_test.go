package api

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/psbt/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/kit"
)

// TestFromKeyToConfirmation drives the life of a payout over the socket.
func TestFromKeyToConfirmation(t *testing.T) {
	m := newMember(t, nil)
	ctx := t.Context()
	events := m.watch()

	status := ok[v1.GetStatusResponse](t)(m.client.GetStatus(ctx, ask(&v1.GetStatusRequest{})))
	if status.Ready || status.N != 1 || status.T != 1 || status.Connected != 1 || status.Network != "regtest" ||
		status.FederationId != m.deps.Charter.ID().String() || status.Self.Name != "alice" || status.Version != "test" {
		t.Fatalf("status %v", status)
	}
	if last := status.Unready[len(status.Unready)-1]; last.Check != "key" || !strings.Contains(last.Action, "frostfed key new") {
		t.Fatalf("not ready because of %v", status.Unready)
	}

	id := m.newKey("main")
	if got := events(func(e *v1.StreamEventsResponse) bool { return e.GetKeyReady() != nil }).GetKeyReady(); got.KeyId != id || !got.Fresh {
		t.Fatalf("event %v", got)
	}
	keys := ok[v1.ListKeysResponse](t)(m.client.ListKeys(ctx, ask(&v1.ListKeysRequest{}))).Keys
	if len(keys) != 1 || keys[0].Id != id || !keys[0].Active || keys[0].Label != "main" || keys[0].T != 1 || len(keys[0].PublicKey) != 66 {
		t.Fatalf("keys %v", keys)
	}

	m.fund("main")
	received := events(func(e *v1.StreamEventsResponse) bool { return e.GetCoinReceived() != nil }).GetCoinReceived()
	if received.KeyId != id || received.Amount != 50e8 || received.Height != 1 {
		t.Fatalf("event %v", received)
	}
	coins := ok[v1.ListCoinsResponse](t)(m.client.ListCoins(ctx, ask(&v1.ListCoinsRequest{Key: id[:8]}))).Coins
	if len(coins) != 1 || coins[0].Txid != received.Txid || coins[0].Confirmations != 101 || !coins[0].Coinbase || coins[0].KeyLabel != "main" {
		t.Fatalf("coins %v", coins)
	}
	if script, err := bitcoin.ParseAddress(bitcoin.Regtest, coins[0].Address); err != nil || len(script) != 34 {
		t.Fatalf("address %q: %v", coins[0].Address, err)
	}
	status = ok[v1.GetStatusResponse](t)(m.client.GetStatus(ctx, ask(&v1.GetStatusRequest{})))
	if !status.Ready || len(status.Unready) > 0 || status.Tip.Height != 101 || !status.ChainReady || status.ActiveKeys != 1 {
		t.Fatalf("status %v", status)
	}
	tip, err := chainhash.NewHashFromStr(status.Tip.Hash)
	if err != nil {
		t.Fatal(err)
	}
	if header, err := m.chain.Header(ctx, *tip); err != nil || !status.Tip.Time.AsTime().Equal(header.Timestamp) {
		t.Errorf("the newest block was made at %v, not %v: %v", status.Tip.Time.AsTime(), header.Timestamp, err)
	}

	order := &v1.PayRequest{List: &v1.PayRequest_File{File: payees(t, "week 1", 3)}, DryRun: true,
		Options: &v1.PaymentOptions{Key: "main", FeeRate: 1.5}}
	dry := ok[v1.PayResponse](t)(m.client.Pay(ctx, ask(order)))
	if _, err := bitcoin.DecodePSBT(dry.Plan.Psbt); err != nil || dry.List != nil || dry.Plan.Total != 30_003 ||
		dry.Plan.Inputs != 1 || dry.Plan.Change != coins[0].Amount-dry.Plan.Total-dry.Plan.Fee || dry.Plan.Fee != (dry.Plan.Vbytes*3+1)/2 {
		t.Fatalf("plan %v: %v", dry, err)
	}
	if lists := m.lists(); len(lists) != 0 {
		t.Fatalf("a dry run added %v", lists)
	}

	order.DryRun, order.IdempotencyKey = false, "first"
	list := ok[v1.PayResponse](t)(m.client.Pay(ctx, ask(order))).List
	if list.Payees != 3 || list.Total != 30_003 || list.Reference != "week 1" || !list.Own || list.Needed != 1 {
		t.Fatalf("list %v", list)
	}
	if again := ok[v1.PayResponse](t)(m.client.Pay(ctx, ask(order))).List; again.RequestId != list.RequestId {
		t.Fatalf("paid %v, then %v", list, again)
	}
	wait := &v1.WaitRequestRequest{Id: list.RequestId[:10]}
	signed := ok[v1.WaitRequestResponse](t)(m.client.WaitRequest(ctx, ask(wait)))
	if !signed.Reached || len(signed.Request.Signatures) != 1 || signed.Request.ListId != list.Id || signed.Request.Txid == "" {
		t.Fatalf("waited for %v", signed)
	}
	txid := signed.Request.Txid
	events(func(e *v1.StreamEventsResponse) bool { return e.GetRequestSigned().GetRequestId() == list.RequestId })
	taken := events(func(e *v1.StreamEventsResponse) bool { return e.GetSubmitted() != nil }).GetSubmitted()
	if taken.Txid != txid || taken.Error != "" {
		t.Fatalf("submitted %v", taken)
	}
	_, err = m.client.RemovePayoutList(ctx, ask(&v1.RemovePayoutListRequest{ListId: list.Id}))
	wantCode(t, err, connect.CodeFailedPrecondition, ExitError)
	if got := m.metrics(); got["bound_sat"] != 50e8 || got["requests signed"] != 1 || got["unready chain"] != 0 {
		t.Errorf("while the payment waits for a block: %v", got)
	}
	m.mine(1)
	wait.Until = v1.RequestState_REQUEST_STATE_CONFIRMED
	if got := ok[v1.WaitRequestResponse](t)(m.client.WaitRequest(ctx, ask(wait))); !got.Reached || got.Request.Height != 102 {
		t.Fatalf("waited for %v", got)
	}
	events(func(e *v1.StreamEventsResponse) bool { return e.GetRequestConfirmed().GetTxid() == txid })

	all := ok[v1.ListRequestsResponse](t)(m.client.ListRequests(ctx, ask(&v1.ListRequestsRequest{}))).Requests
	if len(all) != 1 || all[0].State != v1.RequestState_REQUEST_STATE_CONFIRMED || all[0].Transaction != "" {
		t.Fatalf("requests %v", all)
	}
	one := ok[v1.GetRequestResponse](t)(m.client.GetRequest(ctx, ask(&v1.GetRequestRequest{Id: list.RequestId}))).Request
	if raw, err := hex.DecodeString(one.Transaction); err != nil || len(raw) == 0 || one.Confirmations != 1 || !one.Verdicts[0].Verdict.Allow {
		t.Fatalf("request %v: %v", one, err)
	}
	if len(one.Payees) != 3 || one.Payees[0].Amount+one.Payees[1].Amount+one.Payees[2].Amount != 30_003 {
		t.Errorf("it pays %v", one.Payees)
	}
	if one.FeeRate != 1.5 || len(one.Inputs) != 1 || one.Inputs[0] != fmt.Sprintf("%s:%d", coins[0].Txid, coins[0].Output) {
		t.Errorf("it spends %v at %v sat/vB", one.Inputs, one.FeeRate)
	}

	made := ok[v1.GetStatusResponse](t)(m.client.GetStatus(ctx, ask(&v1.GetStatusRequest{}))).Tip.Time.AsTime()
	if paid := m.lists()[0]; one.Born != 101 || !one.Proposed.AsTime().Equal(status.Tip.Time.AsTime()) || !one.Confirmed.AsTime().Equal(made) ||
		!paid.Proposed.AsTime().Equal(one.Proposed.AsTime()) || !paid.Confirmed.AsTime().Equal(made) || len(paid.Consenting) != 1 || paid.Consenting[0].Name != "alice" {
		t.Errorf("proposed at %v and paid at %v; the list says %v", one.Proposed, one.Confirmed, paid)
	}

	if got := m.metrics(); got["balance_sat"] != float64(coins[0].Amount-one.Leaving) || got["bound_sat"] != 0 || got["tip_height"] != 102 ||
		got["requests signed"] != 0 || got["requests confirmed"] != 1 {
		t.Errorf("after a payment of %d sat: %v", one.Leaving, got)
	}
	for line, want := range map[string]int{`msg="new key is ready"`: 1, `msg="coin received"`: 1, `msg="payout list added`: 1, `msg="request approved"`: 1,
		`msg="request signed"`: 1, `msg="payment confirmed"`: 1, " txid=" + txid: 3} {
		if n := strings.Count(m.log.String(), line); n != want {
			t.Errorf("%d lines of the log have %q, want %d:\n%s", n, line, want, m.log)
		}
	}

	// Long after that the list still names its payment, and paying it again changes nothing.
	m.mine(100)
	m.mine(1)
	lists := m.lists()
	if len(lists) != 1 || lists[0].Txid != txid || lists[0].Height != 102 || lists[0].State != v1.RequestState_REQUEST_STATE_CONFIRMED {
		t.Fatalf("lists %v", lists)
	}
	for _, again := range []*v1.PayRequest{{List: order.List}, {List: &v1.PayRequest_ListId{ListId: list.Id[:6]}}} {
		if got := ok[v1.PayResponse](t)(m.client.Pay(ctx, ask(again))).List; got.Txid != txid {
			t.Fatalf("paid again: %v", got)
		}
		again.DryRun = true
		_, err := m.client.Pay(ctx, ask(again))
		wantCode(t, err, connect.CodeAlreadyExists, ExitError)
	}
	other := payees(t, "week 1", 2)
	_, err = m.client.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{File: other}))
	wantCode(t, err, connect.CodeAlreadyExists, ExitError)
}

// metrics returns what a scrape shows, by name without prefix and labels.
func (m *member) metrics() map[string]float64 {
	m.t.Helper()
	families, err := m.registry.Gather()
	if err != nil {
		m.t.Fatal(err)
	}
	out := make(map[string]float64)
	for _, f := range families {
		for _, metric := range f.Metric {
			name := strings.TrimPrefix(f.GetName(), "frostfed_")
			for _, l := range metric.Label {
				name += " " + l.GetValue()
			}
			out[name] = metric.GetGauge().GetValue() + metric.GetCounter().GetValue()
		}
	}
	return out
}

func (m *member) lists() []*v1.PayoutList {
	m.t.Helper()
	return ok[v1.ListPayoutListsResponse](m.t)(m.client.ListPayoutLists(m.t.Context(), ask(&v1.ListPayoutListsRequest{}))).Lists
}

// A list that the policy refused is judged again when the operator changes the policy.
func TestReloadedPolicy(t *testing.T) {
	m := newMember(t, func(cfg *policy.Config) { cfg.DailyLimit = 1000 })
	m.newKey("main")
	m.fund("main")
	events := m.watch()
	_, err := m.client.AddPayoutList(t.Context(), ask(&v1.AddPayoutListRequest{File: payees(t, "week 1", 1)}))
	wantCode(t, err, connect.CodeFailedPrecondition, ExitRefused)
	rules := policy.DefaultConfig()
	rules.MinConfirmations = 1
	if err := m.deps.Daemon.Do(t.Context(), func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		return core.SetPolicy(now, rules), nil
	}); err != nil {
		t.Fatal(err)
	}
	events(func(e *v1.StreamEventsResponse) bool { return e.GetRequestSigned() != nil })
}

// A list waits until there are coins, and can be corrected and taken back until then.
func TestCorrectedList(t *testing.T) {
	m, wrong, right := corrected(t)
	ctx := t.Context()
	if right.RequestId != wrong.RequestId {
		t.Errorf("one reference, two payments: %v, %v", wrong, right)
	}
	if _, err := m.client.RemovePayoutList(ctx, ask(&v1.RemovePayoutListRequest{ListId: right.Id})); err != nil {
		t.Error(err)
	}
	_, err := m.client.RemovePayoutList(ctx, ask(&v1.RemovePayoutListRequest{ListId: wrong.Id}))
	if err == nil {
		t.Error("a list was taken back that another one had replaced")
	}
}

// A caller that waits for one list is not told of success when another one with its reference is paid.
func TestWaitForOneList(t *testing.T) {
	m, wrong, right := corrected(t)
	ctx := t.Context()
	m.fund("main")
	wait := func(list *v1.PayoutList) *v1.WaitRequestResponse {
		return ok[v1.WaitRequestResponse](t)(m.client.WaitRequest(ctx, ask(&v1.WaitRequestRequest{Id: list.RequestId, ListId: list.Id})))
	}
	if r := wait(right); !r.Reached {
		t.Fatalf("waited for %v", r)
	}
	kit.Eventually(t, "a block holds the payment", func(context.Context) error {
		if m.mine(1); wait(right).Request.Height == 0 {
			return errors.New("none does")
		}
		return nil
	})
	if r := wait(wrong); r.Reached || r.Request.ListId != right.Id {
		t.Errorf("waited for %v", r)
	}
}

// corrected returns a member whose operator added a list, and then another one with the same reference.
func corrected(t *testing.T) (m *member, wrong, right *v1.PayoutList) {
	m = newMember(t, nil)
	m.newKey("main")
	m.mine(1)
	add := func(n int) *v1.PayoutList {
		return ok[v1.AddPayoutListResponse](t)(m.client.AddPayoutList(t.Context(), ask(&v1.AddPayoutListRequest{File: payees(t, "week 1", n)}))).List
	}
	return m, add(2), add(1)
}

// A replacement is not signed because the transaction before it is.
func TestWaitForOneTransaction(t *testing.T) {
	for _, c := range []struct {
		state          v1.RequestState
		txid           string
		reached, final bool
	}{
		{v1.RequestState_REQUEST_STATE_SIGNED, "old", false, false},
		{v1.RequestState_REQUEST_STATE_SIGNED, "new", true, false},
		{v1.RequestState_REQUEST_STATE_CONFIRMED, "old", false, true},
	} {
		reached, final, err := progress(&v1.Request{State: c.state, Txid: c.txid}, &v1.WaitRequestRequest{Txid: "new"})
		if err != nil || reached != c.reached || final != c.final {
			t.Errorf("%+v: reached %v, final %v, %v", c, reached, final, err)
		}
	}
}

func TestAddresses(t *testing.T) {
	m := newMember(t, nil)
	ctx := t.Context()
	m.newKey("main")
	for i, label := range []string{"invoice 1", "invoice 2", "", "", "", "", "invoice 7"} {
		a := ok[v1.NewAddressResponse](t)(m.client.NewAddress(ctx, ask(&v1.NewAddressRequest{Label: label})))
		if want := fmt.Sprintf("/0/%d", i); a.Path != want {
			t.Errorf("path %s, want %s", a.Path, want)
		}
	}
	got := ok[v1.ListAddressesResponse](t)(m.client.ListAddresses(ctx, ask(&v1.ListAddressesRequest{Key: "main"}))).Addresses
	if len(got) != 7 || got[6].Label != "invoice 7" || !strings.HasPrefix(got[6].Address, "bcrt1p") {
		t.Errorf("addresses %v", got)
	}
	m.newKey("other")
	_, err := m.client.NewAddress(ctx, ask(&v1.NewAddressRequest{}))
	wantCode(t, err, connect.CodeInvalidArgument, ExitUsage)
	_, err = m.client.WatchAddresses(ctx, ask(&v1.WatchAddressesRequest{Key: "main", Below: 1_000_000}))
	wantCode(t, err, connect.CodeResourceExhausted, ExitError)
	ok[v1.WatchAddressesResponse](t)(m.client.WatchAddresses(ctx, ask(&v1.WatchAddressesRequest{Key: "main", Below: 500})))
	m.mine(1)
	if key := ok[v1.ListKeysResponse](t)(m.client.ListKeys(ctx, ask(&v1.ListKeysRequest{}))).Keys[0]; key.Range != 1_000 || key.Issued != 7 {
		t.Errorf("key %v", key)
	}
}

func TestMembersAndFaults(t *testing.T) {
	m := newMember(t, nil)
	reply := ok[v1.ListMembersResponse](t)(m.client.ListMembers(t.Context(), ask(&v1.ListMembersRequest{})))
	if len(reply.Members) != 1 || !reply.Members[0].Self || !reply.Members[0].Up || reply.Members[0].Member.Name != "alice" ||
		!strings.HasPrefix(reply.Members[0].Member.PeerId, "12D3KooW") {
		t.Fatalf("members %v", reply.Members)
	}
	if len(reply.Seeds) != 1 || reply.Seeds[0].LastError != "no route" || len(reply.Seeds[0].Addresses) != 1 {
		t.Fatalf("seeds %v", reply.Seeds)
	}
	if faults := ok[v1.ListFaultsResponse](t)(m.client.ListFaults(t.Context(), ask(&v1.ListFaultsRequest{}))).Faults; len(faults) != 0 {
		t.Fatalf("faults %v", faults)
	}
}

func TestRefusalCarriesItsRule(t *testing.T) {
	m := newMember(t, func(c *policy.Config) { c.DailyLimit = 1000 })
	m.newKey("main")
	m.fund("main")
	order := &v1.PayRequest{List: &v1.PayRequest_File{File: payees(t, "week 1", 2)}, IdempotencyKey: "k"}
	_, err := m.client.Pay(t.Context(), ask(order))
	wantCode(t, err, connect.CodeFailedPrecondition, ExitRefused)
	if r := refusal(err); r.Rule != string(policy.DailyLimit) || r.Reason == "" {
		t.Fatalf("refusal %v", r)
	}
	if Hint(err) == "" {
		t.Fatal("no hint")
	}

	// A refusal is not remembered: the same key may be used again.
	call := &v1.SignMessageRequest{Key: "main", Message: []byte("hello"), IdempotencyKey: "k"}
	_, err = m.client.SignMessage(t.Context(), ask(call))
	wantCode(t, err, connect.CodeFailedPrecondition, ExitRefused)
	if r := refusal(err); r.Rule != string(federation.MessagesOff) {
		t.Fatalf("refusal %v", r)
	}
	call.Force = true
	forced := ok[v1.SignMessageResponse](t)(m.client.SignMessage(t.Context(), ask(call)))
	r := ok[v1.WaitRequestResponse](t)(m.client.WaitRequest(t.Context(), ask(&v1.WaitRequestRequest{Id: forced.RequestId, TimeoutSeconds: 1})))
	if r.Reached || r.Request.State != v1.RequestState_REQUEST_STATE_REFUSED {
		t.Fatalf("own policy let %v through", r)
	}
}

func TestSignMessage(t *testing.T) {
	m := newMember(t, func(c *policy.Config) { c.External = []string{"/bin/sh", "-c", "cat >/dev/null"} })
	m.newKey("main")
	signed := ok[v1.SignMessageResponse](t)(m.client.SignMessage(t.Context(), ask(&v1.SignMessageRequest{Key: "main", Message: []byte("hello")})))
	r := ok[v1.WaitRequestResponse](t)(m.client.WaitRequest(t.Context(), ask(&v1.WaitRequestRequest{Id: signed.RequestId}))).Request
	hash := bitcoin.MessageHash(m.deps.Charter.ID(), []byte("hello"))
	if r.Kind != v1.RequestKind_REQUEST_KIND_MESSAGE || string(r.Message) != "hello" || r.MessageHash != hex.EncodeToString(hash[:]) ||
		signed.MessageHash != r.MessageHash || r.Txid != "" {
		t.Fatalf("request %v", r)
	}
	verifyBIP340(t, r.PublicKey, hash[:], r.Signatures)
	_, err := m.client.WaitRequest(t.Context(), ask(&v1.WaitRequestRequest{Id: signed.RequestId, Until: v1.RequestState_REQUEST_STATE_CONFIRMED}))
	wantCode(t, err, connect.CodeInvalidArgument, ExitUsage)
}

// TestForeignTransactions proposes what was composed elsewhere.
func TestForeignTransactions(t *testing.T) {
	m := newMember(t, nil)
	ctx := t.Context()
	m.newKey("main")
	m.fund("main")
	order := &v1.PayRequest{List: &v1.PayRequest_File{File: payees(t, "week 1", 1)}, DryRun: true}
	plan := ok[v1.PayResponse](t)(m.client.Pay(ctx, ask(order))).Plan

	// What no node relays would only keep its coins from other payments.
	cheap, err := psbt.NewFromRawBytes(bytes.NewReader(plan.Psbt), false)
	if err != nil {
		t.Fatal(err)
	}
	cheap.UnsignedTx.TxOut[0].Value += plan.Fee / 2
	var raw bytes.Buffer
	if err := cheap.Serialize(&raw); err != nil {
		t.Fatal(err)
	}
	_, err = m.client.SignTransaction(ctx, ask(&v1.SignTransactionRequest{Key: "main", Psbt: raw.Bytes()}))
	wantCode(t, err, connect.CodeFailedPrecondition, ExitRefused)
	if r := refusal(err); r.Rule != "node_refuses" || !strings.Contains(r.Reason, "another fee rate") {
		t.Errorf("refused by %v", r)
	}

	// As a PSBT it pays strangers, whom the policy does not list.
	_, err = m.client.SignTransaction(ctx, ask(&v1.SignTransactionRequest{Key: "main", Psbt: plan.Psbt}))
	wantCode(t, err, connect.CodeFailedPrecondition, ExitRefused)
	forced := ok[v1.SignTransactionResponse](t)(m.client.SignTransaction(ctx, ask(&v1.SignTransactionRequest{Key: "main", Psbt: plan.Psbt, Force: true})))
	r := ok[v1.WaitRequestResponse](t)(m.client.WaitRequest(ctx, ask(&v1.WaitRequestRequest{Id: forced.RequestId})))
	if !r.Reached || r.Request.Txid != forced.Txid || r.Request.Kind != v1.RequestKind_REQUEST_KIND_TRANSACTION {
		t.Fatalf("waited for %v", r)
	}
	shown := ok[v1.GetRequestResponse](t)(m.client.GetRequest(ctx, ask(&v1.GetRequestRequest{Id: forced.RequestId}))).Request.Payees
	if len(shown) != 1 || shown[0].Amount != 10_000 || !strings.HasPrefix(shown[0].Address, "bcrt1q") { // not the change
		t.Errorf("it pays %v", shown)
	}
	_, err = m.client.WithdrawRequest(ctx, ask(&v1.WithdrawRequestRequest{Id: forced.RequestId}))
	wantCode(t, err, connect.CodeFailedPrecondition, ExitError)
}

func TestBadCalls(t *testing.T) {
	m := newMember(t, nil)
	ctx, c := t.Context(), m.client
	m.newKey("main")
	m.mine(1)
	file := payees(t, "week 1", 1)
	bad := &v1.PayoutFile{Name: "week.csv", Content: []byte("address,sats\nnonsense,1000\n")}
	id := &v1.PayRequest_ListId{ListId: ok[v1.AddPayoutListResponse](t)(c.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{File: file}))).List.Id}
	key := func(name string) func() error {
		return func() error { _, err := c.NewAddress(ctx, ask(&v1.NewAddressRequest{Key: name})); return err }
	}
	pay := func(r *v1.PayRequest) func() error {
		return func() error { _, err := c.Pay(ctx, ask(r)); return err }
	}
	get := func(id string) func() error {
		return func() error { _, err := c.GetRequest(ctx, ask(&v1.GetRequestRequest{Id: id})); return err }
	}
	newKey := func(label, idempotency string) func() error {
		return func() error {
			_, err := c.NewKey(ctx, ask(&v1.NewKeyRequest{Label: label, IdempotencyKey: idempotency}))
			return err
		}
	}
	for _, tc := range []struct {
		name string
		call func() error
		code connect.Code
		exit int
	}{
		{"unknown key", key("other"), connect.CodeNotFound, ExitError},
		{"coins of an unknown key", func() error { _, err := c.ListCoins(ctx, ask(&v1.ListCoinsRequest{Key: "other"})); return err }, connect.CodeNotFound, ExitError},
		{"bad label", newKey("two words", ""), connect.CodeInvalidArgument, ExitUsage},
		{"label taken", newKey("main", ""), connect.CodeAlreadyExists, ExitError},
		{"long idempotency key", newKey("other", strings.Repeat("k", 65)), connect.CodeInvalidArgument, ExitUsage},
		{"unknown request", get("0123456789"), connect.CodeNotFound, ExitError},
		{"no request", get(""), connect.CodeNotFound, ExitError},
		{"wait in vain for a request named in full", func() error {
			_, err := c.WaitRequest(ctx, ask(&v1.WaitRequestRequest{Id: strings.Repeat("01", 32), TimeoutSeconds: 1}))
			return err
		}, connect.CodeNotFound, ExitError},
		{"wait for an unknown request", func() error { _, err := c.WaitRequest(ctx, ask(&v1.WaitRequestRequest{Id: "0123"})); return err }, connect.CodeNotFound, ExitError},
		{"long wait", func() error {
			_, err := c.WaitRequest(ctx, ask(&v1.WaitRequestRequest{TimeoutSeconds: 3601}))
			return err
		}, connect.CodeInvalidArgument, ExitUsage},
		{"no file", func() error { _, err := c.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{})); return err }, connect.CodeInvalidArgument, ExitUsage},
		{"bad file", func() error { _, err := c.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{File: bad})); return err }, connect.CodeInvalidArgument, ExitUsage},
		{"no list", pay(&v1.PayRequest{}), connect.CodeInvalidArgument, ExitUsage},
		{"unknown list", pay(&v1.PayRequest{List: &v1.PayRequest_ListId{ListId: "0123456789"}}), connect.CodeNotFound, ExitError},
		{"short list ID", pay(&v1.PayRequest{List: &v1.PayRequest_ListId{ListId: id.ListId[:3]}}), connect.CodeNotFound, ExitError},
		{"pay from an unknown key", pay(&v1.PayRequest{List: id, Options: &v1.PaymentOptions{Key: "other"}}), connect.CodeNotFound, ExitError},
		{"remove an unknown list", func() error {
			_, err := c.RemovePayoutList(ctx, ask(&v1.RemovePayoutListRequest{ListId: "0123456789"}))
			return err
		}, connect.CodeNotFound, ExitError},
		{"withdraw an unknown request", func() error {
			_, err := c.WithdrawRequest(ctx, ask(&v1.WithdrawRequestRequest{Id: "0123456789"}))
			return err
		}, connect.CodeNotFound, ExitError},
		{"label with a line break", func() error {
			_, err := c.NewAddress(ctx, ask(&v1.NewAddressRequest{Key: "main", Label: "a\nb"}))
			return err
		}, connect.CodeInvalidArgument, ExitUsage},
		{"fee rate too low", pay(&v1.PayRequest{List: id, Options: &v1.PaymentOptions{FeeRate: 0.05}}), connect.CodeInvalidArgument, ExitUsage},
		{"negative fee rate", pay(&v1.PayRequest{List: id, Options: &v1.PaymentOptions{FeeRate: -2}}), connect.CodeInvalidArgument, ExitUsage},
		{"no coins", pay(&v1.PayRequest{List: id, DryRun: true}), connect.CodeFailedPrecondition, ExitRefused},
		{"no PSBT", func() error {
			_, err := c.SignTransaction(ctx, ask(&v1.SignTransactionRequest{Key: "main", Psbt: []byte("psbt\xff")}))
			return err
		}, connect.CodeInvalidArgument, ExitUsage},
		{"empty message", func() error { _, err := c.SignMessage(ctx, ask(&v1.SignMessageRequest{Key: "main"})); return err }, connect.CodeInvalidArgument, ExitUsage},
		{"unknown suite", func() error {
			_, err := c.NewKey(ctx, ask(&v1.NewKeyRequest{Label: "other", Suite: "ed448"}))
			return err
		}, connect.CodeInvalidArgument, ExitUsage},
		{"suite of a federation of one", func() error {
			_, err := c.NewKey(ctx, ask(&v1.NewKeyRequest{Label: "other", Suite: "ed25519"}))
			return err
		}, connect.CodeFailedPrecondition, ExitError},
		{"message under no key", func() error {
			_, err := c.SignMessage(ctx, ask(&v1.SignMessageRequest{Key: "nokey", Message: []byte("x")}))
			return err
		}, connect.CodeNotFound, ExitError},
		{"oversized", func() error {
			_, err := c.SignTransaction(ctx, ask(&v1.SignTransactionRequest{Key: "main", Psbt: make([]byte, maxRequest+1)}))
			return err
		}, connect.CodeResourceExhausted, ExitError},
	} {
		t.Run(tc.name, func(t *testing.T) { wantCode(t, tc.call(), tc.code, tc.exit) })
	}

	_, err := c.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{File: bad}))
	if !strings.Contains(err.Error(), "week.csv:2: bad address") || Hint(err) == "" {
		t.Errorf("%v; hint %q", err, Hint(err))
	}
	if err := newKey("second", "once")(); err != nil {
		t.Fatal(err)
	}
	wantCode(t, newKey("third", "once")(), connect.CodeInvalidArgument, ExitUsage)
}

// verifyBIP340 checks one signature with btcd, under the x coordinate of a key.
func verifyBIP340(t *testing.T, publicKey string, hash []byte, sigs []string) {
	t.Helper()
	pub, err := hex.DecodeString(publicKey)
	if err != nil || len(pub) != 33 || len(sigs) != 1 {
		t.Fatalf("key %q, %d signatures: %v", publicKey, len(sigs), err)
	}
	key, err := schnorr.ParsePubKey(pub[1:])
	if err != nil {
		t.Fatal(err)
	}
	raw, err := hex.DecodeString(sigs[0])
	if err != nil {
		t.Fatal(err)
	}
	sig, err := schnorr.ParseSignature(raw)
	if err != nil || !sig.Verify(hash, key) {
		t.Fatalf("the signature does not verify: %v", err)
	}
}
