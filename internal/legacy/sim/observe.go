package sim

import (
	"crypto/sha256"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// signature is what a signer answers to a question.
type signature struct {
	request  federation.RequestID
	question [32]byte // hash of the SIGN
}

// messages cuts a frame into the messages it holds whole: with so few members those of signing are never cut.
func (w *world) messages(protocol protocols.Protocol, frame []byte) []letter {
	return protocols.Map(acked.Messages(frame), func(body []byte) letter { return w.open(letter{protocol: protocol, body: body}) })
}

// questionsIn lists what a frame of the sign channel asks its receiver to sign.
func questionsIn(letters []letter) (out []signature) {
	for _, l := range letters {
		if signKind(l) == signSign && len(l.body) > 32 {
			out = append(out, signature{federation.RequestID(l.body[1:]), sha256.Sum256(l.body)})
		}
	}
	return out
}
