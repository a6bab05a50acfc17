//go:build !exponents

package sim

// hasRealCurve tells whether signatures are valid for Bitcoin, so that the market can verify scripts.
const hasRealCurve = true
