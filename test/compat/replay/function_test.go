package replay

import (
	"crypto/sha256"
	"fmt"
	"unicode"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// functions has an entry for each name that tests pass to recording.Function.
var functions = map[string]func(input []byte) string{
	"card": func(raw []byte) string {
		card, err := membership.DecodeCard(raw)
		if err != nil {
			return "invalid"
		}
		return card.Fingerprint()
	},
	"charter": func(raw []byte) string {
		charter, err := membership.DecodeCharter(raw)
		if err != nil {
			return "invalid"
		}
		return fmt.Sprintf("%s %x", charter.Committee().ID, sha256.Sum256(membership.New(charter, nil).Snapshot()))
	},
	"quorums": func(size []byte) string {
		committee := module.Committee{Members: make([]module.MemberID, size[0])}
		return fmt.Sprint(committee.Threshold(), committee.MaxFaulty())
	},
	"text": func(text []byte) string { return fmt.Sprint(module.IsPlainText(string(text))) },
	"controls": func([]byte) string {
		var controls []rune
		for r := range rune(unicode.MaxRune + 1) {
			if !module.IsPlainText(string(r)) {
				controls = append(controls, r)
			}
		}
		return string(controls)
	},
	"set": func(raw []byte) string {
		indices, ok := protocols.DecodeSet(raw, protocols.MaxMembers)
		return fmt.Sprint(protocols.EncodeSet(indices), ok)
	},
	"identity": func(id []byte) string { return fmt.Sprint(protocols.NodeID(id).Identity()) },
}

func functionSetup(params [][]byte) []module.Module {
	return []module.Module{function{call: functions[string(params[0])]}}
}

// A function replays a log from recording.Function. Each direct operation is an input, and its author is the recorded
// result.
type function struct {
	stateless
	call func(input []byte) string
}

func (function) Name() string { return "function" }

func (f function) Apply(_ module.Env, want module.MemberID, input []byte) error {
	if got := f.call(input); got != string(want) {
		return fmt.Errorf("the result for %.80q is %q, want %q", input, got, string(want))
	}
	return nil
}
