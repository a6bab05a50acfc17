package rescue

import (
	"bytes"
	"crypto/rand"
	"fmt"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// MaxInputs is the largest number of inputs in one plan. That many key-path inputs weigh 58 % of what nodes relay.
const MaxInputs = 1000

const (
	planMagic = "FFRL\x01"
	tagPlan   = "frostfed/v1/rescue plan"
	tagShares = "frostfed/v1/rescue public shares"
)

// A Plan proposes one transaction or one message, and its signers. It is not signed and not trusted: each signer
// validates it with [Federation.Check], and each operator reviews it before signing.
type Plan struct {
	Federation [32]byte

	// Run is random, so that the files of two attempts at one transaction cannot be confused.
	Run [32]byte

	// Shares is a hash of the holders and public shares of the inputs' keys. It differs between recovery files from
	// before and after a change of members.
	Shares [32]byte

	// Signers has exactly a threshold of positions in [Key.Holders], ascending. All keys have the same holders.
	Signers []int

	Inputs  []Input
	Outputs []Output

	// Key signs Message. They count only in a plan without inputs and outputs.
	Key     [33]byte
	Message []byte
}

func (p *Plan) layout(c *codec.Codec) {
	c.Fixed(p.Federation[:], p.Run[:], p.Shares[:])
	codec.List(c, 1, &p.Signers, func(id *int) { codec.Int(c, 1, id) })
	codec.List(c, 2, &p.Inputs, func(in *Input) { in.layout(c) })
	codec.List(c, 2, &p.Outputs, func(out *Output) { out.layout(c) })
	if p.IsMessage() {
		c.Fixed(p.Key[:])
		c.Large(4, &p.Message)
	}
	c.Check(len(p.Signers) <= bip445.MaxParticipants && len(p.Inputs) <= MaxInputs)
}

func (p *Plan) content() []byte { return codec.Append([]byte(planMagic), p.layout) }

// ID returns the hash of the plan. Each nonce file and signature file for the plan contains this hash.
func (p *Plan) ID() [32]byte { return memberkey.Hash(tagPlan, p.content()) }

// Bytes returns the plan's file, which ends with the ID as a checksum.
func (p *Plan) Bytes() []byte {
	id := p.ID()
	return append(p.content(), id[:]...)
}

// ParsePlan is the inverse of [Plan.Bytes]. The errors are ErrIncomplete and ErrDamaged.
func ParsePlan(file []byte) (*Plan, error) {
	var p Plan
	var id [32]byte
	err := parseFile(file, planMagic, func(c *codec.Codec) {
		p.layout(c)
		c.Fixed(id[:])
	})
	if err != nil {
		return nil, err
	}
	if id != p.ID() {
		return nil, ErrDamaged
	}
	return &p, nil
}

// NewJob returns a checked plan for a transaction. One committee must hold the keys of all inputs. The signers are
// the first of the named operators that belong to it. The errors are ErrSigners and those of [Federation.Check].
func (f *Federation) NewJob(operators []string, inputs []Input, outputs []Output) (*Job, error) {
	return f.complete(&Plan{Inputs: inputs, Outputs: outputs}, operators)
}

// complete fills in a plan that has only what is to be signed, and checks it.
func (f *Federation) complete(p *Plan, operators []string) (*Job, error) {
	keys, err := f.keysOf(p)
	if err != nil {
		return nil, err
	}

	p.Federation = f.File.Federation
	p.Shares = hashShares(keys)
	p.Signers, err = keys[0].signersAmong(operators)
	if err != nil {
		return nil, err
	}
	rand.Read(p.Run[:])
	return f.Check(p)
}

// keysOf returns the distinct keys of a plan, in the order of their first use. There is at least one.
func (f *Federation) keysOf(p *Plan) ([]*Key, error) {
	if p.IsMessage() {
		return f.messageKey(p)
	}
	inputs := p.Inputs
	if len(inputs) == 0 || len(inputs) > MaxInputs {
		return nil, fmt.Errorf("%w: it has %d inputs, and needs 1 to %d", ErrPlan, len(inputs), MaxInputs)
	}

	var keys []*Key
	seen := make(map[[33]byte]bool)
	for i, in := range inputs {
		if seen[in.Key] {
			continue
		}
		key := f.Key(in.Key)
		if key == nil {
			return nil, fmt.Errorf("%w: your recovery file lacks the key of input %d", ErrRecovery, i)
		}
		seen[in.Key] = true
		keys = append(keys, key)
	}
	return keys, nil
}

// hashShares returns the value of Plan.Shares for the keys of a plan.
func hashShares(keys []*Key) [32]byte {
	var text bytes.Buffer
	for _, key := range keys {
		text.Write(key.Public[:])
		text.Write([]byte{byte(key.Threshold), byte(len(key.Holders))})
		for _, holder := range key.Holders {
			text.Write(holder.HostKey[:])
			text.Write(holder.PublicShare[:])
		}
	}
	return memberkey.Hash(tagShares, text.Bytes())
}
