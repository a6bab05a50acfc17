package signer

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A feature is a way to move a key's bitcoin that a check of the payees and the fee doesn't cover. A member only
// considers a request that uses one if [Config.Allow] lists "KEY:FEATURE" (spec signer-13).
const (
	featureRaw            = "raw"             // a raw hash that could be the sighash of a transaction
	featureScriptPath     = "script_path"     // an input that's signed without the Taproot tweak
	featurePartialSighash = "partial_sighash" // a signature that doesn't cover the whole transaction
	featureAnyOutput      = "any_output"      // an output that a list of payees by address would hide
)

// Features lists the names that can follow a key's name in [Config.Allow].
var Features = []string{featureRaw, featureScriptPath, featurePartialSighash, featureAnyOutput}

// checkAllowed returns an error that names the missing entries if a plan uses features that this member doesn't allow.
func (r *Reactor) checkAllowed(p *plan) error {
	entry := func(feature string) string { return p.key.Name + ":" + feature }

	// A key's ordinary addresses are derived and tweaked, so a plain hash can't spend from them. It can spend a script
	// that contains the key itself, and allowing script paths is how the operator tells us that there may be one.
	used := p.features
	if p.kind == BIP340 && slices.Contains(r.cfg.Allow, entry(featureScriptPath)) {
		used = []string{featureRaw}
	}

	var missing []string
	for _, feature := range used {
		if !slices.Contains(r.cfg.Allow, entry(feature)) {
			missing = append(missing, strconv.Quote(entry(feature)))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("only if the application needs this, add %s to policy.allow (Config.Allow in Go) and "+
			"restart; docs/operations/integrating.md says what validators must then check", strings.Join(missing, ", "))
	}
	return nil
}

// psbtFeatures returns the features that signing a transaction's slots would use.
func psbtFeatures(tx *wire.MsgTx, slots []bitcoin.Slot) []string {
	// BIP 32 derivation only adds plain tweaks, so an x-only one is the Taproot tweak.
	isUntweaked := func(s bitcoin.Slot) bool { return !slices.Contains(s.Key.XOnly, true) }
	isPartial := func(s bitcoin.Slot) bool { return s.SighashType > txscript.SigHashAll }

	var used []string
	if slices.ContainsFunc(slots, isUntweaked) {
		used = append(used, featureScriptPath)
	}
	if slices.ContainsFunc(slots, isPartial) {
		used = append(used, featurePartialSighash)
	}
	if hasHiddenOutput(tx) {
		used = append(used, featureAnyOutput)
	}
	return used
}

// hasHiddenOutput reports whether tx repeats a script, or pays one that Bitcoin libraries may not give an address for.
func hasHiddenOutput(tx *wire.MsgTx) bool {
	isSeen := make(map[string]bool)
	for _, out := range tx.TxOut {
		_, hasAddress := bitcoin.ScriptTypeOf(out.PkScript)
		if isSeen[string(out.PkScript)] || (out.Value > 0 && !hasAddress) {
			return true
		}
		isSeen[string(out.PkScript)] = true
	}
	return false
}
