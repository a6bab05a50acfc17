package moduletest

// A Stop is a way for operators to stop payments.
type Stop string

// Ways to stop payments.
const (
	Pause  Stop = "pause"  // all members pause
	Cancel Stop = "cancel" // the members decide to cancel the payment, or reject it if it is only proposed
	Limit  Stop = "limit"  // all members set limits that the payment exceeds
	Retire Stop = "retire" // the members retire the key that holds the funds
)

// Stops returns each Stop on its own, and each pair in both orders.
func Stops() [][]Stop {
	var rows [][]Stop
	all := []Stop{Pause, Cancel, Limit, Retire}
	for _, first := range all {
		rows = append(rows, []Stop{first})
		for _, second := range all {
			if second != first {
				rows = append(rows, []Stop{first, second})
			}
		}
	}
	return rows
}
