package bench

import (
	"regexp"
	"testing"
)

var everything = regexp.MustCompile(`.*`)

// TestCases runs every case a few times, because an operation that fails or consumes its inputs can't be measured.
func TestCases(t *testing.T) {
	for _, c := range Cases(everything, []Size{{3, 5}}) {
		t.Run(c.Name(), func(t *testing.T) {
			round, err := c.Setup()
			if err != nil {
				t.Fatal(err)
			}
			for n := 1; n <= 2; n++ {
				do, err := round(n)
				if err != nil {
					t.Fatal(err)
				}
				for range n {
					if err := do(); err != nil {
						t.Fatal(err)
					}
				}
			}
		})
	}
}

func TestCasesSelects(t *testing.T) {
	cases := Cases(regexp.MustCompile("sign"), []Size{{3, 5}, {7, 10}})
	if len(cases) != 2 {
		t.Errorf("Cases returned %d cases, want one for each of the two sizes", len(cases))
	}
	for _, c := range cases {
		if c.Op != OpSign {
			t.Errorf("Cases selected %s, want only %s", c.Op, OpSign)
		}
	}
}
