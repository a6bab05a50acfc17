package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

func (a *app) poolCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pool",
		Short: "Pay the miners of a mining pool: balances, rewards, last wills",
		Long: `Show what the federation holds for the miners of a pool. The pool's coinbase pays its largest
miners itself, and the others in one output to the address shown here. Members agree on who
owns it, and pay everybody once a day whose part is worth the fee.

The table has the coins that miners own, and the rewards that were paid in the last 100 blocks;
'frostfed pool paydays' lists older payments. A reward is orphaned if its block left the chain: it
is owed to nobody, unless the block comes back. Below it are rewards on whose owners members do not
agree yet. The line about the next payday is an estimate, at the fee rate of now.

JSON: GetPoolResponse of the API.`,
		Example: "  frostfed pool\n  frostfed pool miner bcrt1q...",
		RunE:    asking(a, client.GetPool, &v1.GetPoolRequest{}, printPool),
	}
	cmd.AddCommand(a.poolAddressCmd(), a.poolMinerCmd(), a.poolPaydaysCmd(), a.poolDiffCmd(), a.poolAcceptCmd(), a.poolWillsCmd(), a.poolCheckCmd(), a.poolTryCmd(),
		a.poolRewardCmd(), a.poolHydrapoolCmd())
	return cmd
}

func printPool(w io.Writer, p *v1.GetPoolResponse) {
	address := p.Address
	if address == "" {
		address = "this member does not know yet what the next block pays"
	} else if p.NextAddress != "" {
		address += fmt.Sprintf(", until block %d; then %s", p.GoodUntil, p.NextAddress)
	} else if p.GoodUntil != 0 {
		address += fmt.Sprintf(", at least until block %d", p.GoodUntil)
	}
	about := [][2]string{{"address", address}, {"balances", fmt.Sprintf("%s of %d miners", amount(p.Balance), p.Accounts)}, {"last wills", willsText(p)}, {"next payday", paydayText(p)}}
	if p.Cut != 0 {
		about = append(about, [2]string{"cut", cutText(uint16(p.Cut), p.CutAddress)})
	}
	fields(w, about)
	var rows, open [][]string
	look := "" // command that shows a difference
	for _, c := range p.Coins {
		what := "reward"
		if !c.Reward {
			what = "left over"
		}
		state := c.State
		if c.State == "paying" {
			state += " in " + short(c.Payday)
		}
		rows = append(rows, []string{count(c.Height), what, amount(c.Amount), count(c.Accounts), state, count(c.Ripe), yesNo(c.Will), c.Outpoint})
		for _, t := range c.Tables {
			open = append(open, []string{count(c.Height), memberName(t.Member), short(t.Owners), amount(t.Differs)})
			if t.Differs > 0 && look == "" {
				look = fmt.Sprintf("frostfed pool diff %d %s", c.Height, memberName(t.Member))
			}
		}
	}
	for _, c := range p.Paid {
		rows = append(rows, []string{count(c.Height), "reward", amount(c.Amount), count(c.Accounts), fmt.Sprintf("paid in block %d", c.PaidAt), "", "", c.Outpoint})
	}
	for _, c := range p.Orphaned {
		rows = append(rows, []string{count(c.Height), "reward", amount(c.Amount), count(c.Accounts), "orphaned", "", "", c.Outpoint})
	}
	tableBelow(w, "BLOCK COIN AMOUNT MINERS STATE RIPE WILL OUTPOINT", rows)
	var unpayable [][]string
	for _, c := range slices.Concat(p.Coins, p.Paid) {
		if c.Unpayable > 0 {
			unpayable = append(unpayable, []string{count(c.Height), count(c.Unpayable), amount(c.UnpayablePart)})
		}
	}
	tableBelow(w, "BLOCK UNPAYABLE PART", unpayable)
	if len(unpayable) > 0 {
		fmt.Fprintln(w, "these miners gave the pool an address that nobody can pay: the others get their part. 'frostfed pool try' names them")
	}
	if i := slices.IndexFunc(p.Coins, func(c *v1.PoolCoin) bool { return c.Outdated }); i >= 0 {
		fmt.Fprintf(w, "\nblock %d paid an old address of the pool: give the new one to the pool node that has it, since later coins there will be lost\n", p.Coins[i].Height)
	}
	if i := slices.IndexFunc(p.Coins, func(c *v1.PoolCoin) bool { return c.State == "unknown" }); i >= 0 {
		fmt.Fprintf(w, "\nno block of the pool made %s: its miners stay unpaid until people say who they are, with 'frostfed pool accept --shares'\n", clean(p.Coins[i].Outpoint))
	}
	if i := slices.IndexFunc(p.Coins, func(c *v1.PoolCoin) bool { return c.State == "open" && len(c.Tables) == 0 }); i >= 0 {
		fmt.Fprintf(w, "\nno member said yet who worked for block %d: 'frostfed pool reward %d' says what to do\n", p.Coins[i].Height, p.Coins[i].Height)
	}
	tableBelow(w, "BLOCK MEMBER OWNERS ELSEWHERE", open)
	if len(open) > 0 {
		if look != "" {
			fmt.Fprintln(w, "see which miners differ:", clean(look))
		}
		fmt.Fprintln(w, "next: half a day after the block the members settle on the median, if their tables are close; else 'frostfed pool accept' decides")
	}
}

// willsText counts the coins that cover the balances, and those that pay the miners even if all members disappear.
func willsText(p *v1.GetPoolResponse) string {
	coins, wills := 0, 0
	for _, c := range p.Coins {
		if c.State == "credited" || c.State == "paying" {
			coins++
			if c.Will {
				wills++
			}
		}
	}
	if coins == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d coins", wills, coins)
}

// paydayText says when the next payday is, and what it would pay at the fee rate of now.
func paydayText(p *v1.GetPoolResponse) string {
	next := p.NextPayday
	if next == nil {
		return fmt.Sprintf("block %d, %s", p.Payday, inBlocks(int32(p.Payday)-int32(p.Height)))
	}
	text := fmt.Sprintf("block %d, %s: ", next.Height, inBlocks(int32(next.Height)-int32(p.Height)))
	rate := math.Round(10*next.FeeRate) / 10
	if next.Miners == 0 {
		return text + fmt.Sprintf("nobody's part is worth the fee at %g sat/vB", rate)
	}
	return text + fmt.Sprintf("%d miners, %g sat/vB, fees take %.2f %%", next.Miners, rate, 100*float64(next.Fee)/float64(next.Amount+next.Fee))
}

func (a *app) poolMinerCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "miner ADDRESS",
		Short: "Show what the pool owes a miner, and has paid it",
		Long: `Show what the pool owes a miner, and what it paid. The JSON holds a proof, which a miner can
check without the federation: 'frostfed pool check FILE'.

JSON: GetMinerResponse of the API.`,
		Example: "  frostfed pool miner bcrt1q...\n  frostfed pool miner bcrt1q... --json > proof.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := call(cmd.Context(), a, client.GetMiner, &v1.GetMinerRequest{Address: args[0]})
			if err != nil {
				return err
			}
			var state *v1.GetPoolResponse
			if !a.json {
				if state, err = call(cmd.Context(), a, client.GetPool, &v1.GetPoolRequest{}); err != nil {
					return err
				}
			}
			return a.show(res, func(w io.Writer) {
				rows := [][2]string{{"owed", amount(res.Owed)}, {"next payday", nextPayday(res, state)}, {"paid", fmt.Sprintf("%s in %d payments", amount(res.Paid), res.Times)}}
				if res.LastHeight != 0 {
					rows = append(rows, [2]string{"last", strings.TrimSpace(fmt.Sprintf("%s in block %d, %s %s", amount(res.LastAmount), res.LastHeight, res.LastTxid, when(res.LastTime)))})
				}
				fields(w, rows)
				printMinersWills(w, res.Coins)
			})
		},
	}
}

// printMinersWills says where a miner finds its part if all members disappear.
func printMinersWills(w io.Writer, coins []*v1.PoolCoin) {
	tableBelow(w, "COIN WILL OPENS", protocols.Map(coins, func(c *v1.PoolCoin) []string {
		will, opens := "not signed yet", ""
		if c.Will {
			will, opens = "signed", fmt.Sprintf("block %d", c.Height+uint32(pool.Ladder[0].Lock))
		}
		if c.WillOutputs > 0 {
			will = fmt.Sprintf("output %d of %d", c.WillOutput, c.WillOutputs)
		}
		return []string{c.Outpoint, will, opens}
	}))
}

// nextPayday says when a miner gets what it is owed; "" if that is nothing.
func nextPayday(m *v1.GetMinerResponse, p *v1.GetPoolResponse) string {
	network, err := bitcoin.ParseNetwork(p.Network)
	if err != nil || m.Owed == 0 || len(m.Coins) == 0 {
		return ""
	}
	script, err := bitcoin.ParseAddress(network, m.Address)
	if err != nil {
		return ""
	}
	first := uint32(0)
	for _, c := range m.Coins {
		if c.State == "paying" {
			return fmt.Sprintf("transaction %s waits for a block", c.Payday)
		}
		if due := max(c.Ripe, p.Payday, p.Height); first == 0 || due < first {
			first = due
		}
	}
	rate := pool.Account{Script: string(script), Amount: bitcoin.Sat(m.Owed)}.Affords(int(p.Accounts), len(m.Coins))
	if rate == 0 {
		return "when more is owed: now a payment would cost more than 1 % of it"
	}
	return fmt.Sprintf("from block %d on, if fees are at most %d sat/vB", first, rate)
}

func (a *app) poolAcceptCmd() *cobra.Command {
	var shares string
	cmd := &cobra.Command{
		Use:   "accept REWARD [OWNERS]",
		Short: "Say who owns a reward on which members do not agree",
		Long: `Agree to a table of owners that another member computed for a reward, when members do not
agree by themselves. 'frostfed pool' shows the tables, 'frostfed pool diff' what is different
in them. It counts when as many members as it takes to sign say the same.

REWARD is TXID:INDEX, or the height of the block. OWNERS are the first digits of the table.

If no pool node can tell who worked for a coin, --shares gives a file that does, as pool
software writes it ([pool] source = "file"). One member may do that, and the others accept.

JSON: an empty object.`,
		Example: "  frostfed pool accept 930966 5f02c81a33e0\n  frostfed pool accept 930966 --shares shares.csv",
		RunE: func(cmd *cobra.Command, args []string) error {
			if (shares == "") == (len(args) == 1) {
				return usage(errors.New("OWNERS or --shares is needed, and not both"), "'frostfed pool reward %s' shows the tables of owners", args[0])
			}
			req := &v1.AcceptRewardRequest{Outpoint: args[0]}
			if shares == "" {
				req.Owners = args[1]
			} else {
				text, err := a.readText(shares, maxShares)
				if err != nil {
					return err
				}
				req.Shares = &v1.PayoutFile{Name: shares, Content: text}
			}
			return do(cmd, a, client.AcceptReward, req, "accepted; 'frostfed pool' shows whether enough members do")
		},
	}
	cmd.Flags().StringVar(&shares, "shares", "", "file that says who worked for the coin")
	return cmd
}

// maxShares bounds the file of pool accept, which has to fit into one request. A row has 45 to 70 bytes.
const maxShares = 5 << 20

// maxProof bounds what pool check reads: a proof has 40 steps at most.
const maxProof = 1 << 20

func (a *app) poolCheckCmd() *cobra.Command {
	var from, root, folder string
	cmd := &cobra.Command{
		Use:   "check FILE",
		Short: "Check as a miner what the pool owes, without a daemon",
		Long: `Check what 'frostfed pool miner ADDRESS --json' printed, or the file that the page for miners saves:
the balance of the address is part of a sum, and the members signed that sum together.

They sign with the key of the pool's address, which the pool's blocks pay. Give an address that you
know from there with --from: the command then checks that this pool signed, also if its members and
its address changed since. Without a signature, compare the root with that of another member: --root.

--wills names a folder with the last wills of the pool's coins, as 'frostfed pool wills --save' or
/pool/wills/TXID:INDEX gives them. Then the command also shows what they would pay to the address.
It checks neither that their coins exist nor that it was the pool's key which signed them.

JSON: address, owed, sum, root, signedBy (address of the pool; empty: not signed yet); with --wills:
willCoins, willSat.`,
		Example: "  frostfed pool check what-i-am-owed.json --from bc1p...\n  frostfed pool check proof.json --wills wills",
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := a.readText(args[0], maxProof)
			if err != nil {
				return err
			}
			m := new(v1.GetMinerResponse)
			if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text, m); err != nil {
				return usage(fmt.Errorf("%s is not an answer about a miner: %w", args[0], err), "'frostfed pool miner ADDRESS --json' prints one")
			}
			if m.Address == "" {
				return usage(fmt.Errorf("%s names no miner", args[0]), "save what 'frostfed pool miner ADDRESS --json' prints, or a member's /pool/miners/ADDRESS")
			}
			var trusted [32]byte
			if from != "" {
				if _, trusted, err = taprootKey(from); err != nil {
					return err
				}
			}
			signer, err := checkMiner(m, trusted)
			if err != nil {
				return err
			}
			if root != "" && !strings.EqualFold(root, m.Root) {
				return hinted(fmt.Errorf("the proof leads to root %s", m.Root), "members count different balances: a block may have come in between, so take both again")
			}
			result := map[string]any{"address": m.Address, "owed": m.Owed, "sum": m.Sum, "root": m.Root, "signedBy": signer}
			var willed bitcoin.Sat
			if folder != "" {
				files, _, err := a.readWills(folder)
				if err != nil {
					return err
				}
				if willed, err = checkWills(m, files); err != nil {
					return err
				}
				result["willCoins"], result["willSat"] = len(m.Coins), int64(willed)
			}
			return a.show(result, func(w io.Writer) {
				fmt.Fprintf(w, "%s is owed %s, which is part of %s for all miners\nroot %s\n", m.Address, amount(m.Owed), amount(m.Sum), m.Root)
				if signer != "" {
					fmt.Fprintf(w, "the members signed that, with the key of the pool's address %s\n", signer)
				}
				if folder != "" {
					fmt.Fprintf(w, "the last wills of %d coins would pay it %s\n", len(m.Coins), amount(int64(willed)))
					fmt.Fprintln(w, "not checked: that these coins exist, and that they are the pool's")
				}
				switch {
				case signer != "" && from == "":
					fmt.Fprintln(w, "next: see that blocks of the pool pay this address, or give one that you trust with --from")
				case signer == "" && root == "":
					fmt.Fprintln(w, "next: the members have not signed it yet, so only one member vouches for it: ask again in a minute, or compare the root of another member with --root")
				}
			})
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "an address that the pool had, which you trust")
	cmd.Flags().StringVar(&root, "root", "", "root that another member gave")
	cmd.Flags().StringVar(&folder, "wills", "", "folder with last wills, to check them too")
	return cmd
}

var (
	errProof    = errors.New("the proof does not hold: this balance is not part of what the members hold")
	errUnsigned = hint.New("the members have not signed these balances yet", "take them again in a minute")
)

// checkMiner checks proof and signature. It returns the pool's address that signed, or "" if the members have not signed
// yet. If trusted is not zero, it must be the key of this pool.
func checkMiner(m *v1.GetMinerResponse, trusted [32]byte) (signedBy string, _ error) {
	network, script, err := anyAddress(m.Address)
	if err != nil {
		return "", err
	}
	root := pool.Node{Sum: bitcoin.Sat(m.Sum)}
	if !api.ReadHex(root.Hash[:], m.Root) {
		return "", errProof
	}
	var path []pool.Step
	for _, s := range m.Proof {
		step := pool.Step{Right: s.Right, Node: pool.Node{Sum: bitcoin.Sat(s.Sum)}}
		if !api.ReadHex(step.Hash[:], s.Hash) {
			return "", errProof
		}
		path = append(path, step)
	}
	if !(pool.Account{Script: string(script), Amount: bitcoin.Sat(m.Owed)}).Proves(path, root) {
		return "", errProof
	}
	if m.Signed == nil {
		if trusted != ([32]byte{}) {
			return "", errUnsigned
		}
		return "", nil
	}
	signer, err := api.CheckSigned(m, root, trusted)
	if err != nil {
		return "", err
	}
	return bitcoin.EncodeAddress(network, append([]byte{0x51, 0x20}, signer[:]...))
}

// anyAddress reads an address of whatever network.
func anyAddress(address string) (network bitcoin.Network, script []byte, err error) {
	for _, network = range []bitcoin.Network{bitcoin.Mainnet, bitcoin.Testnet, bitcoin.Regtest} {
		if script, err = bitcoin.ParseAddress(network, address); err == nil {
			return network, script, nil
		}
	}
	return network, nil, err
}

// tryPeriod is how long pool try waits before it asks again.
const tryPeriod = 2 * time.Second

func (a *app) poolTryCmd() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "try BLOCK",
		Short: "Ask this member's pool node who worked for a block, for setting up",
		Long: `Ask the source that [pool] in config.toml names who worked for a block, and print the largest
parts. Nothing is credited, and no daemon is needed.

JSON: miners, a list weights of address and weight, and unpayable, the addresses that are left out.`,
		Example: "  frostfed pool try 00000000000000000001a3f0...",
		RunE: func(cmd *cobra.Command, args []string) error {
			block, err := chainhash.NewHashFromStr(args[0])
			if err != nil || len(args[0]) != 2*chainhash.HashSize {
				return usage(fmt.Errorf("%q is not a block hash", args[0]), "give all 64 digits, as explorers show them")
			}
			_, cfg, err := a.loadConfig()
			if err != nil {
				return err
			}
			weights, unpayable, err := node.TryPool(cmd.Context(), cfg, *block, timeout, tryPeriod)
			if err != nil {
				return err
			}
			type row struct {
				Address string `json:"address"`
				Weight  uint64 `json:"weight"`
			}
			var total float64
			rows := []row{}
			for address, w := range weights {
				rows, total = append(rows, row{address, w}), total+float64(w)
			}
			slices.SortFunc(rows, func(x, y row) int { return cmp.Or(cmp.Compare(y.Weight, x.Weight), cmp.Compare(x.Address, y.Address)) })
			return a.show(map[string]any{"miners": len(rows), "weights": rows, "unpayable": append([]string{}, unpayable...)}, func(w io.Writer) {
				table(w, "ADDRESS PART", protocols.Map(rows[:min(20, len(rows))], func(r row) []string {
					return []string{r.Address, fmt.Sprintf("%.3f %%", 100*float64(r.Weight)/total)}
				}))
				fmt.Fprintf(w, "%d miners\n", len(rows))
				if n := len(unpayable); n > 0 {
					fmt.Fprintf(w, "\naddresses that nobody can pay on this network, so that the others get their part: %d\n", n)
					for _, address := range unpayable[:min(20, n)] {
						fmt.Fprintln(w, clean(address))
					}
				}
			})
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long to ask again while the pool node does not know yet")
	return cmd
}
