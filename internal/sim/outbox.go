package sim

import (
	"reflect"
	"slices"

	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/protocols"
)

// checkForwardedSigning checks the signing messages that a node has just sent through forwarders. The frames are
// encrypted, so it looks in the sender's outbox, where messages stay until they're acknowledged.
func (n *Node) checkForwardedSigning(frames []protocols.Envelope) {
	if !slices.ContainsFunc(frames, func(f protocols.Envelope) bool { return f.Protocol == protocols.Overlay }) {
		return
	}

	transport := n.Core.Peers
	if p, isFaulty := n.process.machine.(*proxy); isFaulty {
		transport = p.outer // An honest node's partial signature can only be checked along with its SIGN.
	}
	for _, message := range unacknowledged(transport, protocols.Sign) {
		n.checkSigningMessage(message.To, message.Body, "forwarded")
	}
}

// unacknowledged returns the messages of one protocol that are in flight. Like acked.Messages, it returns only the end
// of a message that spans frames. It reads private fields, so that the transport needn't offer a way around its
// encryption, and panics if they're renamed.
func unacknowledged(transport *channels.Machine, protocol protocols.Protocol) []protocols.Envelope {
	var messages []protocols.Envelope
	for _, peer := range field(field(reflect.ValueOf(transport), "acked"), "order").Seq2() {
		to := protocols.NodeID(field(peer, "id").String())
		for _, stream := range field(peer, "streams").Seq2() {
			if field(stream, "protocol").String() != string(protocol) {
				continue
			}
			for _, frame := range field(stream, "flight").Seq2() {
				for _, segment := range field(frame, "segments").Seq2() {
					if field(frame, "sent").Bool() && !field(segment, "more").Bool() {
						messages = append(messages, protocols.Envelope{To: to, Body: field(segment, "data").Bytes()})
					}
				}
			}
		}
	}
	return messages
}

func field(v reflect.Value, name string) reflect.Value { return reflect.Indirect(v).FieldByName(name) }
