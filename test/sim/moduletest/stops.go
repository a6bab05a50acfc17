package moduletest

// A Brake is a way in which operators stop payments.
type Brake string

// The ways to stop payments.
const (
	Pause  Brake = "pause"  // all members pause
	Cancel Brake = "cancel" // the members decide to cancel the payment, or reject it if it is only proposed
	Limit  Brake = "limit"  // all members set limits that the payment exceeds
	Retire Brake = "retire" // the members retire the key that holds the funds
)

// Brakes returns each way to stop payments alone, and each pair of them in both orders.
func Brakes() [][]Brake {
	var rows [][]Brake
	all := []Brake{Pause, Cancel, Limit, Retire}
	for _, first := range all {
		rows = append(rows, []Brake{first})
		for _, second := range all {
			if second != first {
				rows = append(rows, []Brake{first, second})
			}
		}
	}
	return rows
}
