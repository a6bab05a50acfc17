package pause_test

import (
	"math"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestLogKeepsTheNewestValidSetting checks rule signer-17.
func TestLogKeepsTheNewestValidSetting(t *testing.T) {
	c := newCluster(t)
	other, m := c.Members[0], c.Members[1]
	m.Muted = true // Its reactor would otherwise report settings of its own.
	longest := strings.Repeat("é", pause.MaxReasonSize/2)
	const unusual = " ~\"\u00a0\u200b\u2027\u202f\u2065\u206a\ufeff\ufffd "
	withFlag := func(flag byte, op []byte) []byte {
		op[8] = flag
		return op
	}
	for _, test := range []struct {
		op      []byte
		isValid bool
		want    string
	}{
		{directOp(0, "serial 0"), true, ""},
		{directOp(1, "first"), true, "first"},
		{directOp(1, "same serial"), true, "first"},
		{directOp(3, "first"), true, "first"},
		{directOp(2, ""), true, "first"},
		{directOp(4, longest), true, longest},
		{directOp(5, longest+"x"), false, longest},
		{withFlag(0, directOp(5, "resumed with a reason")), false, longest},
		{withFlag(2, directOp(5, "")), false, longest},
		{append(directOp(5, ""), 0), false, longest},
		{directOp(5, unusual), true, unusual},
		{directOp(6, " "), true, " "},
		{directOp(7, ""), true, ""},
		{directOp(8, ""), true, ""},
		{directOp(math.MaxUint64, "last"), true, "last"},
		{directOp(9, ""), true, "last"},
	} {
		if err := m.Submit(pause.Name, test.op); (err == nil) != test.isValid {
			t.Errorf("operation %q: error %v, want valid: %t", test.op, err, test.isValid)
		}
		wantReason(t, string(test.op), other.Pauses, m.ID, test.want)
	}

	for _, control := range strings.Split("\x00\t\x1f\x7f\u009f\u2028\u2029\u202a\u202e\u2066\u2069\xff", "") {
		if m.Submit(pause.Name, directOp(1, control)) == nil {
			t.Errorf("the reason %+q was accepted", control)
		}
	}
	for _, kind := range []module.Kind{module.Proposal, module.Observation} {
		if other.Check(pause.Name, kind, directOp(1, "")) == nil {
			t.Errorf("a motion of kind %v was accepted", kind)
		}
	}
}

// TestHandoverKeepsTheSettingsOfThoseWhoStay checks rule signer-17.
func TestHandoverKeepsTheSettingsOfThoseWhoStay(t *testing.T) {
	c := newCluster(t)
	c.Admit()
	paused, resumed, leaving := c.Members[0], c.Members[1], c.Members[2]
	paused.Pause("audit")
	resumed.Resume()
	leaving.Resume()
	c.Settle()

	c.Remove(leaving)
	wantReason(t, "after the handover", resumed.Pauses, paused.ID, "audit")
}
