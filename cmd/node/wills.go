package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
)

// willsResult is the JSON of pool wills.
type willsResult struct {
	Files []string    `json:"files"` // that --save wrote
	Coins []willState `json:"coins"` // unless there is nothing but --save
	Bad   []string    `json:"bad"`   // files of FOLDER that are no last wills
}

// willState is where the last will of one coin stands.
type willState struct {
	OutPoint string `json:"outpoint"`
	Sat      int64  `json:"sat"`                     // 0 if the coin is spent
	State    string `json:"state"`                   // locked, open, sent, pending, refused or spent
	Opens    int32  `json:"opensAtHeight,omitempty"` // first block that may hold the next transaction; 0: all are open
	Left     int32  `json:"blocksLeft,omitempty"`    // until then
	TxID     string `json:"txid,omitempty"`
	Reason   string `json:"reason,omitempty"` // for which the Bitcoin node refused it
}

// The states of a last will.
const (
	willLocked  = "locked"  // no node accepts it yet
	willOpen    = "open"    // nodes accept it now
	willSent    = "sent"    // the node took it just now
	willPending = "pending" // the node has it, and it waits for a block
	willRefused = "refused"
	willSpent   = "spent" // a payday or a last will spent the coin, or its block left the chain
)

type willFlags struct {
	chain   chainFlags
	network string
	save    string
	send    bool
	raise   bool
}

func (a *app) poolWillsCmd() *cobra.Command {
	var f willFlags
	cmd := &cobra.Command{
		Use:   "wills [FOLDER]",
		Short: "Save or send the signed transactions that pay miners if the federation is gone",
		Long: `Show, save or send the last wills of the pool's coins: signed transactions that pay their
owners. Bitcoin nodes accept the first one four weeks after the coin, dearer ones later.
Anybody may keep and send them. A payday makes them worthless.

The wills come from the running member, or from a FOLDER with saved ones; then no member has to
run. Without --save and --send the command shows when each will opens.

--save writes them to files named TXID-INDEX-RUNG.hex. If one transaction has no room for all
miners, others follow it: TXID-INDEX-RUNG-2.hex, and so on. A FOLDER may also hold answers of
/pool/wills/TXID:INDEX, saved as .json.

--send sends those that are open to your Bitcoin node, of each coin the cheapest that it accepts.
Run it again later: what follows a transaction can be sent once a block holds that. If a will
waits for a block for days, --raise replaces it by the next dearer one that is open.

JSON: files, coins (outpoint, sat, state, opensAtHeight, blocksLeft, txid, reason), bad (files that are
no last wills). The states are locked, open, sent, pending, refused and spent.`,
		Example: `  frostfed pool wills --save wills
  frostfed pool wills wills                      # when do they open?
  frostfed pool wills wills --send --network mainnet --chain-cookie-file ~/.bitcoin/.cookie`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.raise && !f.send {
				return usage(errors.New("--raise needs --send"), "give both, to replace a will that waits for a block")
			}
			return a.wills(cmd.Context(), strings.Join(args, ""), &f) // one at most
		},
	}
	g := cmd.Flags()
	g.StringVar(&f.save, "save", "", "folder for the files")
	g.BoolVar(&f.send, "send", false, "send the wills that are open")
	g.BoolVar(&f.raise, "raise", false, "with --send: replace wills that wait for a block by dearer ones")
	networkFlag(cmd, &f.network, "", ": mainnet, testnet4, signet or regtest (default that of the data folder)")
	f.chain.add(cmd)
	return cmd
}

func (a *app) wills(ctx context.Context, folder string, f *willFlags) error {
	result := willsResult{Files: []string{}, Coins: []willState{}, Bad: []string{}}
	var wills []willFile
	var err error
	if folder != "" {
		wills, result.Bad, err = a.readWills(folder)
	} else {
		wills, err = a.askWills(ctx)
	}
	if err != nil {
		return err
	}
	if f.save != "" {
		if result.Files, err = saveWills(f.save, wills); err != nil {
			return err
		}
	}
	if f.send || f.save == "" {
		if result.Coins, err = a.followWills(ctx, wills, f); err != nil {
			return err
		}
	}
	if err := a.show(result, func(w io.Writer) { printWills(w, result, f) }); err != nil {
		return err
	}
	if i := slices.IndexFunc(result.Coins, func(s willState) bool { return s.State == willRefused }); i >= 0 {
		return hinted(fmt.Errorf("the Bitcoin node refused the last will of %s: %s", result.Coins[i].OutPoint, result.Coins[i].Reason),
			"if it is about the fee or another transaction, try --raise, or again when blocks are cheaper")
	}
	return nil
}

// willFile is one transaction of a last will, and the name of its file.
type willFile struct {
	name string
	hex  string
}

// willFiles names the transactions of a coin's last will.
func willFiles(name string, will *v1.GetWillResponse) (out []willFile) {
	for i, r := range will.Rungs {
		for j, tx := range append([]string{r.Transaction}, r.More...) {
			file := fmt.Sprintf("%s-%d.hex", name, i+1)
			if j > 0 {
				file = fmt.Sprintf("%s-%d-%d.hex", name, i+1, j+1)
			}
			out = append(out, willFile{file, tx})
		}
	}
	return out
}

// askWills asks the running member for all last wills.
func (a *app) askWills(ctx context.Context) (out []willFile, _ error) {
	state, err := call(ctx, a, client.GetPool, &v1.GetPoolRequest{})
	if err != nil {
		return nil, err
	}
	for _, c := range state.Coins {
		if !c.Will {
			continue
		}
		will, err := call(ctx, a, client.GetWill, &v1.GetWillRequest{Outpoint: c.Outpoint})
		if err != nil {
			return nil, err
		}
		out = append(out, willFiles(strings.ReplaceAll(c.Outpoint, ":", "-"), will)...)
	}
	return out, nil
}

// maxWillFile is more than the last will of one coin has, with all rungs and all that follows them.
const maxWillFile = 64 << 20

// readWills reads what --save wrote, and answers of /pool/wills. It skips other files: last wills may come
// from many people.
func (a *app) readWills(folder string) (out []willFile, bad []string, _ error) {
	files, err := os.ReadDir(folder)
	if err != nil {
		return nil, nil, err
	}
	bad = []string{}
	for _, file := range files {
		name, kind := filepath.Join(folder, file.Name()), filepath.Ext(file.Name())
		if kind != ".hex" && kind != ".json" {
			continue
		}
		text, err := a.readText(name, maxWillFile)
		found := []willFile{{name, strings.TrimSpace(string(text))}}
		if kind == ".json" && err == nil {
			will := new(v1.GetWillResponse)
			err = protojson.Unmarshal(text, will)
			found = willFiles(name, will)
		}
		if err == nil {
			_, err = groupWills(found)
		}
		if err != nil || len(found) == 0 {
			bad = append(bad, name)
			continue
		}
		out = append(out, found...)
	}
	if len(out) == 0 {
		return nil, nil, hinted(fmt.Errorf("no last wills in %s", folder), "'frostfed pool wills --save FOLDER' gets them from a running member")
	}
	return out, bad, nil
}

func saveWills(folder string, wills []willFile) ([]string, error) {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, err
	}
	files := []string{}
	for _, w := range wills {
		file := filepath.Join(folder, filepath.Base(w.name))
		if err := os.WriteFile(file, []byte(w.hex+"\n"), 0o644); err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// followWills looks where the coins of last wills are, and sends what is open if that is asked for.
func (a *app) followWills(ctx context.Context, files []willFile, f *willFlags) ([]willState, error) {
	wills, err := groupWills(files)
	if err != nil {
		return nil, err
	}
	if f.network == "" {
		_, cfg, err := a.loadConfig()
		if err != nil {
			return nil, usage(fmt.Errorf("which network? %w", err), "give --network, e.g. --network mainnet")
		}
		f.network = cfg.Network
	}
	network, err := bitcoin.ParseNetwork(f.network)
	if err != nil {
		return nil, usage(err, "give --network, e.g. --network mainnet")
	}
	backend, done, err := a.view(ctx, network, f.chain)
	if err != nil {
		return nil, err
	}
	defer done()
	if caps, err := backend.Capabilities(ctx); err != nil {
		return nil, err
	} else if !caps.Outputs {
		return nil, usage(errors.New("a light client cannot tell whether a coin is still there"), "name a Bitcoin node: --chain-backend rpc --chain-url URL")
	}
	tip, err := backend.Tip(ctx)
	if err != nil {
		return nil, err
	}
	return followAll(ctx, backend, wills, tip.Height, f)
}

// followAll leaves out what follows another last will, until that is in a block.
func followAll(ctx context.Context, backend chain.Backend, wills []*heldWill, tip int32, f *willFlags) ([]willState, error) {
	out := []willState{}
	for _, w := range wills {
		s, err := w.follow(ctx, backend, tip, f)
		if err != nil {
			return nil, err
		}
		if s.State != willSpent || !w.follows {
			out = append(out, s)
		}
	}
	return out, nil
}

// heldWill is what may spend one coin: transactions that pay the same owners, the cheapest and first one to open first.
type heldWill struct {
	coin    wire.OutPoint
	txs     []*wire.MsgTx
	follows bool // the coin comes from another last will
}

// groupWills sorts transactions by the coin that they spend.
func groupWills(files []willFile) ([]*heldWill, error) {
	coins := make(map[wire.OutPoint]*heldWill)
	made := make(map[chainhash.Hash]bool)
	var out []*heldWill
	for _, file := range files {
		tx := new(wire.MsgTx)
		raw, err := hex.DecodeString(file.hex)
		r := bytes.NewReader(raw)
		if err == nil {
			err = tx.Deserialize(r)
		}
		if err != nil || r.Len() > 0 || len(tx.TxIn) != 1 {
			return nil, hinted(fmt.Errorf("%s is not a last will", file.name), "get it again from any member, or move it away")
		}
		id := tx.TxHash()
		if made[id] {
			continue // saved twice
		}
		made[id] = true
		coin := tx.TxIn[0].PreviousOutPoint
		if coins[coin] == nil {
			coins[coin] = &heldWill{coin: coin}
			out = append(out, coins[coin])
		}
		coins[coin].txs = append(coins[coin].txs, tx)
	}
	for _, w := range out {
		w.follows = made[w.coin.Hash]
		slices.SortStableFunc(w.txs, func(a, b *wire.MsgTx) int { return cmp.Compare(relativeLock(a), relativeLock(b)) })
	}
	return out, nil
}

// checkWills returns what last wills pay to a miner, from the coins in which it has a part. All of them must be signed.
func checkWills(m *v1.GetMinerResponse, files []willFile) (sum bitcoin.Sat, _ error) {
	_, script, err := anyAddress(m.Address)
	if err != nil {
		return 0, err
	}
	all, err := groupWills(files)
	if err != nil {
		return 0, err
	}
	wills := make(map[string]*heldWill)
	for _, w := range all {
		wills[w.coin.String()] = w
	}
	for _, c := range m.Coins {
		w := wills[c.Outpoint]
		if w == nil {
			return 0, hinted(fmt.Errorf("the last will of the coin %s is missing", clean(c.Outpoint)), "save it from /pool/wills/TXID:INDEX of a member, or with 'frostfed pool wills --save'")
		}
		coin, err := hex.DecodeString(c.Script)
		if err != nil {
			return 0, errProof
		}
		sat, err := w.pays(wills, wire.NewTxOut(c.Amount, coin), script)
		if err != nil {
			return 0, err
		}
		sum += sat
	}
	return sum, nil
}

// pays returns what the cheapest transaction of a last will pays to a script, with those that follow it. Each must be a valid
// spend of the coin.
func (w *heldWill) pays(wills map[string]*heldWill, coin *wire.TxOut, script []byte) (sat bitcoin.Sat, _ error) {
	for i, tx := range w.txs {
		if err := bitcoin.Verify(tx, []*wire.TxOut{coin}); err != nil {
			return 0, hinted(fmt.Errorf("the last will of the coin %v is not valid: %w", w.coin, err), "get it again from another member")
		}
		id := tx.TxHash()
		for n, o := range tx.TxOut {
			paid := bitcoin.Sat(0)
			if bytes.Equal(o.PkScript, script) {
				paid = bitcoin.Sat(o.Value)
			} else if next := wills[wire.NewOutPoint(&id, uint32(n)).String()]; next != nil {
				var err error
				if paid, err = next.pays(wills, o, script); err != nil {
					return 0, err
				}
			}
			if i == 0 {
				sat += paid
			}
		}
	}
	return sat, nil
}

// relativeLock returns how many blocks the coin must have before nodes accept a last will, counting its own (BIP 68).
func relativeLock(tx *wire.MsgTx) int32 {
	if s := tx.TxIn[0].Sequence; s&wire.SequenceLockTimeDisabled == 0 {
		return int32(s & wire.SequenceLockTimeMask)
	}
	return 0
}

// follow looks where a coin is, and sends the cheapest transaction that the node accepts.
func (w *heldWill) follow(ctx context.Context, backend chain.Backend, tip int32, f *willFlags) (willState, error) {
	s := willState{OutPoint: w.coin.String()}
	coin, err := backend.Output(ctx, w.coin)
	if errors.Is(err, chain.ErrNotFound) {
		s.State = willSpent
		return s, nil
	}
	if err != nil {
		return s, err
	}
	s.Sat = coin.Value
	open := len(w.txs)
	if i := slices.IndexFunc(w.txs, func(tx *wire.MsgTx) bool { return relativeLock(tx) > coin.Confirmations }); i >= 0 {
		open, s.Left = i, relativeLock(w.txs[i])-coin.Confirmations
		s.Opens = tip + 1 + s.Left
	}
	if open == 0 {
		s.State = willLocked
		return s, nil
	}
	pending := slices.IndexFunc(w.txs, func(tx *wire.MsgTx) bool { return coin.Spender != nil && tx.TxHash() == *coin.Spender })
	if pending >= 0 {
		s.State, s.TxID = willPending, coin.Spender.String()
		if !f.raise {
			return s, nil
		}
	}
	for _, tx := range w.txs[min(pending+1, open):open] {
		s.State, s.TxID = willOpen, tx.TxHash().String()
		if !f.send {
			return s, nil
		}
		var refused *chain.RejectedError
		if err := backend.Submit(ctx, tx); err == nil {
			s.State, s.Reason = willSent, ""
			return s, nil
		} else if !errors.As(err, &refused) {
			return s, err
		}
		s.State, s.Reason = willRefused, refused.Reason
		// Dearer ones cost the miners more. They are for nodes that do not relay the cheap one.
		if refused.Kind != chain.RejectFee && !f.raise {
			return s, nil
		}
	}
	return s, nil
}

const blocksPerDay = 144

// inBlocks says how long some blocks take.
func inBlocks(n int32) string {
	switch {
	case n <= 0:
		return "now"
	case n > 2*blocksPerDay:
		return fmt.Sprintf("in about %d days", n/blocksPerDay)
	}
	return fmt.Sprintf("in about %d hours", (n+5)/6)
}

func printWills(w io.Writer, r willsResult, f *willFlags) {
	if f.save != "" {
		fmt.Fprintf(w, "%d files in %s\n", len(r.Files), f.save)
	}
	var rows [][]string
	spent, next := 0, ""
	for _, s := range r.Coins {
		what := s.State
		switch s.State {
		case willSpent:
			spent++
			continue
		case willLocked:
			what = fmt.Sprintf("opens at block %d, %s", s.Opens, inBlocks(s.Left))
		case willOpen:
			next = "the same with --send"
		case willPending:
			what = "waits for a block"
			next = cmp.Or(next, "wait; if that takes days, --send --raise replaces it by the next dearer one")
		}
		rows = append(rows, []string{s.OutPoint, amount(s.Sat), what, s.TxID})
	}
	if len(rows) > 0 {
		table(w, "COIN AMOUNT STATE TXID", rows)
	}
	if len(r.Bad) > 0 {
		fmt.Fprintln(w, "left out, because they cannot be read as last wills:", clean(strings.Join(r.Bad, " ")))
	}
	if spent > 0 {
		fmt.Fprintf(w, "%d coins are spent: a payday or a last will paid their owners\n", spent)
	}
	if next != "" {
		fmt.Fprintln(w, "next:", next)
	}
}
