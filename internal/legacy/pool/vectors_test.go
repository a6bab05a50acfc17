package pool

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/test/pooltest"
)

// amounts is how the vectors write a table or weights: numbers by script in hex.
type amounts map[string]uint64

func unhex(s string) string {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return string(b)
}

func (a amounts) table() Table {
	var t Table
	for s, sat := range a {
		t = append(t, Account{Script: unhex(s), Amount: bitcoin.Sat(sat)})
	}
	return t.sort()
}

func (a amounts) weights() Weights {
	w := make(Weights)
	for s, n := range a {
		w[unhex(s)] = n
	}
	return w
}

type pair struct {
	sat    int64
	script string
}

func (p *pair) UnmarshalJSON(raw []byte) error {
	var both [2]json.RawMessage
	if err := json.Unmarshal(raw, &both); err != nil {
		return err
	}
	if err := json.Unmarshal(both[0], &p.sat); err != nil {
		return err
	}
	return json.Unmarshal(both[1], &p.script)
}

func TestVectors(t *testing.T) {
	raw := pooltest.File(t, "vectors.json")
	var cases []struct {
		Function, Case    string
		Arguments, Result json.RawMessage
	}
	if err := json.Unmarshal(raw, &cases); err != nil {
		t.Fatal(err)
	}
	if len(cases) < 27 {
		t.Fatalf("%d cases", len(cases))
	}
	for _, c := range cases {
		t.Run(c.Function+": "+c.Case, func(t *testing.T) {
			var in struct {
				Amount        bitcoin.Sat
				Weights       amounts
				Outputs, Fees []pair
				Hub           string
				Reports       []amounts
				Coins         map[string]amounts
				Rate          int64
				Idle          []string
				Table         amounts
				Balances      amounts
			}
			var want struct {
				Paid, Left amounts
				Fee, Rest  bitcoin.Sat
				Sum        bitcoin.Sat
				Root       string
			}
			decode := func(raw []byte, into any) {
				if err := json.Unmarshal(raw, into); err != nil {
					t.Fatal(err)
				}
			}
			decode(c.Arguments, &in)
			same := func(got Table, want amounts) {
				t.Helper()
				if !slices.Equal(got, want.table()) {
					t.Errorf("%v, want %v", got, want.table())
				}
			}
			var rows amounts
			switch c.Function {
			case "apportion":
				decode(c.Result, &rows)
				same(Apportion(in.Amount, in.Weights.weights()), rows)
			case "credits":
				decode(c.Result, &rows)
				r := Reward{Hub: []byte(unhex(in.Hub)), Shares: Shares{Weights: in.Weights.weights()}}
				for _, o := range in.Outputs {
					r.Outputs = append(r.Outputs, wire.NewTxOut(o.sat, []byte(unhex(o.script))))
				}
				for _, f := range in.Fees {
					r.Fees = append(r.Fees, Account{Script: unhex(f.script), Amount: bitcoin.Sat(f.sat)})
				}
				same(r.Credits(), rows)
			case "settle":
				decode(c.Result, &rows)
				var tables []Table
				for _, r := range in.Reports {
					tables = append(tables, r.table())
				}
				var got Table
				for s, w := range median(tables) {
					got = append(got, Account{Script: s, Amount: bitcoin.Sat(w)})
				}
				same(got.sort(), rows)
			case "payday":
				decode(c.Result, &want)
				var coins []Table
				for _, coin := range in.Coins {
					coins = append(coins, coin.table())
				}
				for _, coin := range coins {
					for i := range coin {
						if !slices.Contains(in.Idle, hex.EncodeToString([]byte(coin[i].Script))) {
							coin[i].Credited = Idle
						}
					}
				}
				p := Payday(coins, bitcoin.SatPerKWU(in.Rate/4), Idle+1)
				same(forget(p.Paid), want.Paid)
				same(forget(p.Left), want.Left)
				if p.Fee != want.Fee {
					t.Errorf("fee %v, want %v", p.Fee, want.Fee)
				}
			case "will":
				decode(c.Result, &want)
				p := Will(in.Table.table(), bitcoin.SatPerKWU(in.Rate/4))
				same(p.Paid, want.Paid)
				if p.Left.Sum() != want.Rest {
					t.Errorf("rest %v, want %v", p.Left.Sum(), want.Rest)
				}
			case "tree":
				var result struct {
					Sum   bitcoin.Sat
					Root  string
					Proof [][3]json.RawMessage `json:"proof of the last"`
				}
				decode(c.Result, &result)
				balances := in.Balances.table()
				root, path := balances.Root(), Proof(balances.Tree(), len(balances)-1)
				if root.Sum != result.Sum || hex.EncodeToString(root.Hash[:]) != result.Root || len(path) != len(result.Proof) {
					t.Fatalf("%v %x", root.Sum, root.Hash)
				}
				for i, step := range result.Proof {
					var side int
					var sum bitcoin.Sat
					var hash string
					decode(step[0], &side)
					decode(step[1], &sum)
					decode(step[2], &hash)
					if path[i].Right != (side == 1) || path[i].Sum != sum || hex.EncodeToString(path[i].Hash[:]) != hash {
						t.Errorf("step %d is %v", i, path[i])
					}
				}
				if last := balances[len(balances)-1]; !last.Proves(path, root) {
					t.Error("the proof proves nothing")
				} else if last.Amount++; last.Proves(path, root) {
					t.Error("one satoshi more is proved too")
				}
			default:
				t.Fatalf("nothing tests %s", c.Function)
			}
		})
	}
}

func forget(t Table) Table {
	t = slices.Clone(t)
	for i := range t {
		t[i].Credited = 0
	}
	return t
}

// TestTableBytes: one table has one form.
func TestTableBytes(t *testing.T) {
	_, blocks := pooltest.Year(t)
	r := reward(blocks[0], 13)
	credits := r.Credits()
	back, err := DecodeTable(credits.Encode())
	if err != nil || !slices.Equal(back, credits) {
		t.Fatalf("%d accounts came back, %v", len(back), err)
	}
	turned := slices.Clone(credits)
	turned[0], turned[1] = turned[1], turned[0]
	for name, bad := range map[string][]byte{"empty": Table(nil).Encode(), "unsorted": turned.Encode(), "cut": credits.Encode()[:100],
		"unpayable": Table{{Script: "\x6a", Amount: 1}}.Encode(), "nothing": Table{{Script: credits[0].Script}}.Encode()} {
		if _, err := DecodeTable(bad); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

// TestFit: a table that is too large loses its smallest accounts, and no satoshi.
func TestFit(t *testing.T) {
	weights := make(Weights)
	for i := range 100 {
		weights["\x00\x14"+strings.Repeat(string(rune('A'+i%26)), 19)+string(rune(i))] = uint64(1 + i)
	}
	all := Apportion(1_000_000, weights)
	whole := len(all.Encode())
	if !slices.Equal(all.Fit(whole), all) {
		t.Error("a table that fits is changed")
	}
	some := all.Fit(whole - 1)
	if len(some) != len(all)-1 || some.Sum() != all.Sum() || len(some.Encode()) > whole-1 {
		t.Errorf("%d of %d accounts, %v of %v", len(some), len(all), some.Sum(), all.Sum())
	}
	smallest := slices.MinFunc(all, func(a, b Account) int { return cmp.Compare(a.Amount, b.Amount) })
	if some.Find(smallest.Script).Amount != 0 {
		t.Error("not the smallest is left out")
	}
}

// TestParts: the parts of a table are tables that fit, and nothing is lost between them.
func TestParts(t *testing.T) {
	all := make(Table, 100)
	for i := range all {
		all[i] = Account{Script: "\x00\x14" + fmt.Sprintf("%020d", i), Amount: bitcoin.Sat(i + 1)}
	}
	if all.Size() != len(all.Encode()) {
		t.Errorf("size %d, want %d", all.Size(), len(all.Encode()))
	}
	for _, size := range []int{36, 100, all.Size() - 1, all.Size()} {
		var joined Table
		parts := all.Parts(size)
		for i, part := range parts {
			if len(part.Encode()) > size {
				t.Errorf("parts of %d bytes: part %d has %d", size, i, len(part.Encode()))
			}
			joined = append(joined, part...)
		}
		if !slices.Equal(joined, all) || (len(parts) == 1) != (size == all.Size()) {
			t.Errorf("parts of %d bytes: %d with %d accounts", size, len(parts), len(joined))
		}
	}
}

func FuzzDecodeTable(f *testing.F) {
	f.Add(Table{{Script: hub, Amount: 7, Credited: 9}}.Encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		if table, err := DecodeTable(raw); err == nil && string(table.Encode()) != string(raw) {
			t.Error("two forms of one table")
		}
	})
}
