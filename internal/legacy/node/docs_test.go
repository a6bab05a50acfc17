package node

import (
	"flag"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/test/docblock"
)

var update = flag.Bool("update", false, "write the tables in docs/run/reference.md instead of comparing them")

// TestConfigPage compares the keys of config.toml, their defaults and comments with the docs.
func TestConfigPage(t *testing.T) {
	table := "| key | default | meaning |\n|---|---|---|\n"
	var rows func(prefix string, main, regtest reflect.Value)
	rows = func(prefix string, main, regtest reflect.Value) {
		for i := range main.NumField() {
			field := main.Type().Field(i)
			key, comment := prefix+field.Tag.Get("toml"), field.Tag.Get("comment")
			if comment == "" {
				t.Errorf("say in the comment of %s what it means", key)
			}
			if field.Type.Kind() == reflect.Struct {
				table += fmt.Sprintf("| **`[%s]`** | | %s |\n", key, comment)
				rows(key+".", main.Field(i), regtest.Field(i))
				continue
			}
			value := tomlValue(main.Field(i))
			if other := tomlValue(regtest.Field(i)); key == "network" {
				value = ""
			} else if other != value {
				value += "; regtest: " + other
			}
			table += fmt.Sprintf("| `%s` | %s | %s |\n", key, value, comment)
		}
	}
	rows("", reflect.ValueOf(DefaultConfig("", "mainnet")), reflect.ValueOf(DefaultConfig("", "regtest")))
	docblock.Check(t, "../../../docs/run/reference.md", "configuration", table, *update)
}

// tomlValue writes a value as config.toml has it, and nothing for an empty one.
func tomlValue(v reflect.Value) string {
	switch {
	case v.Kind() == reflect.Slice && v.Len() == 0, v.Kind() == reflect.String && v.Len() == 0:
		return ""
	case v.Kind() == reflect.Slice:
		return "`" + strings.ReplaceAll(fmt.Sprintf("%q", v.Interface()), `" "`, `", "`) + "`"
	case v.Kind() == reflect.String:
		return fmt.Sprintf("`%q`", v.String())
	}
	if v.CanInt() {
		return fmt.Sprintf("`%d`", v.Int()) // also of types that print their unit
	}
	return fmt.Sprintf("`%v`", v.Interface())
}
