package main

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/policy"
)

// signer speaks the protocol by which Bitcoin Core asks hardware wallets, that of its
// doc/external-signer.md and of HWI.
type signer struct {
	*app
	key, fingerprint, chain string
	stdin                   bool
	timeout                 time.Duration
}

func (a *app) signerCmd() *cobra.Command {
	s := &signer{app: a}
	var account int
	var descriptor string
	command := func(use, short string, work func(ctx context.Context, args []string) (any, error)) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Hidden: true, RunE: func(cmd *cobra.Command, args []string) error {
			return s.answer(work(cmd.Context(), args))
		}}
	}
	get := command("getdescriptors", "Print the descriptors that the wallet imports", func(ctx context.Context, _ []string) (any, error) {
		return s.descriptors(ctx, account)
	})
	get.Flags().IntVar(&account, "account", 0, "account of the wallet; there is only 0")
	display := command("displayaddress --desc DESCRIPTOR", "Confirm that the members look for coins at an address of the wallet", func(ctx context.Context, _ []string) (any, error) {
		return s.address(ctx, descriptor)
	})
	display.Flags().StringVar(&descriptor, "desc", "", "descriptor of the address, as the wallet writes it")
	c := group("signer", "Let a Bitcoin Core wallet pay through the federation",
		command("enumerate", "Print the key that the wallet is for", func(ctx context.Context, _ []string) (any, error) { return s.enumerate(ctx) }),
		get, display,
		command("signtx PSBT", "Have the members sign a transaction, and print it signed", func(ctx context.Context, args []string) (any, error) {
			return s.sign(ctx, args[0])
		}))
	c.Long = `Let a Bitcoin Core wallet pay through the federation. bitcoind runs this command as its
external signer, as it runs HWI for a hardware wallet:

  bitcoind -signer="/usr/local/bin/frostfed --dir /var/lib/frostfed signer --key pool"
  bitcoin-cli -named createwallet wallet_name=pool disable_private_keys=true external_signer=true

See "With a Bitcoin Core wallet" in docs/run/integrating.md. Each transaction of the wallet is proposed to
the members, and each decides by its own policy, as after 'frostfed sign'. The members also
send what they signed. If too few consent within --timeout, the proposal is withdrawn, and the
wallet shows why. After an error the payment may still be made: look at 'frostfed requests'
before you pay again.

The commands enumerate, getdescriptors, displayaddress and signtx are those of HWI.

JSON: what HWI prints, or an object with the field error.`
	missing := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if !s.stdin {
			return missing(cmd, args)
		}
		return s.answer(s.fromStdin(cmd.Context()))
	}
	f := c.PersistentFlags()
	f.StringVar(&s.key, "key", "", "label or ID of the key of the wallet (default the only one)")
	f.StringVar(&s.fingerprint, "fingerprint", "", "fingerprint of the key; Bitcoin Core adds it")
	f.StringVar(&s.chain, "chain", "", "chain of the wallet; Bitcoin Core adds it")
	f.DurationVar(&s.timeout, "timeout", time.Minute, "how long to wait for the members, at most 1h")
	c.Flags().BoolVar(&s.stdin, "stdin", false, "read the command signtx and its PSBT from standard input")
	return c
}

// answer prints the result as JSON. Of a signer that fails Bitcoin Core shows the first line of
// standard error only, and of one that succeeds no error of a transaction. So the exit code says
// that there is one, and the hint is part of its text.
func (s *signer) answer(result any, err error) error {
	if err != nil {
		code, text, next := s.explain(err)
		if next != "" {
			text += "; " + next
		}
		err = &failure{code, errors.New(text), ""}
		result = map[string]string{"error": text}
	}
	s.json = true
	return errors.Join(s.show(result, nil), err)
}

// walletKey is a key of the federation as wallets know it.
type walletKey struct {
	*v1.Key
	root bitcoin.Key
}

func (k *walletKey) fingerprint() string {
	f := k.root.Fingerprint()
	return hex.EncodeToString(f[:])
}

// find returns the key that the flags name.
func (s *signer) find(ctx context.Context) (*walletKey, error) {
	status, err := call(ctx, s.app, client.GetStatus, &v1.GetStatusRequest{})
	if err != nil {
		return nil, err
	}
	network, err := bitcoin.ParseNetwork(status.Network)
	if err != nil {
		return nil, err
	}
	if own := strings.TrimSuffix(status.Network, "net"); s.chain != "" && s.chain != status.Network && s.chain != own { // Core says main
		return nil, hinted(fmt.Errorf("the wallet is for the chain %s, and the federation for %s", s.chain, status.Network), "use a Bitcoin node of %s", status.Network)
	}
	list, err := call(ctx, s.app, client.ListKeys, &v1.ListKeysRequest{})
	if err != nil {
		return nil, err
	}
	var found []*walletKey
	for _, k := range list.Keys {
		if !k.Active || k.Xpub == "" || s.key != "" && k.Label != s.key && !strings.HasPrefix(k.Id, s.key) {
			continue
		}
		root, err := rootOf(network, k.Xpub)
		if err != nil {
			return nil, err
		}
		if w := (&walletKey{k, root}); s.fingerprint == "" || s.fingerprint == w.fingerprint() {
			found = append(found, w)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, hinted(errors.New("this member has several keys"), "add --key with one that 'frostfed key list' shows to the signer's command")
	case s.fingerprint != "":
		return nil, hinted(fmt.Errorf("no active key has the fingerprint %s", s.fingerprint), "the wallet was made for another key: make a new wallet")
	}
	return nil, notReady(errors.New("no such key is active"), "'frostfed key list' shows the keys")
}

func rootOf(network bitcoin.Network, xpub string) (bitcoin.Key, error) {
	x, err := hdkeychain.NewKeyFromString(xpub)
	if err != nil {
		return bitcoin.Key{}, fmt.Errorf("extended key: %w", err)
	}
	pub, err := x.ECPubKey()
	if err != nil {
		return bitcoin.Key{}, fmt.Errorf("extended key: %w", err)
	}
	return bitcoin.NewKey(network, [33]byte(pub.SerializeCompressed()), [32]byte(x.ChainCode()))
}

func (s *signer) enumerate(ctx context.Context) (any, error) {
	k, err := s.find(ctx)
	if err != nil {
		return nil, err
	}
	return []map[string]string{{"type": "frostfed", "model": "frostfed " + k.Label, "fingerprint": k.fingerprint()}}, nil
}

func (s *signer) descriptors(ctx context.Context, account int) (any, error) {
	if account != 0 {
		return nil, usage(fmt.Errorf("there is no account %d", account), "use account 0: a key has one")
	}
	k, err := s.find(ctx)
	if err != nil {
		return nil, err
	}
	return map[string][]string{"receive": {k.root.BranchDescriptor(bitcoin.Receive)}, "internal": {k.root.BranchDescriptor(bitcoin.Change)}}, nil
}

// derived is the descriptor of one address, tr([fingerprint/branch/index]key)#checksum.
var derived = regexp.MustCompile(`^tr\(\[[0-9a-f]{8}/([0-9]+)/([0-9]+)\]([0-9a-f]{64})\)`)

// watchedAhead is how many addresses the members watch beyond those that they handed out.
const watchedAhead = 20

// address returns the address of a descriptor, if it is one of the key and the members look for
// coins there. It does not make them do so: they would read old blocks, and sign nothing meanwhile.
func (s *signer) address(ctx context.Context, descriptor string) (any, error) {
	k, err := s.find(ctx)
	if err != nil {
		return nil, err
	}
	foreign := hinted(fmt.Errorf("%q is not the descriptor of an address of this key", descriptor), "choose an address of the wallet that was made for it")
	m := derived.FindStringSubmatch(descriptor)
	if m == nil {
		return nil, foreign
	}
	branch, err1 := strconv.ParseUint(m[1], 10, 32)
	index, err2 := strconv.ParseUint(m[2], 10, 32)
	d, err3 := k.root.Derive(bitcoin.Path{Branch: bitcoin.Branch(branch), Index: uint32(index)})
	if errors.Join(err1, err2, err3) != nil || hex.EncodeToString(d.InternalKey[:]) != m[3] {
		return nil, foreign
	}
	if first := d.Path.Index + 1; d.Path.Branch == bitcoin.Receive && first > k.Range+watchedAhead {
		return nil, hinted(fmt.Errorf("the members do not look for coins at %s yet", d.Address), "run 'frostfed address watch %s --first %d' first", k.Label, first)
	}
	return map[string]string{"address": d.Address}, nil
}

// fromStdin does what standard input says: Bitcoin Core writes PSBTs there, as arguments are short.
func (s *signer) fromStdin(ctx context.Context) (any, error) {
	text, err := s.readFile("-", maxPSBTFile)
	if err != nil {
		return nil, err
	}
	words := strings.Fields(string(text))
	if len(words) != 2 || words[0] != "signtx" {
		return nil, usage(errors.New("standard input is not signtx and a PSBT"), "give other commands as arguments")
	}
	return s.sign(ctx, strings.Trim(words[1], `"`)) // older versions quote it
}

func (s *signer) sign(ctx context.Context, psbt string) (any, error) {
	if err := checkTimeout(s.timeout); err != nil {
		return nil, err
	}
	p, err := bitcoin.DecodePSBT([]byte(psbt))
	if err != nil {
		return nil, err
	}
	if _, err := p.Extract(); err == nil { // Core asks once for each descriptor, unless it may finalize
		return map[string]string{"psbt": psbt}, nil
	}
	k, err := s.find(ctx)
	if err != nil {
		return nil, err
	}
	proposed, err := call(ctx, s.app, client.SignTransaction, &v1.SignTransactionRequest{Key: k.Id, Psbt: []byte(psbt)})
	if err != nil {
		return nil, err
	}
	signatures, err := s.await(ctx, proposed, int(k.N-k.T))
	if err != nil {
		return nil, err
	}
	signed, err := bitcoin.SignPSBT([]byte(psbt), signatures)
	if err != nil {
		return nil, err
	}
	return map[string]string{"psbt": base64.StdEncoding.EncodeToString(signed)}, nil
}

// await returns the signatures of a transaction. If more members than spare refuse it, or the time
// is over, it withdraws the proposal: the wallet takes it for unpaid, and may pay again.
func (s *signer) await(ctx context.Context, proposed *v1.SignTransactionResponse, spare int) ([][64]byte, error) {
	id, end := proposed.RequestId, time.Now().Add(s.timeout)
	until := v1.RequestState_REQUEST_STATE_SIGNED
	for {
		res, err := call(ctx, s.app, client.WaitRequest, &v1.WaitRequestRequest{Id: id, Until: until, TimeoutSeconds: 1})
		if err != nil {
			return nil, err
		}
		if r := res.Request; len(r.Signatures) > 0 && r.Txid == proposed.Txid {
			return signatures(r)
		}
		if res.Reached { // it is a transaction with a lower fee that is signed, or the signatures are on their way
			until = v1.RequestState_REQUEST_STATE_CONFIRMED
		}
		if state := res.Request.State; state == v1.RequestState_REQUEST_STATE_WITHDRAWN || state == v1.RequestState_REQUEST_STATE_EXPIRED {
			return nil, hinted(fmt.Errorf("request %s is %s", short(id), requestState(state)), "pay again")
		}
		final, refusals := refusals(res.Request)
		if final <= spare && time.Now().Before(end) {
			continue
		}
		_, err = call(ctx, s.app, client.WithdrawRequest, &v1.WithdrawRequestRequest{Id: id})
		if connect.CodeOf(err) == connect.CodeFailedPrecondition && time.Now().Before(end.Add(s.timeout)) {
			continue // it was signed at this moment
		}
		if err != nil {
			return nil, err
		}
		next := fmt.Sprintf("it was withdrawn; 'frostfed request %s' shows more", short(id))
		if len(refusals) > 0 {
			return nil, &failure{code: api.ExitRefused, err: fmt.Errorf("the members do not sign this: %s", strings.Join(refusals, "; ")), hint: next}
		}
		return nil, notReady(fmt.Errorf("the members did not sign within %v", s.timeout), "%s", next)
	}
}

// refusals says who refuses a request and why, and how many will not change their mind. A member
// that still consents to the transaction with a lower fee does not refuse the next one.
func refusals(r *v1.Request) (final int, text []string) {
	for _, v := range r.Verdicts {
		if verdict := (policy.Verdict{Allow: v.Verdict.GetAllow(), Rule: policy.Rule(v.Verdict.GetRule()), Reason: v.Verdict.GetReason()}); !verdict.Allow && verdict.Rule != policy.ListDiffers {
			text = append(text, fmt.Sprintf("%s: %v", memberName(v.Member), verdict))
			if !verdict.Transient() {
				final++
			}
		}
	}
	return final, text
}

func signatures(r *v1.Request) ([][64]byte, error) {
	var out [][64]byte
	for _, text := range r.Signatures {
		raw, err := hex.DecodeString(text)
		if err != nil || len(raw) != 64 {
			return nil, fmt.Errorf("the daemon answered %q for a signature", text)
		}
		out = append(out, [64]byte(raw))
	}
	return out, nil
}
