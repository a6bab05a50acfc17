package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/mining"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Regtest is exempt from rules that apply on the other networks: setup needs a birthday, headers need real work, and
// the latest block must be recent.
func TestFederationPaysOnAPrivateSignet(t *testing.T) {
	level.Need(t, level.Long)
	t.Parallel()
	node := newSignet(t)
	node.addOldBlocks()
	node.mine(time.Now())

	f := &federation{&daemons.Federation{T: t, Node: node.Bitcoin}, must.Get(os.MkdirTemp(scratch, ""))}
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		m := f.process(name)
		m.Init(f.Node, f.Node.Addr, "--network", "signet", "--listen", freeMultiaddr(t))
		m.Configure("chain.poll_seconds", "1")
		f.Members = append(f.Members, m)
	}
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()
	alice, carol, dave := f.Members[0], f.Members[2], f.Members[3]

	address := alice.Await(`tb1p\w+`, "wallet", "address")[0]
	deposit := wire.NewMsgTx(2)
	deposit.AddTxIn(wire.NewTxIn(&wire.OutPoint{Hash: node.blocks[1].Transactions[0].TxHash()}, nil, nil))
	deposit.AddTxOut(wire.NewTxOut(signetReward, must.Get(bitcoin.ParseAddress(bitcoin.Signet, address))))
	node.mine(time.Now().Add(-2*time.Hour-time.Minute), deposit)
	awaitHold(t, alice, pb.WalletStatus_HOLD_CHAIN_BEHIND, fmt.Sprintf("last block %d is 2h", node.height()))
	for range 5 {
		node.mine(time.Now())
	}

	// Dave's new Bitcoin node is first empty, then on another chain with the same genesis block, and then only has
	// headers.
	other := newSignet(t)
	dave.Kill()
	dave.Configure("chain.url", "'http://"+other.Addr+"'")
	dave.Start()
	awaitHold(t, dave, pb.WalletStatus_HOLD_CHAIN_BEHIND, "initial block download, at block 0")
	other.mine(time.Now())
	awaitHold(t, dave, pb.WalletStatus_HOLD_CHAIN_BEHIND, "; it is at block 1") // below the final block (chain-6)
	for _, block := range node.blocks[1:] {
		other.submit("submitheader", block.Header.Serialize)
	}
	awaitHold(t, dave, pb.WalletStatus_HOLD_CHAIN_BEHIND, fmt.Sprint("block 1 of ", node.height()))
	for _, block := range node.blocks[1:] {
		other.submit("submitblock", block.Serialize)
	}

	carol.Kill() // so that the payout needs Dave
	f.AwaitHealth()
	const payee = "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx"
	order := &pb.PayoutOrder{Payees: []*pb.Payee{{Address: payee, AmountSat: daemons.PayeeAmount}}}
	approval := daemons.PayoutApproval("first", order)
	approval.Wait = false
	f.Await("it approves the payout", func(ctx context.Context, m *daemons.Member) error {
		_, err := m.API.Approve(ctx, approval)
		return err
	})

	payment := node.awaitTransaction()
	script := must.Get(bitcoin.ParseAddress(bitcoin.Signet, payee))
	paysPayee := func(out *wire.TxOut) bool {
		return out.Value == daemons.PayeeAmount && bytes.Equal(out.PkScript, script)
	}
	if !slices.ContainsFunc(payment.TxOut, paysPayee) {
		t.Errorf("transaction %v does not pay %v", payment.TxHash(), order)
	}

	confirming := node.mine(time.Now(), payment)
	other.submit("submitblock", confirming.Serialize)
	f.Await("the payout is confirmed", func(ctx context.Context, m *daemons.Member) error {
		payout, err := m.API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/first"})
		if err == nil && payout.State != pb.Payout_STATE_CONFIRMED {
			err = fmt.Errorf("state is %v", payout)
		}
		return err
	})
}

// TestGuidesOnAPrivateSignet creates a federation on a chain with one block. It then goes hours without a block, and
// pays while blocks are dated almost two hours ahead, as they often are on testnet4.
func TestGuidesOnAPrivateSignet(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	node := newSignet(t, "-fallbackfee=0.0001", "-keypool=1")
	node.mine(time.Now())
	r := newReading(t)
	r.node = node.Bitcoin
	r.network = bitcoin.Signet
	r.follow("install.md")
	alice := r.operators["alice"]

	// The node's wallet is the guide's payer, and gets two coinbases.
	var payer string
	must.Do(t, node.Call(t.Context(), new(any), "createwallet", "payer"))
	must.Do(t, node.Call(t.Context(), &payer, "getnewaddress"))
	node.addOldBlocks()
	funding := wire.NewMsgTx(2)
	for _, block := range node.blocks[1:3] {
		funding.AddTxIn(wire.NewTxIn(&wire.OutPoint{Hash: block.Transactions[0].TxHash()}, nil, nil))
	}
	funding.AddTxOut(wire.NewTxOut(2*signetReward, must.Get(bitcoin.ParseAddress(bitcoin.Signet, payer))))
	node.mine(time.Now().Add(-3*time.Hour), funding)

	awaitHold(t, alice.Member, pb.WalletStatus_HOLD_CHAIN_BEHIND, "no block was mined since")
	if report, _ := alice.Try("doctor"); !strings.Contains(report, "wait for a block") {
		t.Errorf("after three hours without a block, doctor doesn't say to wait for one:\n%s", report)
	}

	// Block times must exceed the median of the last eleven, so keep them increasing.
	ahead := time.Now().Add(110 * time.Minute)
	mine := func(txs ...*wire.MsgTx) {
		ahead = ahead.Add(time.Second)
		node.mine(ahead, txs...)
	}
	mine()

	// Mining takes real work, so follow the guide in steps instead of mining in the background.
	guide := string(readFile(t, filepath.Join(guides, "paying.md")))
	for _, step := range []struct {
		upTo          string
		confirmations int
	}{{"all$ frostfed wallet balance", 6}, {"alice$ frostfed payout show week-47 --wait", 1}} {
		before, after, ok := strings.Cut(guide, step.upTo)
		if !ok {
			t.Fatalf("paying.md has no %q", step.upTo)
		}
		r.execute("paying.md", before+"```")
		guide = "```\n" + step.upTo + after

		mine(node.awaitTransaction())
		for range step.confirmations - 1 {
			mine()
		}
	}
	r.execute("paying.md", guide)

	report, _ := alice.Try("doctor")
	if !strings.Contains(report, "bitcoin node: at block") || strings.Contains(report, "clock") {
		t.Errorf("with blocks dated ahead, doctor should accept the node and not blame the clock:\n%s", report)
	}
}

// awaitHold waits until a member reports a hold on its spends, and a wait whose text contains reason.
func awaitHold(t *testing.T, m *daemons.Member, hold pb.WalletStatus_Hold, reason string) {
	t.Helper()
	kit.Eventually(t, fmt.Sprintf("%s has %v and says %q", m.Name, hold, reason), func(ctx context.Context) error {
		wallet, walletErr := m.API.GetWalletStatus(ctx, new(pb.GetWalletStatusRequest))
		status, err := m.API.GetStatus(ctx, new(pb.GetStatusRequest))
		isReason := func(wait *pb.Wait) bool { return strings.Contains(wait.EndingEvent, reason) }
		if wallet.GetHold() == hold && slices.ContainsFunc(status.GetWaits(), isReason) {
			return nil
		}
		return errors.Join(walletErr, err, fmt.Errorf("%v, with waits %v", wallet.GetHold(), status.GetWaits()))
	})
}

// signetReward is what each signet coinbase pays to OP_TRUE, in satoshis.
const signetReward = 100_000_000

// A signet is a bitcoind without peers, on a signet whose blocks need work but no signature.
type signet struct {
	*kit.Bitcoin
	t      *testing.T
	blocks []*wire.MsgBlock // the genesis block and those from add, by height
}

func newSignet(t *testing.T, args ...string) *signet {
	t.Helper()
	node := kit.NewBitcoind(t, "-regtest=0", "-signet", "-signetchallenge=51", "-connect=0", "-dnsseed=0",
		"-maxtipage=86400") // bitcoind's default
	node.Args = append(node.Args, args...)
	node.Start(t, "")
	return &signet{Bitcoin: node, t: t, blocks: []*wire.MsgBlock{chaincfg.SigNetParams.GenesisBlock}}
}

func (s *signet) height() int { return len(s.blocks) - 1 }

func (s *signet) tip() *wire.BlockHeader { return &s.blocks[s.height()].Header }

// next returns a block that is only missing its nonce.
func (s *signet) next(timestamp time.Time, txs ...*wire.MsgTx) *wire.MsgBlock {
	height := must.Get(txscript.NewScriptBuilder().AddInt64(int64(s.height() + 1)).AddInt64(0).Script()) // BIP 34
	coinbase := wire.NewMsgTx(2)
	coinbase.AddTxIn(wire.NewTxIn(&wire.OutPoint{Index: wire.MaxPrevOutIndex}, height, nil))
	coinbase.AddTxOut(wire.NewTxOut(signetReward, []byte{txscript.OP_TRUE}))

	block := &wire.MsgBlock{Transactions: append([]*wire.MsgTx{coinbase}, txs...)}
	all := btcutil.NewBlock(block).Transactions()
	mining.AddWitnessCommitment(all[0], all)
	block.Header = wire.BlockHeader{
		Version:    4,
		PrevBlock:  s.tip().BlockHash(),
		Timestamp:  timestamp,
		Bits:       s.tip().Bits,
		MerkleRoot: blockchain.CalcMerkleRoot(btcutil.NewBlock(block).Transactions(), false),
	}
	return block
}

// mine adds a block, which takes five million hashes on average.
func (s *signet) mine(timestamp time.Time, txs ...*wire.MsgTx) *wire.MsgBlock {
	s.t.Helper()
	const target = 0x377 // the top 32 bits of signet's easiest target
	block := s.next(timestamp, txs...)
	var header bytes.Buffer
	must.Do(s.t, block.Header.Serialize(&header))

	// The nonce comes after the first 64 bytes of the header, so those only need hashing once.
	h := sha256.New()
	h.Write(header.Next(sha256.BlockSize))
	midstate := must.Get(h.(encoding.BinaryMarshaler).MarshalBinary())
	rest := header.Bytes()

	for inner := make([]byte, 0, sha256.Size); ; block.Header.Nonce++ {
		binary.LittleEndian.PutUint32(rest[12:], block.Header.Nonce)
		_ = h.(encoding.BinaryUnmarshaler).UnmarshalBinary(midstate) // can't fail, since h produced this state
		h.Write(rest)
		if hash := sha256.Sum256(h.Sum(inner)); binary.LittleEndian.Uint32(hash[28:]) < target {
			s.add(block)
			return block
		}
	}
}

// addOldBlocks adds a chain from 2020 that starts at the genesis block, and is long enough for mature coinbases.
func (s *signet) addOldBlocks() {
	s.t.Helper()
	s.blocks = s.blocks[:1]
	for _, nonce := range signetNonces {
		block := s.next(s.tip().Timestamp.Add(10 * time.Minute))
		block.Header.Nonce = nonce
		s.add(block)
	}
}

func (s *signet) add(block *wire.MsgBlock) {
	s.t.Helper()
	s.submit("submitblock", block.Serialize)
	s.blocks = append(s.blocks, block)
}

func (s *signet) submit(method string, serialize func(io.Writer) error) {
	s.t.Helper()
	var text strings.Builder
	var answer string
	must.Do(s.t, serialize(hex.NewEncoder(&text)))
	must.Do(s.t, s.Call(s.t.Context(), &answer, method, text.String()))
	if answer != "" && answer != "inconclusive" { // a block that is not on the best chain yet
		s.t.Fatalf("%s: the node returned %q", method, answer)
	}
}

// awaitTransaction waits for a single transaction in the mempool and returns it.
func (s *signet) awaitTransaction() *wire.MsgTx {
	s.t.Helper()
	var text string
	kit.Eventually(s.t, "the mempool has one transaction", func(ctx context.Context) error {
		var txids []string
		if err := s.Call(ctx, &txids, "getrawmempool"); err != nil || len(txids) != 1 {
			return errors.Join(err, fmt.Errorf("mempool contains %q", txids))
		}
		return s.Call(ctx, &text, "getrawtransaction", txids[0])
	})
	tx := new(wire.MsgTx)
	must.Do(s.t, tx.Deserialize(hex.NewDecoder(strings.NewReader(text))))
	return tx
}

// signetNonces are the nonces that mine finds for empty blocks at ten-minute intervals after the genesis block. Setup
// needs this many blocks, and mining them takes minutes.
var signetNonces = []uint32{
	4070738, 1757916, 6850503, 3150347, 1978249, 4207920, 369564, 3315591, 1575673, 2026445, 11981435, 4473678, 8531286,
	1252747, 3658976, 720056, 2111409, 5221195, 1715266, 6306108, 4954148, 4616738, 2740996, 528235, 407479, 12667334,
	10551244, 812486, 3910423, 8514708, 2247199, 2948231, 1433795, 895052, 5558877, 2507740, 4472325, 4658143, 527758,
	6577556, 1205039, 2768085, 7204521, 5055222, 103688, 1532634, 4141052, 3540846, 6825707, 4131972, 328517, 2739656,
	478273, 4357376, 344518, 27144, 592951, 5555822, 1109525, 3949348, 4352062, 2664795, 15634609, 10696999, 4553305,
	1495613, 10999747, 4326857, 1553442, 5387138, 2387165, 4866321, 9859232, 3272003, 9046799, 1174687, 2557371, 871476,
	5859329, 2611623, 6411586, 2143321, 153516, 9263618, 1176312, 875369, 18045746, 13157002, 7973233, 11399101,
	3139215, 5960727, 1549197, 5336145, 8549273, 3952317, 13466442, 9579501, 2507886, 2853172, 2059981, 7207372,
	3286897, 6675820, 286712, 7477394,
}
