package bitcoin_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/address/v2/base58"
	"github.com/btcsuite/btcd/address/v2/bech32"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// An addressParser stands in for the modules that parse addresses, whose own tests only run on regtest. Its direct
// operation is a network followed by an address.
type addressParser struct {
	module.Module
	scripts []byte
}

func (*addressParser) Name() string       { return "addresses" }
func (p *addressParser) Snapshot() []byte { return p.scripts }

func (p *addressParser) Apply(_ module.Env, _ module.MemberID, directOp []byte) error {
	network, address := bitcoin.Network(directOp[0]), string(directOp[1:])
	script, err := bitcoin.ParseAddress(network, address)
	tried, ok := bitcoin.TryParseAddress(network, address)
	p.scripts = fmt.Appendf(nil, "%x %x %t", script, tried, ok)
	return err
}

type noCommittee struct{ module.Env }

func (noCommittee) Committee() module.Committee { return module.Committee{} }

// TestEachNetworkAcceptsExactlyItsOwnAddresses tries every kind of address, and many near misses, on every network.
func TestEachNetworkAcceptsExactlyItsOwnAddresses(t *testing.T) {
	parser := new(addressParser)
	modules := func() []module.Module { return []module.Module{parser} }
	recorder := recording.NewRecorder(t, recording.Setup{Name: "addresses"}, modules, nil)
	try := func(address string, want ...bitcoin.Network) {
		for network := range bitcoin.Regtest + 1 {
			err := recorder.Apply(parser, noCommittee{}, "", append([]byte{byte(network)}, address...))
			recorder.Compare()
			if (err == nil) != slices.Contains(want, network) {
				t.Errorf("ParseAddress(%v, %q): %v, want it accepted only on %v", network, address, err, want)
			}
		}
	}
	trySpellings := func(address string, want ...bitcoin.Network) {
		try(address, want...)
		for _, format := range []string{" %s", "%s ", "%s\n", "%s.rig", "bitcoin:%s", "%.25s"} {
			try(fmt.Sprintf(format, address))
		}
	}

	key := must.Get(hex.DecodeString("79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"))
	mainnet, public := []bitcoin.Network{bitcoin.Mainnet}, []bitcoin.Network{bitcoin.Testnet, bitcoin.Signet}
	tests := append(public, bitcoin.Regtest)
	for version, want := range map[byte][]bitcoin.Network{0: mainnet, 5: mainnet, 111: tests, 196: tests, 48: nil} {
		trySpellings(base58.CheckEncode(key[:20], version), want...)
		try(base58.CheckEncode(make([]byte, 20), version), want...)
		try(base58.CheckEncode(key[:19], version))
		try(base58.CheckEncode(key[:21], version))
	}
	try("")
	try("02" + hex.EncodeToString(key))

	prefixes := map[string][]bitcoin.Network{"bc": mainnet, "tb": public, "bcrt": {bitcoin.Regtest}, "ltc": nil}
	for prefix, want := range prefixes {
		encode := func(version byte, program []byte, padding ...byte) (right, wrongChecksum string) {
			words := slices.Concat([]byte{version}, must.Get(bech32.ConvertBits(program, 8, 5, true)), padding)
			if version == 0 {
				return must.Get(bech32.Encode(prefix, words)), must.Get(bech32.EncodeM(prefix, words))
			}
			return must.Get(bech32.EncodeM(prefix, words)), must.Get(bech32.Encode(prefix, words))
		}
		try(must.Get(bech32.Encode(prefix, nil)))

		for _, version := range []byte{0, 1, 2, 16, 17} {
			programs := [][]byte{key[:20], key, make([]byte, 20), make([]byte, 32), bytes.Repeat([]byte{0xff}, 32),
				key[:1], {0x4e, 0x73}, key[:21], key[:31], make([]byte, 40), make([]byte, 41)}
			for _, program := range programs {
				address, wrongChecksum := encode(version, program)
				isHash := version == 0 && (len(program) == 20 || len(program) == 32)
				isKey := version == 1 && bytes.Equal(program, key)
				if !isHash && !isKey {
					try(address)
					continue
				}

				trySpellings(address, want...)
				try(strings.ToUpper(address), want...)
				try(strings.ToUpper(prefix) + address[len(prefix):])
				try(wrongChecksum)
				padded, _ := encode(version, program, 0)
				try(padded)
			}
		}
	}
}
