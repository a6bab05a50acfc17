package main

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

func (a *app) keyCmd() *cobra.Command {
	return group("key", "Generate and list keys", a.keyNewCmd(), a.keyListCmd(), a.keyShowCmd())
}

func (a *app) keyNewCmd() *cobra.Command {
	var wait bool
	var timeout time.Duration
	var label, suite string
	cmd := &cobra.Command{
		Use:   "new [LABEL]",
		Short: "Generate a key together with the other members",
		Long: `Propose to generate a key with the threshold of the charter. All members take part
and must be online until it is active; a member that restarts goes on where it was.

A key is for Bitcoin, unless --suite names a ciphersuite of RFC 9591: ed25519,
ristretto255, p256 or secp256k1. Such a key signs messages ('frostfed sign
--message-file') and has neither addresses nor coins.

JSON: NewKeyResponse of the API; with --wait Key.`,
		Example: "  frostfed key new pool --wait\n  frostfed key new --suite ed25519 --label releases --wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			if (label == "") == (len(args) == 0) {
				return usage(errors.New("name the key once, by LABEL or --label LABEL"), "")
			}
			req := &v1.NewKeyRequest{Label: strings.Join(append(args, label), ""), Suite: suite}
			if wait {
				if err := checkTimeout(timeout); err != nil {
					return err
				}
				return a.generate(cmd.Context(), req, timeout)
			}
			return ask(cmd, a, client.NewKey, req, func(w io.Writer, res *v1.NewKeyResponse) {
				fields(w, [][2]string{{"ceremony", res.Ceremony}})
				fmt.Fprintln(w, "next: 'frostfed key list' shows how far it is")
			})
		},
	}
	cmd.Flags().StringVar(&label, "label", "", "label of the key, in the place of the argument")
	cmd.Flags().StringVar(&suite, "suite", "bitcoin", "bitcoin, ed25519, ristretto255, p256 or secp256k1")
	// The flag exists and has no completion yet, so this cannot fail.
	_ = cmd.RegisterFlagCompletionFunc("suite", cobra.FixedCompletions(suiteNames(), cobra.ShellCompDirectiveNoFileComp))
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the key is active")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "how long to wait, at most 1h")
	return cmd
}

// generate proposes a key and follows the events until it is active.
func (a *app) generate(ctx context.Context, req *v1.NewKeyRequest, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := a.client()
	if err != nil {
		return err
	}
	events, err := c.StreamEvents(ctx, connect.NewRequest(&v1.StreamEventsRequest{}))
	if err != nil {
		return err
	}
	defer events.Close()
	if !events.Receive() { // from the first event on nothing is missed
		return events.Err()
	}
	res, err := call(ctx, a, client.NewKey, req)
	if err != nil {
		return err
	}
	err = a.awaitKey(events, res.Ceremony, req.Label)
	const goesOn = "generation goes on; 'frostfed key list' shows for whom it waits"
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return notReady(fmt.Errorf("the key is not active after %v", timeout), goesOn)
	case ctx.Err() != nil:
		return hinted(errors.New("interrupted"), goesOn)
	}
	if err != nil {
		return err
	}
	return a.showKey(ctx, req.Label, func(k *v1.Key) bool { return k.Ceremony == res.Ceremony })
}

// showKey shows the first key that matches, which the user calls name; of two attempts
// at one key the active one.
func (a *app) showKey(ctx context.Context, name string, match func(*v1.Key) bool) error {
	list, err := call(ctx, a, client.ListKeys, &v1.ListKeysRequest{})
	if err != nil {
		return err
	}
	var found *v1.Key
	for _, k := range list.Keys {
		if match(k) && (found == nil || k.Active && !found.Active) {
			found = k
		}
	}
	if found == nil {
		return hinted(fmt.Errorf("no key %q", name), "'frostfed key list' shows the keys")
	}
	return a.show(found, func(w io.Writer) { printKey(w, found) })
}

func (a *app) awaitKey(events *connect.ServerStreamForClient[v1.StreamEventsResponse], ceremony, label string) error {
	for last := ""; events.Receive(); {
		switch e := events.Msg().Event.(type) {
		case *v1.StreamEventsResponse_KeyProgress:
			if p := e.KeyProgress; p.Ceremony == ceremony && !a.json {
				line := p.Phase
				if p.Need > 0 {
					line += fmt.Sprintf(" %d of %d", p.Have, p.Need)
				}
				if len(p.Waiting) > 0 {
					line += ", waiting for " + memberNames(p.Waiting)
				}
				if line != last {
					fmt.Fprintln(a.err, clean(line))
					last = line
				}
			}
		case *v1.StreamEventsResponse_KeyFailed:
			if f := e.KeyFailed; f.Ceremony == ceremony {
				err := fmt.Errorf("key generation failed: %s", f.Reason)
				if len(f.Culprits) > 0 {
					return hinted(err, "talk to %s, then run 'frostfed key new' again", memberNames(f.Culprits))
				}
				return hinted(err, "'frostfed peers' shows whether all members are there; run 'frostfed key new' again")
			}
		case *v1.StreamEventsResponse_KeyReady:
			if e.KeyReady.Label == label {
				return nil
			}
		}
	}
	if err := events.Err(); err != nil {
		return err
	}
	return notReady(errors.New("the daemon stopped"), "frostfed run")
}

func (a *app) keyListCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List keys, and keys that are being generated",
		Long: `List keys, and keys that are being generated with the members they wait for. SPENDING is
what the coins are worth that payments on their way spend; their change comes back.
OWN-ADDRESSES counts the addresses that this member handed out, and not those of others.

JSON: ListKeysResponse of the API.`,
		Example: "  frostfed key list\n  frostfed key list --json | jq -r '.keys[].descriptor'",
		RunE: asking(a, client.ListKeys, &v1.ListKeysRequest{}, func(w io.Writer, res *v1.ListKeysResponse) {
			table(w, "LABEL ID SIGN STATE BALANCE SPENDING OWN-ADDRESSES SUITE PUBLIC-KEY WAITING", protocols.Map(res.Keys, func(k *v1.Key) []string {
				return []string{k.Label, short(k.Id), fmt.Sprintf("%d/%d", k.T, k.N), keyState(k),
					coins(k, amount(k.Balance)), coins(k, amount(k.Pending)), coins(k, count(k.Issued)), k.Suite, k.PublicKey, memberNames(k.Waiting)}
			}))
		}),
	}
}

// coins is for what only Bitcoin keys have.
func coins(k *v1.Key, value string) string {
	if k.Suite != federation.SuiteName(dkg.Bitcoin) {
		return "-"
	}
	return value
}

func suiteNames() []string {
	return append([]string{federation.SuiteName(dkg.Bitcoin)}, protocols.Map(rfc9591.Suites(), rfc9591.Suite.String)...)
}

func (a *app) keyShowCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "show KEY",
		Short: "Show one key",
		Long: `Show one key, named by its label or the first digits of its ID. For a Bitcoin key
this includes the descriptor and the range of addresses, for other wallets. An
ed25519 key is also shown as PEM (SubjectPublicKeyInfo), which openssl and others
read.

JSON: Key of the API.`,
		Example: "  frostfed key show releases",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.showKey(cmd.Context(), args[0], func(k *v1.Key) bool {
				return k.Label == args[0] || len(args[0]) >= 4 && strings.HasPrefix(k.Id, strings.ToLower(args[0]))
			})
		},
	}
}

func keyState(k *v1.Key) string {
	if k.Active {
		return "active"
	}
	return k.Phase
}

func printKey(w io.Writer, k *v1.Key) {
	fields(w, [][2]string{
		{"label", k.Label}, {"suite", k.Suite}, {"id", k.Id}, {"sign", fmt.Sprintf("%d of %d", k.T, k.N)}, {"state", keyState(k)},
		{"public key", k.PublicKey}, {"descriptor", k.Descriptor_}, {"range", addressRange(k)}, {"verification", k.Verification},
		{"members that hold their share", count(k.Acks)},
	})
	if k.Suite == rfc9591.Ed25519.String() {
		fmt.Fprint(w, ed25519PEM(k.PublicKey))
	}
}

// addressRange is what a wallet needs with the descriptor to find all addresses that were handed out.
func addressRange(k *v1.Key) string {
	if k.Range == 0 {
		return ""
	}
	return fmt.Sprintf("0 to %d", k.Range-1)
}

// ed25519PEM is a public key in hex as PEM, "" if there is none yet.
func ed25519PEM(public string) string {
	raw, err := hex.DecodeString(public)
	if err != nil || len(raw) != ed25519.PublicKeySize {
		return ""
	}
	der, err := x509.MarshalPKIXPublicKey(ed25519.PublicKey(raw))
	if err != nil {
		return ""
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

func (a *app) addressCmd() *cobra.Command {
	return group("address", "Hand out, list and watch addresses", a.addressNewCmd(), a.addressListCmd(), a.addressWatchCmd())
}

// keyHelp explains the argument of the commands about addresses.
const keyHelp = `A key is named by its label or the first digits of its ID. Without one the only key is used,
or that of the current epoch.`

func (a *app) addressNewCmd() *cobra.Command {
	var label string
	cmd := &cobra.Command{
		Use:   "new [KEY]",
		Short: "Hand out the next address of a key",
		Long: `Hand out the next address of a key. No member hands out an address twice, and all of them
watch it. Their addresses follow each other, so a wallet that imports the descriptor with
the range that 'frostfed key show' prints finds all of them.

In a federation with bonds an address belongs to an epoch. The command says up to which block
it may be paid. The members move late coins to the next epoch's key, but only for a limited time
and only if enough members of the old epoch are there. Otherwise the coins are lost.

` + keyHelp + `

JSON: NewAddressResponse of the API.`,
		Example: "  frostfed address new pool --label 'invoice 1042'",
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := call(cmd.Context(), a, client.NewAddress, &v1.NewAddressRequest{Key: strings.Join(args, ""), Label: label})
			if err != nil {
				return err
			}
			if err := a.show(res, func(w io.Writer) { fmt.Fprintln(w, clean(res.Address)) }); err != nil || a.json {
				return err
			}
			a.noteGood(res.GoodUntil)
			return nil
		},
	}
	cmd.Flags().StringVar(&label, "label", "", "what the address is for, at most 64 characters; only this member sees it")
	return cmd
}

// noteGood says until when addresses can be used. It is no part of the result, which scripts read.
func (a *app) noteGood(height uint32) {
	if height != 0 {
		fmt.Fprintf(a.err, "frostfed: note: good for payments up to block %d; later ones may be lost\n", height)
	}
}

func (a *app) addressListCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "list [KEY]",
		Short: "List the addresses that this member handed out",
		Long: `List the addresses of a key that this member handed out, with their labels.

` + keyHelp + `

JSON: ListAddressesResponse of the API.`,
		Example: "  frostfed address list pool",
		RunE: func(cmd *cobra.Command, args []string) error {
			return ask(cmd, a, client.ListAddresses, &v1.ListAddressesRequest{Key: strings.Join(args, "")}, func(w io.Writer, res *v1.ListAddressesResponse) {
				table(w, "PATH ADDRESS LABEL", protocols.Map(res.Addresses, func(o *v1.Address) []string { return []string{o.Path, o.Address, o.Label} }))
				a.noteGood(res.GoodUntil)
			})
		},
	}
}

func (a *app) addressWatchCmd() *cobra.Command {
	var first uint32
	cmd := &cobra.Command{
		Use:   "watch [KEY] --first COUNT",
		Short: "Look for coins at addresses that a wallet derived itself",
		Long: `Make all members look for coins at the first COUNT addresses of a key, also in past blocks:
a wallet with the descriptor may have derived addresses that no member handed out. Members
always watch those that they handed out, and 20 more. COUNT may exceed the number of
addresses handed out by 10,000 at most.

` + keyHelp + `

JSON: an empty object.`,
		Example: "  frostfed address watch pool --first 2000",
		RunE: func(cmd *cobra.Command, args []string) error {
			if first == 0 {
				return usage(errors.New("--first is needed"), "")
			}
			return do(cmd, a, client.WatchAddresses, &v1.WatchAddressesRequest{Key: strings.Join(args, ""), Below: first}, "all members look for coins there; 'frostfed coins' shows them")
		},
	}
	cmd.Flags().Uint32Var(&first, "first", 0, "how many addresses, from the first one on")
	return cmd
}

func (a *app) coinsCmd() *cobra.Command {
	req := new(v1.ListCoinsRequest)
	cmd := &cobra.Command{
		Use:     "coins",
		Short:   "List unspent coins, the oldest first",
		Long:    "List unspent coins in this member's view of the chain. A coinbase can be spent after\n100 confirmations.\n\nJSON: ListCoinsResponse of the API.",
		Example: "  frostfed coins --key pool",
		RunE: asking(a, client.ListCoins, req, func(w io.Writer, res *v1.ListCoinsResponse) {
			table(w, "COIN AMOUNT CONFIRMATIONS KIND KEY ADDRESS", protocols.Map(res.Coins, func(c *v1.Coin) []string {
				kind := "payment"
				if c.Coinbase {
					kind = "coinbase"
				}
				return []string{fmt.Sprintf("%s:%d", c.Txid, c.Output), amount(c.Amount), count(c.Confirmations), kind, c.KeyLabel, c.Address}
			}))
		}),
	}
	cmd.Flags().StringVar(&req.Key, "key", "", "label or ID of a key (default all)")
	return cmd
}
