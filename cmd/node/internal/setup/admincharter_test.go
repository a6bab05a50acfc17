package setup

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// changeEachField changes one field below v at a time, and calls check while it's changed.
func changeEachField(t *testing.T, name string, v reflect.Value, check func(name string)) {
	t.Helper()
	v = reflect.Indirect(v)
	if v.Kind() == reflect.Struct {
		for i := range v.NumField() {
			changeEachField(t, name+"."+v.Type().Field(i).Name, v.Field(i), check)
		}
		return
	}

	original := reflect.ValueOf(v.Interface())
	switch {
	case v.CanInt():
		v.SetInt(v.Int() + 1)
	case v.CanUint():
		v.SetUint(v.Uint() + 1)
	case v.Kind() == reflect.Slice:
		v.SetBytes(append(v.Bytes(), 1))
	default:
		t.Fatalf("%s is a %v, which this test can't change", name, v.Kind())
	}
	check(name)
	v.Set(original)
}

func TestChangingAnyTermChangesWhatFoundersSee(t *testing.T) {
	terms := funds.Terms{Bonds: new(funds.DefaultBondTerms(1_000_000)), Pool: new(funds.DefaultPoolTerms())}
	show := func() (rows [][2]string, object string) {
		view := charterView{Network: "regtest"}.withTerms(terms)
		return view.rows(4), string(must.Get(json.Marshal(view)))
	}
	defaultRows, defaultObject := show()

	changeEachField(t, "Terms", reflect.ValueOf(&terms), func(name string) {
		rows, object := show()
		if slices.Equal(rows, defaultRows) {
			t.Errorf("changing %s doesn't change the rows %q", name, rows)
		}
		if object == defaultObject {
			t.Errorf("changing %s doesn't change the JSON %s", name, object)
		}
	})
}
