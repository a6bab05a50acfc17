package bitcoin

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// psbtMagic begins every PSBT.
var psbtMagic = []byte("psbt\xff")

// Types of fields. What a transaction of version 0 says, version 2 says in fields of its own
// (BIP 370).
const (
	globalUnsignedTx = 0x00 // version 0 only
	globalTxVersion  = 0x02
	globalLockTime   = 0x03 // if no input needs one
	globalInputs     = 0x04
	globalOutputs    = 0x05
	globalModifiable = 0x06
	globalVersion    = 0xfb // of the format

	inSighash    = 0x03
	inTxID       = 0x0e
	inIndex      = 0x0f
	inSequence   = 0x10
	inTimeLock   = 0x11
	inHeightLock = 0x12
	inSignature  = 0x13 // TAP_KEY_SIG of BIP 371

	outAmount = 0x03
	outScript = 0x04
)

// anySize is for values without a fixed size.
const anySize = -1

var errPSBTEnd = errors.New("it ends too early")

// psbtMap is one of the lists of fields that a PSBT consists of. Keys and values are parts of
// the bytes read.
type psbtMap [][2][]byte

func readPSBTMap(r *bytes.Reader, data []byte) (psbtMap, error) {
	next := func() ([]byte, error) {
		n, err := wire.ReadVarInt(r, 0)
		if err != nil || n > uint64(r.Len()) {
			return nil, errPSBTEnd
		}
		at := len(data) - r.Len()
		_, err = r.Seek(int64(n), io.SeekCurrent)
		return data[at : at+int(n)], err
	}
	var m psbtMap
	for {
		key, err := next()
		if err != nil || len(key) == 0 {
			return m, err
		}
		value, err := next()
		if err != nil {
			return nil, err
		}
		if m = append(m, [2][]byte{key, value}); len(m) > maxPSBTFields {
			return nil, errPSBTFields
		}
	}
}

// maxPSBTFields bounds the fields of one map. The library compares each with all before it: for 100,000 it takes half a minute.
const maxPSBTFields = 256

var errPSBTFields = fmt.Errorf("more than %d fields for one input or output, or for the whole", maxPSBTFields)

// crowdedPSBT reports whether a map has too many fields. What else is wrong the library finds.
func crowdedPSBT(data []byte) bool {
	r := bytes.NewReader(bytes.TrimPrefix(data, psbtMagic))
	for {
		if _, err := readPSBTMap(r, data); err != nil {
			return errors.Is(err, errPSBTFields)
		}
	}
}

// take removes a field whose key is its type alone. Its value is nil if there is none.
func (m *psbtMap) take(kind byte, size int) (value []byte, err error) {
	rest := (*m)[:0]
	for _, field := range *m {
		switch {
		case len(field[0]) != 1 || field[0][0] != kind:
			rest = append(rest, field)
		case value != nil || size != anySize && len(field[1]) != size:
			return nil, fmt.Errorf("field %#x is there twice or has a wrong size", kind)
		default:
			value = field[1] // an empty one is not nil
		}
	}
	*m = rest
	return value, nil
}

// need is take of a field that must be there.
func (m *psbtMap) need(kind byte, size int) ([]byte, error) {
	value, err := m.take(kind, size)
	if err == nil && value == nil {
		err = fmt.Errorf("field %#x is missing", kind)
	}
	return value, err
}

func (m psbtMap) write(b *bytes.Buffer) {
	for _, field := range m {
		for _, part := range field {
			_ = wire.WriteVarBytes(b, 0, part) // a bytes.Buffer does not fail
		}
	}
	b.WriteByte(0)
}

// psbtVersion0 returns what a PSBT of version 2 says as one of version 0: the library reads no
// other. What begins with a transaction, as version 0 does, is returned as it is.
func psbtVersion0(data []byte) ([]byte, error) {
	if !bytes.HasPrefix(data, psbtMagic) || bytes.HasPrefix(data[len(psbtMagic):], []byte{1, globalUnsignedTx}) {
		return data, nil
	}
	r := bytes.NewReader(data[len(psbtMagic):])
	global, err := readPSBTMap(r, data)
	if err != nil {
		return nil, err
	}
	version, err := global.need(globalVersion, 4)
	if err == nil && binary.LittleEndian.Uint32(version) != 2 {
		err = fmt.Errorf("version %d of the format is not known", binary.LittleEndian.Uint32(version))
	}
	if err != nil {
		return nil, err
	}
	txVersion, err1 := global.need(globalTxVersion, 4)
	fallback, err2 := global.take(globalLockTime, 4)
	inputs, err3 := global.needCount(globalInputs)
	outputs, err4 := global.needCount(globalOutputs)
	_, err5 := global.take(globalModifiable, 1) // once signed it is final, whatever its author allows
	old, err6 := global.take(globalUnsignedTx, anySize)
	if old != nil {
		err6 = errors.New("it is of version 2 and has a transaction as version 0 does")
	}
	if err := errors.Join(err1, err2, err3, err4, err5, err6); err != nil {
		return nil, err
	}
	tx := wire.NewMsgTx(int32(binary.LittleEndian.Uint32(txVersion)))
	var rest bytes.Buffer
	var locks lockTimes
	for range inputs {
		m, err := readPSBTMap(r, data)
		if err != nil {
			return nil, err
		}
		in, err := m.input(&locks)
		if err != nil {
			return nil, fmt.Errorf("input %d: %w", len(tx.TxIn), err)
		}
		tx.AddTxIn(in)
		m.write(&rest)
	}
	for range outputs {
		m, err := readPSBTMap(r, data)
		if err != nil {
			return nil, err
		}
		amount, err1 := m.need(outAmount, 8)
		script, err2 := m.need(outScript, anySize)
		if err := errors.Join(err1, err2); err != nil {
			return nil, fmt.Errorf("output %d: %w", len(tx.TxOut), err)
		}
		tx.AddTxOut(wire.NewTxOut(int64(binary.LittleEndian.Uint64(amount)), script))
		m.write(&rest)
	}
	if tx.LockTime, err = locks.choose(fallback); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	out.Write(psbtMagic)
	append(psbtMap{{{globalUnsignedTx}, encodeTx(tx)}}, global...).write(&out)
	out.Write(rest.Bytes())
	_, _ = r.WriteTo(&out) // what comes after the end is for the reader of version 0 to refuse
	return out.Bytes(), nil
}

// SignPSBT adds the signatures of all inputs to a PSBT, binary or base64, and returns it in binary.
// Its version and its other fields stay as they are. The signatures are not verified. Errors are
// ErrPSBT and ErrTx.
func SignPSBT(data []byte, signatures [][64]byte) ([]byte, error) {
	p, err := DecodePSBT(data)
	if err != nil {
		return nil, err
	}
	if n := len(p.Tx().TxIn); n != len(signatures) {
		return nil, fmt.Errorf("%w: %d inputs and %d signatures", ErrPSBT, n, len(signatures))
	}
	if data, err = binaryPSBT(data); err != nil {
		return nil, err
	}
	r := bytes.NewReader(data[len(psbtMagic):])
	global, err := readPSBTMap(r, data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPSBT, err)
	}
	_, _ = global.take(globalModifiable, anySize) // the signatures commit to all inputs and outputs
	var out bytes.Buffer
	out.Write(psbtMagic)
	global.write(&out)
	for i := range signatures {
		in, err := readPSBTMap(r, data)
		if err != nil {
			return nil, fmt.Errorf("%w: input %d: %w", ErrPSBT, i, err)
		}
		_, err1 := in.take(inSighash, anySize) // SIGHASH_ALL asks for 65 bytes; the default signs the same
		_, err2 := in.take(inSignature, anySize)
		if err := errors.Join(err1, err2); err != nil {
			return nil, fmt.Errorf("%w: input %d: %w", ErrPSBT, i, err)
		}
		append(in, field(inSignature, signatures[i][:])).write(&out)
	}
	_, _ = r.WriteTo(&out) // a bytes.Buffer does not fail
	return out.Bytes(), nil
}

func field(kind byte, value []byte) [2][]byte { return [2][]byte{{kind}, value} }

// notVersion0 returns an error if a PSBT of version 0 has fields that only version 2 has.
func notVersion0(p *psbt.Packet) error {
	for _, u := range p.Unknowns {
		if bytes.Equal(u.Key, []byte{globalVersion}) && bytes.Equal(u.Value, make([]byte, 4)) {
			continue
		}
		if len(u.Key) == 1 && (u.Key[0] == globalVersion || u.Key[0] >= globalTxVersion && u.Key[0] <= globalModifiable) {
			return fmt.Errorf("it is of version 0 and has field %#x of version 2", u.Key[0])
		}
	}
	for i, in := range p.Inputs {
		for _, u := range in.Unknowns {
			if len(u.Key) == 1 && u.Key[0] >= inTxID && u.Key[0] <= inHeightLock {
				return fmt.Errorf("it is of version 0, and input %d has field %#x of version 2", i, u.Key[0])
			}
		}
	}
	for i, out := range p.Outputs {
		for _, u := range out.Unknowns {
			if len(u.Key) == 1 && (u.Key[0] == outAmount || u.Key[0] == outScript) {
				return fmt.Errorf("it is of version 0, and output %d has field %#x of version 2", i, u.Key[0])
			}
		}
	}
	return nil
}

// needCount reads how many maps follow. Nothing is allocated by it: each takes bytes.
func (m *psbtMap) needCount(kind byte) (uint64, error) {
	value, err := m.need(kind, anySize)
	if err != nil {
		return 0, err
	}
	r := bytes.NewReader(value)
	n, err := wire.ReadVarInt(r, 0)
	if err != nil || r.Len() != 0 {
		return 0, fmt.Errorf("field %#x is no number", kind)
	}
	return n, nil
}

// input takes what names an input, and what lock time it needs.
func (m *psbtMap) input(locks *lockTimes) (*wire.TxIn, error) {
	txid, err1 := m.need(inTxID, 32)
	index, err2 := m.need(inIndex, 4)
	sequence, err3 := m.take(inSequence, 4)
	time, err4 := m.take(inTimeLock, 4)
	height, err5 := m.take(inHeightLock, 4)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return nil, err
	}
	in := &wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: [32]byte(txid), Index: binary.LittleEndian.Uint32(index)}, Sequence: wire.MaxTxInSequenceNum}
	if sequence != nil {
		in.Sequence = binary.LittleEndian.Uint32(sequence)
	}
	return in, locks.add(time, height)
}

// lockTimes are what inputs need: a time, a height, either, or nothing.
type lockTimes struct {
	some, noTime, noHeight bool // some input needs one; one of these does not take a time, or a height
	time, height           uint32
}

func (l *lockTimes) add(time, height []byte) error {
	if time == nil && height == nil {
		return nil
	}
	l.some, l.noTime, l.noHeight = true, l.noTime || time == nil, l.noHeight || height == nil
	if time != nil {
		t := binary.LittleEndian.Uint32(time)
		if t < txscript.LockTimeThreshold {
			return fmt.Errorf("it needs the lock time %d, which is no time", t)
		}
		l.time = max(l.time, t)
	}
	if height != nil {
		h := binary.LittleEndian.Uint32(height)
		if h == 0 || h >= txscript.LockTimeThreshold {
			return fmt.Errorf("it needs the lock time %d, which is no height", h)
		}
		l.height = max(l.height, h)
	}
	return nil
}

// choose returns the lock time of the transaction. Source: BIP 370, Determining Lock Time.
func (l *lockTimes) choose(fallback []byte) (uint32, error) {
	switch {
	case !l.some && fallback == nil:
		return 0, nil
	case !l.some:
		return binary.LittleEndian.Uint32(fallback), nil
	case !l.noHeight:
		return l.height, nil
	case !l.noTime:
		return l.time, nil
	}
	return 0, errors.New("one input needs a time as lock time, another a height")
}
