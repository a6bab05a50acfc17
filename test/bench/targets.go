package bench

// MaxFloor is the target for the cost of an operation, as a multiple of its floor.
const MaxFloor = 1.25

// TargetOf returns the factor by which an operation should be faster than in btcec or bytemare/frost. It returns false
// if the operation has no target at this size.
func TargetOf(op string, size Size) (float64, bool) {
	small, large := size == Size{3, 5}, size == Size{67, 100}
	switch {
	case op == OpBaseMul:
		return 1 / 1.2, true
	case op == OpMul:
		return 1 / 0.55, true
	case op == OpVerify:
		return 2, true
	case op == OpSign && small:
		return 2.5, true
	case op == OpSign && large:
		return 50, true
	case op == OpSet && large, op == OpCoordinatorChecked && large:
		return 4, true
	case op == OpCoordinator && small:
		return 3.5, true
	case op == OpCoordinator && large:
		return 8, true
	case op == OpCoordinatorDecoded && large:
		return 40, true
	case op == OpNonce:
		return 5, true
	}
	return 0, false
}
