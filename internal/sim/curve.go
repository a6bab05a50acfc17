//go:build !exponents

package sim

// hasRealCurve is true if signatures are valid for Bitcoin, so that the market can verify scripts.
const hasRealCurve = true
