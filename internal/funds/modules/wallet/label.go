package wallet

import (
	"fmt"
	"strings"
)

// maxLabelPayouts is the number of payouts that a label names. A transaction can pay hundreds.
const maxLabelPayouts = 3

// Label names a payment for the operator: by its payouts if it has any, and otherwise by its number.
func (m *Module) Label(p Payment) string {
	payouts := m.payouts(p, p.Attempts[0])
	switch {
	case len(payouts) == 0:
		return fmt.Sprintf("payment %d of %s", p.ID, p.Owner)
	case len(payouts) > maxLabelPayouts:
		payouts = append(payouts[:maxLabelPayouts], fmt.Sprintf("%d more", len(payouts)-maxLabelPayouts))
	}
	return joinNames(payouts)
}

// AllPayouts names every payout of a payment. It returns "" if there are none.
func (m *Module) AllPayouts(p Payment) string { return joinNames(m.payouts(p, p.Attempts[0])) }

// payouts names the payouts that one of p's attempts pays.
func (m *Module) payouts(p Payment, a Attempt) []string {
	if namer, ok := m.owners[p.Owner].(PayoutNamer); ok {
		return namer.Payouts(a)
	}
	return nil
}

// joinNames formats names like "a, b and c".
func joinNames(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// Label returns [Module.Label] for an open payment. It's cached, because every queued payout may ask for it.
func (r *Reactor) Label(id PaymentID) string {
	p, ok := r.module.Payment(id)
	if !ok {
		return fmt.Sprintf("payment %d", id)
	}

	prog := r.progressOf(p)
	if prog.label == "" {
		prog.label = r.module.Label(p)
	}
	return prog.label
}
