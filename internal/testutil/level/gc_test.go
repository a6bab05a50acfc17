package level

import "testing"

func TestOnlyDefaultTestsCollectLessOften(t *testing.T) {
	tests := []struct {
		level, gogc, arg string
		want             bool
	}{
		{arg: "-test.v", want: true},
		{arg: "-test.bench=."},
		{arg: "sign"},
		{arg: "-test.v", gogc: "100"},
		{arg: "-test.v", level: "long"},
	}
	setRunFlag(t, "") // init runs before flags are parsed
	for _, test := range tests {
		t.Setenv("FROSTFED_TEST", test.level)
		t.Setenv("GOGC", test.gogc)
		if got := mayRaiseGCPercent([]string{"level.test", test.arg}); got != test.want {
			t.Errorf("%+v: mayRaiseGCPercent = %t, want %t", test, got, test.want)
		}
	}
}
