package bitcoin

import "testing"

// TestTaprootSizes checks the size formula in the package comment.
func TestTaprootSizes(t *testing.T) {
	for inputs := 1; inputs < 20; inputs++ {
		for outputs := 1; outputs < 20; outputs++ {
			want := Weight(42 + 230*inputs + 172*outputs) // 4 * (10.5 + 57.5 in + 43 out)
			if got := txWeight(inputs, outputs, Weight(outputs)*outputWeight(testScript(4))); got != want {
				t.Fatalf("weight with %d inputs and %d outputs = %d, want %d", inputs, outputs, got, want)
			}
		}
	}
}

func TestSignedWeightIsExact(t *testing.T) {
	for _, outputs := range []int{1, 7, 252, 253} { // from 253 on, the count takes three bytes
		s := newTestTx(t, testList(t, outputs, 10_000).Payees)
		tx := s.signed(t)
		if got, want := SignedWeight(s.tx), Weight(3*tx.SerializeSizeStripped()+tx.SerializeSize()); got != want {
			t.Errorf("SignedWeight with %d outputs = %d, want %d", outputs, got, want)
		}
	}
}
