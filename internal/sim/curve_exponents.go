//go:build exponents

package sim

const hasRealCurve = false
