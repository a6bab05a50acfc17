package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/btcsuite/btcd/wire/v2"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
)

// exitResult is the JSON of an exit.
type exitResult struct {
	What       string `json:"what"` // bond or deposit
	Epoch      uint32 `json:"epoch"`
	OutPoint   string `json:"outPoint"`
	Sat        int64  `json:"sat"`
	Height     uint32 `json:"height"`         // of the block that holds it
	ExitFrom   uint32 `json:"exitFromHeight"` // first block that may hold the exit
	TipHeight  int32  `json:"tipHeight"`
	Open       bool   `json:"open"`       // whether it can be sent now
	Descriptor string `json:"descriptor"` // output descriptor, for wallets
	To         string `json:"to"`
	FeeSat     int64  `json:"feeSat"`
	TxID       string `json:"txid"`
	Tx         string `json:"tx,omitempty"`   // signed, in hex
	PSBT       string `json:"psbt,omitempty"` // for the wallet that holds the bond key, base64
	Sent       bool   `json:"sent"`
}

type exitFlags struct {
	phrase  phraseFlags
	chain   chainFlags
	epochs  string
	to      string
	rate    float64
	from    uint32
	deposit bool
	bondKey string
	signed  string
	send    bool
}

// exitFeeTarget is in how many blocks an exit should confirm if no rate is given.
const exitFeeTarget = 6

func (a *app) exitCmd() *cobra.Command {
	var f exitFlags
	cmd := &cobra.Command{
		Use:   "exit",
		Short: "Withdraw your bond or deposit without the other members",
		Long: `Withdraw your bond without the other members and without a daemon: with the bond key and
the descriptor of the epoch. It works once the bond is as many blocks old as the charter
says; each new epoch starts that anew. You stop being a member. If the federation still
works, use 'frostfed leave', which is faster.

After you left, or were expelled, it moves what the federation paid back to the refund
address fixed when you joined. That works from the next block on.

With --deposit: the same for an applicant's deposit that nobody admitted; of several
the oldest, until a block holds its exit.

Without --send it shows what it would do, at any time: where the bond is, from which
block on the exit is allowed, the transaction, and the bond as an output descriptor.
A wallet that imports the descriptor with the secret bond key in the place of the
public one (Bitcoin Core 26 or later) can exit too.

If the bond key is in another wallet, give the public key (--bond-key): instead of
the transaction a PSBT is shown. Sign it there and come back with --signed.

Epochs are read from the data folder, or from a folder or file given with --epochs: a
proof (N.proof) or a descriptor (N-HASH.descriptor). Only an epoch without a proof
needs --from, the height from which to look for it.

JSON: what, epoch, outPoint, sat, height, exitFromHeight, tipHeight, open, descriptor,
to, feeSat, txid, tx or psbt, sent.`,
		Example: `  frostfed exit                                  # show it
  frostfed exit --to bc1q... --fee-rate 8.5 --send
  frostfed exit --deposit --epochs ./epochs --to bc1q...
  frostfed exit --epochs 7.proof --bond-key 4f1c... > exit.psbt
  frostfed exit --epochs 7.proof --bond-key 4f1c... --signed exit.signed.psbt --send`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.rate < 0 {
				return usage(errors.New("the fee rate must be positive"), "leave --fee-rate out, or give sat/vB")
			}
			if f.signed != "" && f.bondKey == "" {
				return usage(errors.New("--signed needs --bond-key"), "give the public bond key that signed")
			}
			result, err := a.exit(cmd.Context(), &f)
			if err != nil {
				return err
			}
			return a.show(result, func(w io.Writer) { printExit(w, result) })
		},
	}
	g := cmd.Flags()
	g.StringVar(&f.epochs, "epochs", "", "folder or file with epochs (default that of the data folder)")
	g.StringVar(&f.to, "to", "", "address to pay to (default of a bond or refund: the address fixed at joining)")
	g.Float64Var(&f.rate, "fee-rate", 0, "sat/vB (default what the Bitcoin node estimates, on regtest 1)")
	g.Uint32Var(&f.from, "from", 0, "height from which to look for the output (default that of the newest proof)")
	g.BoolVar(&f.deposit, "deposit", false, "take back an applicant's deposit instead of a bond")
	g.StringVar(&f.bondKey, "bond-key", "", "public bond key (x-only, hex) if another wallet holds it")
	g.StringVar(&f.signed, "signed", "", "file with the PSBT as the other wallet signed it (- is standard input)")
	g.BoolVar(&f.send, "send", false, "send the transaction")
	f.phrase.add(cmd)
	f.chain.add(cmd)
	return cmd
}

func (a *app) exit(ctx context.Context, f *exitFlags) (*exitResult, error) {
	dir, err := a.dir()
	if err != nil {
		return nil, err
	}
	path := f.epochs
	if path == "" {
		path = dir.Epochs()
	}
	proofs, epochs, err := readEpochs(path)
	if err != nil {
		return nil, err
	}
	network := epochs[0].Network
	var to []byte
	if f.to != "" {
		if to, err = bitcoin.ParseDefinedAddress(network, f.to); err != nil {
			return nil, usage(err, "give an address of a wallet of yours")
		}
	} else if f.deposit {
		return nil, usage(errors.New("a deposit has no refund address"), "give --to ADDRESS")
	}
	var owner *memberkey.HostKey
	var bond [32]byte
	if f.bondKey != "" {
		if bond, err = xOnlyKey("bond-key", f.bondKey); err != nil {
			return nil, err
		}
	} else {
		keys, err := a.keys(ctx, dir, f.phrase)
		if err != nil {
			return nil, err
		}
		owner = &keys.Bond
		defer owner.Wipe()
		public := owner.Public()
		bond = [32]byte(public[1:])
	}
	backend, done, err := a.view(ctx, network, f.chain)
	if err != nil {
		return nil, err
	}
	defer done()
	lock, err := findLock(ctx, backend, proofs, epochs, bond, f)
	if err != nil {
		return nil, err
	}
	rate, err := exitRate(ctx, backend, network, f.rate)
	if err != nil {
		return nil, err
	}
	x, err := lock.Exit(to, rate)
	if err != nil {
		return nil, hinted(err, "give another --fee-rate")
	}
	result := &exitResult{What: lock.What.String(), Epoch: lock.Descriptor.Number, OutPoint: lock.OutPoint.String(), Sat: int64(lock.Value),
		Height: uint32(lock.Height), ExitFrom: uint32(lock.Opens()), TipHeight: lock.Tip.Height, Open: lock.Open(), Descriptor: lock.Output.Descriptor()}
	if f.send && !lock.Open() {
		return nil, notReady(fmt.Errorf("the %v of epoch %d is locked until block %d, and the chain is at block %d", lock.What, result.Epoch, result.ExitFrom, result.TipHeight),
			"send it when the chain is at block %d; without --send the transaction is shown now", result.ExitFrom-1)
	}
	tx, err := a.signExit(x, owner, f, result)
	if err != nil {
		return nil, err
	}
	result.FeeSat, result.TxID = int64(lock.Value)-tx.TxOut[0].Value, tx.TxHash().String()
	if result.To, err = bitcoin.EncodeAddress(network, tx.TxOut[0].PkScript); err != nil {
		return nil, err
	}
	if !f.send {
		return result, nil
	}
	if result.PSBT != "" {
		return nil, usage(errors.New("there is nothing signed to send"), "sign the PSBT and give it with --signed")
	}
	if err := backend.Submit(ctx, tx); err != nil {
		return nil, hinted(fmt.Errorf("the Bitcoin node rejects the exit: %w", err),
			"if it is about the fee, give a higher --fee-rate; the same command replaces an exit that waits")
	}
	result.Sent = true
	if caps, err := backend.Capabilities(ctx); err == nil && !caps.Verdict {
		fmt.Fprintln(a.err, "frostfed: note: sent to peers, of whom none says what it made of it; run the command again until a block holds it")
	}
	return result, nil
}

// signExit fills in how the exit is signed, and returns the transaction: unsigned only
// if result holds a PSBT.
func (a *app) signExit(x *epoch.Exit, owner *memberkey.HostKey, f *exitFlags, result *exitResult) (*wire.MsgTx, error) {
	var tx *wire.MsgTx
	switch {
	case owner != nil:
		var aux [32]byte
		rand.Read(aux[:]) // never fails: the runtime ends the process instead
		var err error
		if tx, err = x.Sign(owner, aux); err != nil {
			return nil, err
		}
	case f.signed != "":
		body, err := a.readText(f.signed, maxPSBTFile)
		if err != nil {
			return nil, err
		}
		packet, err := bitcoin.DecodePSBT(body)
		if err == nil {
			tx, err = x.FinishPSBT(packet)
		}
		if err != nil {
			return nil, hinted(fmt.Errorf("%s: %w", f.signed, err), "sign the PSBT that the command shows without --signed")
		}
		if len(tx.TxOut) != 1 {
			return nil, hinted(fmt.Errorf("%s: the wallet added outputs", f.signed), "have it sign the PSBT as it is")
		}
	default:
		raw, err := x.PSBT()
		if err != nil {
			return nil, err
		}
		result.PSBT = base64.StdEncoding.EncodeToString(raw)
		return x.Tx, nil
	}
	var buf bytes.Buffer
	if err := tx.Serialize(&buf); err != nil {
		return nil, err
	}
	result.Tx = hex.EncodeToString(buf.Bytes())
	return tx, nil
}

// readEpochs reads what of epochs a folder or a file holds, the newest first.
func readEpochs(path string) ([]*epoch.Proof, []*epoch.Descriptor, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, hinted(fmt.Errorf("no epochs in %s", path), "give --epochs with a folder or file; any member has them ('frostfed epochs --export')")
	}
	if err != nil {
		return nil, nil, err
	}
	if info.IsDir() {
		files, err := archive.Dir(path).Read()
		if err != nil {
			return nil, nil, badArchive(path, err)
		}
		epochs := files.Pending
		for i := len(files.Proofs) - 1; i >= 0; i-- {
			epochs = append(epochs, files.Proofs[i].Descriptor)
		}
		if len(epochs) == 0 {
			return nil, nil, hinted(fmt.Errorf("no epochs in %s", path), "there is nothing to take before the founding has a key")
		}
		return files.Proofs, epochs, nil
	}
	d, p, err := archive.ReadDescriptor(path)
	if err != nil {
		return nil, nil, badArchive(path, err)
	}
	if p != nil {
		return []*epoch.Proof{p}, []*epoch.Descriptor{d}, nil
	}
	return nil, []*epoch.Descriptor{d}, nil
}

// leftAt returns the height of the block in which the last epoch with that member ended, or 0 if it
// still is a member, or never was one.
func leftAt(proofs []*epoch.Proof, bond [32]byte) bitcoin.Height {
	for i := len(proofs) - 1; i > 0; i-- {
		if proofs[i].Descriptor.Member(bond) >= 0 {
			return 0
		}
		if proofs[i-1].Descriptor.Member(bond) >= 0 {
			return proofs[i].Inclusion.Height
		}
	}
	return 0
}

// findLock finds the newest bond of that owner, or its refund if it is gone, or the oldest deposit.
func findLock(ctx context.Context, backend chain.Backend, proofs []*epoch.Proof, epochs []*epoch.Descriptor, bond [32]byte, f *exitFlags) (*archive.Lock, error) {
	what, first := archive.Bond, bitcoin.Height(f.from)
	if f.deposit {
		what = archive.Deposit
	}
	if left := leftAt(proofs, bond); left != 0 && what == archive.Bond {
		what, first = archive.Refund, max(first, left)
	}
	if len(proofs) > 0 {
		newest := proofs[len(proofs)-1]
		if what == archive.Bond {
			lock, err := archive.Proved(ctx, backend, newest, bond)
			if err == nil || !errors.Is(err, archive.ErrNothing) {
				return lock, err
			}
		}
		if first == 0 {
			first = newest.Inclusion.Height
			if what == archive.Deposit { // it may be older than the newest epoch
				first = proofs[0].Inclusion.Height
			}
		}
	}
	if first == 0 {
		return nil, usage(errors.New("nothing says where to look for an epoch without a proof"), "give --from with a height before it began")
	}
	found, err := archive.Find(ctx, backend, epochs, what, bond, first)
	if errors.Is(err, archive.ErrNothing) {
		return nil, hinted(err, "if it was before block %d, give --from; if a new epoch began, get its files", first)
	}
	if err != nil {
		return nil, err
	}
	if what == archive.Deposit {
		return found[len(found)-1], nil // a later one may be that of an application under way
	}
	return found[0], nil
}

// exitRate is the rate asked for, or the node's estimate. On regtest no node has one, and
// the least will do.
func exitRate(ctx context.Context, backend chain.Backend, network bitcoin.Network, perVByte float64) (bitcoin.SatPerKWU, error) {
	if perVByte > 0 {
		if perVByte > 1e6 {
			return 0, usage(fmt.Errorf("a fee rate of %g sat/vB", perVByte), "give sat/vB")
		}
		return bitcoin.SatPerKWU(perVByte * 250), nil
	}
	rate, err := backend.FeeRate(ctx, exitFeeTarget)
	if none := errors.Is(err, chain.ErrUnsupported) || errors.Is(err, chain.ErrNotFound); none && network == bitcoin.Regtest {
		return bitcoin.MinFeeRate, nil
	} else if none {
		return 0, usage(errors.New("the Bitcoin node does not estimate fees"), "give --fee-rate in sat/vB")
	}
	return max(rate, bitcoin.LowestFeeRate), err
}

func printExit(w io.Writer, r *exitResult) {
	state := fmt.Sprintf("from block %d on; the chain is at block %d", r.ExitFrom, r.TipHeight)
	if r.Open {
		state = "now"
	}
	fields(w, [][2]string{
		{r.What, fmt.Sprintf("%s, of epoch %d", amount(r.Sat), r.Epoch)}, {"coin", r.OutPoint},
		{"locked", fmt.Sprintf("in block %d", r.Height)}, {"exit", state}, {"descriptor", r.Descriptor},
		{"to", r.To}, {"fee", amount(r.FeeSat)}, {"txid", r.TxID}, {"transaction", r.Tx}, {"psbt", r.PSBT},
	})
	switch {
	case r.Sent:
		fmt.Fprintln(w, "\nsent")
	case r.PSBT != "":
		fmt.Fprintln(w, "\nnext: sign the PSBT with the bond key, then give it with --signed")
	case r.Open:
		fmt.Fprintln(w, "\nnext: the same with --send")
	}
}
