package commands

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/hooks"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Amounts are in satoshis.
const (
	orderCoinValue = 1_000_000
	orderPrice     = 250_000
	maxOrderFee    = 5_000
)

// faulty is the member that approves everything.
const faulty = "erin"

var anyoneScript = []byte{txscript.OP_TRUE}

// An orderRecord is what the honest members know about an order.
type orderRecord struct {
	Payee string
	Coins []string
}

// An approver is one way for an honest member to check the payee and the fee, and name the coins. It has either a
// validator, or a function that answers each waiting request.
type approver struct {
	validator func(d *orderDesk) frostfed.Validator
	answer    func(d *orderDesk, member string, r *pb.SigningRequest)
}

var approvers = map[string]approver{
	"Go":      {validator: func(d *orderDesk) frostfed.Validator { return d.validate }},
	"program": {validator: (*orderDesk).program},
	"API":     {answer: (*orderDesk).answerByAPI},
	"CLI":     {answer: (*orderDesk).answerByCLI},
}

// An orderDesk is a federation of five that pays orders with PSBTs. A request's context is its order's ID.
type orderDesk struct {
	t       *testing.T
	cluster *frostfedtest.Cluster
	book    string // a directory with one JSON file for each orderRecord
	orders  int
}

func newOrderDesk(t *testing.T, a approver) *orderDesk {
	d := &orderDesk{t: t, book: t.TempDir()}
	var validator frostfed.Validator
	if a.validator != nil {
		validator = a.validator(d)
	}
	honest := []string{"alice", "bob", "carol", "dave"}
	d.cluster = newCluster(t, 5, frostfedtest.WithBitcoin(), frostfedtest.WithNames(append(honest, faulty)...),
		frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
			if name != faulty {
				cfg.Validator = validator
			}
		}))
	if a.answer == nil {
		return d
	}

	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for _, name := range honest {
		client := d.cluster.Server(name).Client()
		stream := must.Get(client.StreamSigningRequests(t.Context(), new(pb.StreamSigningRequestsRequest)))
		wg.Go(func() {
			for stream.Receive() {
				a.answer(d, name, stream.Msg())
			}
		})
	}
	return d
}

func (d *orderDesk) lookUp(id []byte) orderRecord {
	var order orderRecord
	if err := json.Unmarshal(must.Get(os.ReadFile(filepath.Join(d.book, string(id)))), &order); err != nil {
		d.t.Errorf("read order %s: %v", id, err)
	}
	return order
}

func (d *orderDesk) validate(_ context.Context, r frostfed.Request) error {
	order := d.lookUp(r.Context)
	payment := wire.NewTxOut(orderPrice, must.Get(bitcoin.ParseAddress(bitcoin.Regtest, order.Payee)))
	for i, out := range r.PSBT.UnsignedTx.TxOut {
		if r.OwnPaths[i] == nil && !psbt.TxOutsEqual(out, payment) {
			return errors.New("wrong payee")
		}
	}
	if fee, ok := bitcoin.CommittedFee(r.PSBT, r.Slots); !ok || fee > maxOrderFee {
		return errors.New("wrong fee")
	}
	return r.RequireCoins(order.Coins...)
}

const orderProgram = `
import json, sys
r = json.load(sys.stdin)
order = json.load(open(sys.argv[1] + "/" + bytes.fromhex(r["context"]).decode()))
payees = [(o["address"], o["amountSat"]) for o in r["outputs"] if "ownPath" not in o]
ok = payees == [(order["Payee"], %d)] and 0 < r["feeSat"] <= %d
print(json.dumps({"allow": ok, "coins": order["Coins"]}))
`

func (d *orderDesk) program() frostfed.Validator {
	// The python3 on PATH may be a slow wrapper, and this runs hundreds of times.
	findPython := exec.CommandContext(d.t.Context(), "python3", "-c", "import sys; print(sys.executable)")
	python := must.Get(findPython.Output())
	source := fmt.Sprintf(orderProgram, orderPrice, maxOrderFee)
	program := hooks.New(hooks.Config{
		Command: []string{strings.TrimSpace(string(python)), "-S", "-c", source, d.book},
		Timeout: time.Minute,
		Network: bitcoin.Regtest,
		Log:     slog.New(slog.NewTextHandler(d.t.Output(), nil)),
		Dir:     d.t.TempDir(),
	})
	d.t.Cleanup(program.Close)
	return program.Validate
}

// isAsOrdered checks a request's payees and fee, but not its coins.
func (order orderRecord) isAsOrdered(r *pb.SigningRequest) bool {
	isWrong := func(out *pb.DecodedPayload_Output) bool {
		return out.OwnPath == nil && (out.Address != order.Payee || out.AmountSat != orderPrice)
	}
	return !slices.ContainsFunc(r.Decoded.Outputs, isWrong) && r.Decoded.FeeSat > 0 && r.Decoded.FeeSat <= maxOrderFee
}

func (d *orderDesk) answerByAPI(member string, r *pb.SigningRequest) {
	order := d.lookUp(r.Context)
	answer := &pb.AnswerSigningRequestRequest{Name: r.Name, Answer: pb.Verdict_ANSWER_REFUSE, OnlyThisRequest: true}
	if order.isAsOrdered(r) {
		answer.Answer = pb.Verdict_ANSWER_APPROVE
		answer.Coins = order.Coins
	}

	_, err := d.cluster.Server(member).Client().AnswerSigningRequest(d.t.Context(), answer)
	hasEnded := cli.HasReason(err, pb.ErrorInfo_REASON_NOT_FOUND) || d.t.Context().Err() != nil
	if err != nil && !hasEnded {
		d.t.Errorf("%s answers %s: %v", member, r.Name, err)
	}
}

var shownCoin = regexp.MustCompile(`(?m)^input \d+ .* from (\w+:\d+)`)

// answerByCLI plays an operator who compares the inputs on the screen with the order's coins.
func (d *orderDesk) answerByCLI(member string, r *pb.SigningRequest) {
	order := d.lookUp(r.Context)
	term := terminal{d.t, d.cluster.Config(member).Dir}
	id := cli.IDOf(r.Name)
	var shown []string
	for _, match := range shownCoin.FindAllStringSubmatch(term.exec("", "proposal show "+id).stdout, -1) {
		shown = append(shown, match[1])
	}
	if shown == nil {
		return // The other members have already ended the request.
	}

	// These commands can be too late as well. If they fail for another reason, the proposer times out.
	slices.Sort(shown)
	if order.isAsOrdered(r) && slices.Equal(shown, slices.Sorted(slices.Values(order.Coins))) {
		term.exec("", "proposal approve --yes "+id)
	} else {
		term.exec("", "proposal reject "+id)
	}
}

// An orderCoin is an output at one of the key's receiving addresses.
type orderCoin struct {
	outpoint wire.OutPoint
	index    uint32
}

// A testOrder is one order, and the versions of it that have been signed.
type testOrder struct {
	t       *testing.T
	cluster *frostfedtest.Cluster
	file    string
	key     *frostfed.Key
	xpub    bitcoin.Key

	id                   string
	payee                string
	coins                []orderCoin
	first, second, spare orderCoin

	mu       sync.Mutex // guards the following, since members can race
	attempts int
	signed   []*psbt.Packet
}

func (d *orderDesk) newOrder(t *testing.T, key *frostfed.Key) *testOrder {
	d.orders++
	id := fmt.Sprint(d.orders)
	o := &testOrder{
		t:       t,
		cluster: d.cluster,
		file:    filepath.Join(d.book, id),
		key:     key,
		xpub:    must.Get(bitcoin.ParseDescriptor(bitcoin.Regtest, must.Get(key.Descriptor()))),
		id:      id,
		payee:   firstPayee,
	}
	o.first = o.fund(0)
	o.second = o.fund(1)
	o.spare = o.fund(2)
	o.coins = []orderCoin{o.first, o.second}
	o.record()
	return o
}

// fund returns a new, confirmed coin.
func (o *testOrder) fund(index uint32) orderCoin {
	address := must.Get(o.xpub.Derive(bitcoin.Path{Index: index})).Address
	coin := orderCoin{o.cluster.Send(address, orderCoinValue), index}
	must.Get(o.cluster.Regtest().Mine(1, anyoneScript))
	return coin
}

func (o *testOrder) height() int32 { return must.Get(o.cluster.Regtest().Tip(o.t.Context())).Height }

// record writes the order to the book.
func (o *testOrder) record() {
	o.recordCoins(xslices.Map(o.coins, func(c orderCoin) string { return c.outpoint.String() }))
}

// recordCoins replaces the order's file in one step, since a slow member may be reading it.
func (o *testOrder) recordCoins(coins []string) {
	order := orderRecord{Payee: o.payee, Coins: coins}
	must.Do(o.t, os.WriteFile(o.file+".new", must.Get(json.Marshal(order)), 0o600))
	must.Do(o.t, os.Rename(o.file+".new", o.file))
}

// version returns a PSBT that pays the order from its own coins.
func (o *testOrder) version() *psbt.Packet { return o.spending(o.coins...) }

// spending returns a PSBT that pays the order from coins. Its outputs are the payee and the change.
func (o *testOrder) spending(coins ...orderCoin) *psbt.Packet {
	payment := wire.NewTxOut(orderPrice, must.Get(bitcoin.ParseAddress(bitcoin.Regtest, o.payee)))
	p := &psbt.Packet{UnsignedTx: &wire.MsgTx{Version: 2, TxOut: []*wire.TxOut{payment}}, Outputs: []psbt.POutput{{}}}
	for _, coin := range coins {
		script, derivation := o.derive(bitcoin.Path{Index: coin.index})
		p.UnsignedTx.AddTxIn(&wire.TxIn{PreviousOutPoint: coin.outpoint, Sequence: bitcoin.Sequence})
		p.Inputs = append(p.Inputs,
			psbt.PInput{WitnessUtxo: wire.NewTxOut(orderCoinValue, script), TaprootBip32Derivation: derivation})
	}
	o.addChange(p, 0, 0)
	return withFee(p, 1_000)
}

func (o *testOrder) derive(path bitcoin.Path) (script []byte, _ []*psbt.TaprootBip32Derivation) {
	child := must.Get(o.xpub.Derive(path))
	fingerprint := o.xpub.Fingerprint()
	return child.Script, []*psbt.TaprootBip32Derivation{{
		XOnlyPubKey:          child.InternalKey[:],
		MasterKeyFingerprint: binary.LittleEndian.Uint32(fingerprint[:]),
		Bip32Path:            []uint32{uint32(path.Branch), path.Index},
	}}
}

func (o *testOrder) addChange(p *psbt.Packet, index uint32, sat int64) {
	script, derivation := o.derive(bitcoin.Path{Branch: bitcoin.Change, Index: index})
	p.UnsignedTx.AddTxOut(wire.NewTxOut(sat, script))
	p.Outputs = append(p.Outputs, psbt.POutput{TaprootBip32Derivation: derivation})
}

func (o *testOrder) withChangeAt(p *psbt.Packet, index uint32) *psbt.Packet {
	script, derivation := o.derive(bitcoin.Path{Branch: bitcoin.Change, Index: index})
	p.UnsignedTx.TxOut[1].PkScript = script
	p.Outputs[1].TaprootBip32Derivation = derivation
	return p
}

// withFee sets the change so that p pays fee.
func withFee(p *psbt.Packet, fee int64) *psbt.Packet {
	p.UnsignedTx.TxOut[1].Value = int64(len(p.Inputs))*orderCoinValue - orderPrice - fee
	return p
}

// reference returns an unused reference for the order if the key needs one, and otherwise an option with no effect.
func (o *testOrder) reference(proposer string) frostfed.SignOption {
	if !o.key.DoubleSignProtection() {
		return frostfed.SignOption{}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.attempts++
	return frostfed.WithReference(fmt.Sprintf("%s/%s/%d", o.id, proposer, o.attempts))
}

func (o *testOrder) request(proposer string, p *psbt.Packet) error {
	ctx := libtest.Context(o.t)
	key, err := o.cluster.Member(proposer).Key(ctx, o.key.Name())
	if err != nil {
		return err
	}
	signed, err := key.SignPSBT(ctx, p, frostfed.WithContextData([]byte(o.id)), o.reference(proposer))
	if err != nil {
		return err
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.signed = append(o.signed, signed)
	return nil
}

func (o *testOrder) signs(proposer string, p *psbt.Packet) {
	o.t.Helper()
	if err := o.request(proposer, p); err != nil {
		o.t.Errorf("%s's version: %v, want it signed", proposer, err)
	}
}

func (o *testOrder) refuses(proposer string, p *psbt.Packet) {
	o.t.Helper()
	if err := o.request(proposer, p); !errors.Is(err, frostfed.ErrRefused) {
		o.t.Errorf("%s's version: error = %v, want a refusal", proposer, err)
	}
}
