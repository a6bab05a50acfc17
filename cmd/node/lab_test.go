//go:build !release

package main

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// Package lab tests the results themselves.
func TestLabPrintsTheSameResultForTheSameSeed(t *testing.T) {
	lab := func(line string) outcome { return execute(t, "", "", strings.Fields("dev lab "+line)...) }
	const reach = "reach --members 7 --degrees 3 --faulty 1,2 --runs 20"
	lab(reach).want(t, cli.ExitOK, `^degree +connectivity +b +one path `, `^seed 1, 7 members, 20 graphs in each row$`)
	lab(reach+" --csv").want(t, cli.ExitOK, `^degree,connectivity,b,`)
	first := lab(reach+" --json --seed 3").want(t, cli.ExitOK, `^{"seed":3,"members":7,"runs":20,"rows":\[{"degree":3,`)
	if again := lab(reach + " --json --seed 3"); again.stdout != first.stdout {
		t.Errorf("the second run prints %s, want %s", again.stdout, first.stdout)
	}
	lab("links --members 4 --degrees 3 --faulty 1 --runs 1").want(t, cli.ExitOK, `^3 +1 +to everybody `)
	lab("cost --members 4").want(t, cli.ExitOK, `^4 +direct +1.00 +\d+ `, `^4 +line +1.67 +\d+ `)
}

func TestLabRefusesImpossibleExperiments(t *testing.T) {
	for line, message := range map[string]string{
		"":                     "needs a command",
		"multihop --seed many": "--seed",
		"ablate --runs 0":      "--runs is 0",
		"reach --members 7 --degrees 3 --faulty 3": "--faulty has the value 3",
		"reach --degrees 40":                       "--degrees has the value 40",
		"reach --degrees NaN":                      "--degrees has the value NaN",
		"cost --members 3":                         "--members has the value 3",
	} {
		execute(t, "", "", strings.Fields("dev lab "+line)...).want(t, cli.ExitUsage, message)
	}
}
