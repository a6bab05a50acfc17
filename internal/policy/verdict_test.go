package policy

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"math"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
)

// Every rule has a name of its own, a meaning, and a case that it refuses.
func TestRules(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "verdict.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	covered := map[Rule]bool{Allowed: true, DailyLimit: true, WrongNetwork: true, PayeeOurs: true, PayeeLimit: true, // TestWindow, TestPayout
		KeyUnknown: true, PayoutUnknown: true, ConsentUnknown: true, ListDiffers: true, FundsMissing: true} // package federation
	for _, r := range transactionRefusals {
		covered[r.rule] = true
	}
	for _, r := range externalVerdicts {
		covered[r.want] = true
	}
	declared := map[Rule]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		v, ok := n.(*ast.ValueSpec)
		if !ok || len(v.Values) != 1 {
			return true
		}
		name, err := strconv.Unquote(v.Values[0].(*ast.BasicLit).Value)
		rule := Rule(name)
		switch {
		case err != nil:
			t.Errorf("%s: %v", v.Names[0], err)
		case declared[rule]:
			t.Errorf("%s: another rule has the name %q", v.Names[0], name)
		case v.Comment == nil && rule != Allowed:
			t.Errorf("%s has no comment that says what it means", v.Names[0])
		case !covered[rule]:
			t.Errorf("no test meets %s: add a row to transactionRefusals, or another test and the rule to covered", v.Names[0])
		}
		declared[rule] = true
		return true
	})
	if len(declared) < 20 {
		t.Errorf("%d rules", len(declared))
	}
}

func TestAll(t *testing.T) {
	yes, a, b := allow(), refuse(Dust, "a"), refuse(TooHeavy, "b")
	rows := []struct {
		got, want Verdict
	}{
		{All(yes), yes},
		{All(yes, yes), yes},
		{All(a), a},
		{All(yes, a, b), a},
		{All(b, a), b},
		{All(Verdict{}), Verdict{}},
		{All(yes, Verdict{}), Verdict{}},
	}
	for i, r := range rows {
		if r.got != r.want {
			t.Errorf("case %d: %v, want %v", i, r.got, r.want)
		}
	}
	if (Verdict{}).Allow {
		t.Error("the zero verdict allows")
	}
	if !refuse(TipStale, "").Transient() || refuse(Dust, "").Transient() || yes.Transient() {
		t.Error("wrong refusals are transient")
	}
}

func TestConfigValidate(t *testing.T) {
	if err := DefaultConfig().Validate(bitcoin.Mainnet); err != nil {
		t.Errorf("default: %v", err)
	}
	mainnet, _ := bitcoin.EncodeAddress(bitcoin.Mainnet, payeeScript(1))
	rows := []struct {
		key  string
		edit func(*Config)
	}{
		{"fee_min", func(c *Config) { c.FeeMin = 0 }},
		{"fee_min", func(c *Config) { c.FeeMin = 0.09 }},
		{"fee_min", func(c *Config) { c.FeeMin = math.NaN() }},
		{"fee_min", func(c *Config) { c.FeeMin = math.Inf(1) }},
		{"fee_min", func(c *Config) { c.FeeMin = 10_001 }},
		{"fee_max", func(c *Config) { c.FeeMax = 0 }},
		{"fee_max", func(c *Config) { c.FeeMin, c.FeeMax = 10, 9 }},
		{"fee_max", func(c *Config) { c.FeeMax = 1 << 62 }},
		{"min_confirmations", func(c *Config) { c.MinConfirmations = 0 }},
		{"max_weight", func(c *Config) { c.MaxWeight = 0 }},
		{"max_weight", func(c *Config) { c.MaxWeight = 400_001 }},
		{"daily_limit", func(c *Config) { c.DailyLimit = -1 }},
		{"daily_limit", func(c *Config) { c.DailyLimit = bitcoin.MaxMoney + 1 }},
		{"payee_limit", func(c *Config) { c.PayeeLimit = -1 }},
		{"payee_limit", func(c *Config) { c.PayeeLimit = bitcoin.MaxMoney + 1 }},
		{"external_timeout", func(c *Config) { c.ExternalTimeout = 0 }},
		{"external_timeout", func(c *Config) { c.ExternalTimeout = 601 }},
		{"external", func(c *Config) { c.External = []string{""} }},
		{"allow_list", func(c *Config) { c.AllowList = []string{"x"} }},
		{"allow_list", func(c *Config) { c.AllowList = []string{mainnet} }},
		{"allow_list", func(c *Config) { c.AllowList = make([]string, maxAllowList+1) }},
	}
	for i, r := range rows {
		c := DefaultConfig()
		r.edit(&c)
		var bad *ConfigError
		if err := c.Validate(bitcoin.Regtest); !errors.As(err, &bad) || bad.Key != r.key || bad.Reason == "" {
			t.Errorf("row %d: %v, want %s", i, err, r.key)
		}
	}
}
