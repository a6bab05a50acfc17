package sealed

import "testing"

// Forward secrecy depends on this, and so does rejecting a recorded session after a restart.
func TestEveryHandshakeHasNewEphemeralKeys(t *testing.T) {
	w := newWorld(t, 2)
	seen := make(map[[keySize]byte]bool)
	for range 2 {
		w.restart(alice)
		w.restart(bob)
		w.nodes[alice].send(bob, "hello")
		first := w.nodes[alice].take()[0].Body
		w.nodes[bob].hand(alice, first)

		for _, packet := range [][]byte{first, w.nodes[bob].take()[0].Body} {
			key := [keySize]byte(packet[1:])
			if seen[key] {
				t.Errorf("a handshake message of kind %d repeats the ephemeral key %x", packet[0], key)
			}
			seen[key] = true
		}
	}
}

func TestAuthenticAnswerNeedsItsSessionNumberAndABudget(t *testing.T) {
	for name, spoil := range map[string]func(*node){
		"for another session": func(n *node) { n.peers[names[bob]].initiation.session++ },
		"after a flood": func(n *node) {
			for range handshakesPerSecond {
				n.hand(bob, append([]byte{kindAnswer}, make([]byte, answerSize-1)...))
			}
		},
	} {
		w := newWorld(t, 2)
		a, b := w.nodes[alice], w.nodes[bob]
		a.send(bob, "one")
		b.hand(alice, a.one(kindFirst))
		spoil(a)
		before := a.stats(bob).Refused
		a.hand(bob, b.one(kindAnswer))
		if s := a.stats(bob); s.Established || s.Refused != before+1 {
			t.Errorf("an answer %s: %+v, want it refused", name, s)
		}
	}
}
