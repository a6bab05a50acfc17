//go:build legacy

package treasury

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// densePSBT has as many inputs as fit, each with a field that takes much more memory than bytes.
func densePSBT(t testing.TB) []byte {
	tx := wire.NewMsgTx(2)
	for i := range 1_500 {
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Index: uint32(i)}, Sequence: 0xfffffffd})
	}
	tx.AddTxOut(wire.NewTxOut(1, append([]byte{0x00, 0x14}, make([]byte, 20)...)))
	packet, err := psbt.NewFromUnsignedTx(tx)
	if err != nil {
		t.Fatal(err)
	}
	for i := range packet.Inputs {
		packet.Inputs[i].WitnessUtxo = wire.NewTxOut(1, []byte{0x51})
	}
	var raw bytes.Buffer
	if err := packet.Serialize(&raw); err != nil {
		t.Fatal(err)
	}
	return raw.Bytes()
}

// A member may name 8 MiB of transactions that nobody signs. What the others hold because of that
// is a few times as much, and not 20 times.
func TestForeignTakesLittleMemory(t *testing.T) {
	raw := (&Foreign{PSBT: densePSBT(t)}).Encode()
	const count = 50
	var held [count]*Foreign
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range held {
		var err error
		if held[i], err = DecodeForeign(bytes.Clone(raw)); err != nil {
			t.Fatal(err)
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	factor := float64(after.HeapAlloc-before.HeapAlloc) / float64(count*len(raw))
	t.Logf("%d bytes take %.1f times as much memory", len(raw), factor)
	if factor > 5 {
		t.Errorf("a payload takes %.1f times its size, want at most 5", factor)
	}
	runtime.KeepAlive(held)
}
