// Command frozen warns whoever edits the code that applies the log. It fingerprints every declaration that this code
// can reach, and fails if the result differs from the recorded list. With -record, it updates the list instead. Run it
// with .ci/frozen/check.
package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

const listFile = ".ci/frozen/declarations.txt"

const advice = `These declarations take part in applying the log, whose rules are frozen. Members that decide
differently stall their federation during an upgrade, even if the change fixes a bug.

- For a refactoring: have someone else check that every input still leads to the same decision and the same bytes.
- For a change of rules: keep the old rule, and put the new one in a new module version.

Then run '.ci/frozen/check -record', and say in the commit message which of the two it is.
See docs/development/releasing.md.`

// A scope selects the declarations to fingerprint. Names have the form package.Name or package.Type.Method, where
// package is a directory in the module.
type scope struct {
	// roots are included along with everything that they reach.
	roots []string

	// wiring is included on its own, because these functions also create the reactors, which aren't frozen.
	wiring []string
}

var logRules = scope{
	roots: []string{
		"internal/protocols/replica.Entry.layout",
		"internal/protocols/replica.newState",
		"internal/protocols/replica.state.apply",
		"internal/protocols/replica.state.restore",
		"internal/protocols/replica.state.snapshot",
		"internal/protocols/replica.state.validate",

		// The wiring passes these to the replica and the modules.
		"bitcoin.ParseNetwork",
		"internal/funds/modules/bonds.DecodeParams",
		"internal/funds/modules/bonds.Module.SetPool",
		"internal/funds/modules/bonds.New",
		"internal/funds/modules/chainstate.DecodeParams",
		"internal/funds/modules/chainstate.New",
		"internal/funds/modules/policy.Module",
		"internal/funds/modules/treasury.Module.CheckSweeps",
		"internal/funds/modules/treasury.New",
		"internal/funds/modules/wallet.New",
		"internal/funds/pool/poolstate.DecodeParams",
		"internal/funds/pool/poolstate.Module.Owed",
		"internal/funds/pool/poolstate.New",
		"internal/funds/wiring.ParamsOf",
		"internal/member/core.moduleVersion",
		"internal/member/core.signatureCache.verify",
		"internal/modules/keys.New",
		"internal/modules/pause.New",
		"internal/modules/signer.New",
		"protocols.VerifyIdentity",
		"protocols/membership.Charter.Committee",
		"protocols/membership.DecodeCharter",
		"protocols/membership.Module.SetHold",
		"protocols/membership.New",
	},
	wiring: []string{
		"internal/funds/wiring.Bitcoin.Modules",
		"internal/funds/wiring.Bitcoin.bondsModule",
		"internal/funds/wiring.Bitcoin.poolModule",
		"internal/member/core.Core.builtinModules",
		"internal/member/core.New",
		"internal/protocols/replica.assemble",
	},
}

func main() {
	record := flag.Bool("record", false, "update "+listFile)
	flag.Parse()
	if err := run(logRules, *record); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(s scope, record bool) error {
	p, err := load(slices.Concat(s.roots, s.wiring))
	if err != nil {
		return err
	}
	current := p.reachable(s.roots)
	for _, name := range s.wiring {
		current[name] = p.byName[name]
	}

	if record {
		var list strings.Builder
		for _, name := range slices.Sorted(maps.Keys(current)) {
			fmt.Fprintln(&list, name, current[name].fingerprint())
		}
		return os.WriteFile(listFile, []byte(list.String()), 0o644)
	}

	list, err := os.ReadFile(listFile)
	if err != nil {
		return err
	}
	if changes := compare(string(list), current); len(changes) > 0 {
		return errors.New(strings.Join(changes, "\n") + "\n\n" + advice)
	}
	return nil
}

// compare describes each difference between a recorded list and the current declarations.
func compare(list string, current map[string]*declaration) []string {
	var changes []string
	recorded := make(map[string]string)
	for line := range strings.Lines(list) {
		name, fingerprint, _ := strings.Cut(strings.TrimSpace(line), " ")
		recorded[name] = fingerprint
		if current[name] == nil {
			changes = append(changes, name+" is gone, or is no longer used to apply the log")
		}
	}

	for _, name := range slices.Sorted(maps.Keys(current)) {
		d := current[name]
		switch want, isRecorded := recorded[name]; {
		case !isRecorded:
			changes = append(changes, fmt.Sprintf("%s: %s is now used to apply the log", d.position(), name))
		case d.fingerprint() != want:
			changes = append(changes, fmt.Sprintf("%s: %s has changed", d.position(), name))
		}
	}
	return changes
}
