package e2e

import (
	"os/exec"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// Three operators meet through a relay, and create a key that any two of them can sign with.
const majoritySetup = `
server$ frostfed relay
alice,bob,carol$ frostfed init --name $USER --seed RELAY
alice$ sed -i '1i api.listen = "127.0.0.1:9472"' ~/.frostfed/config.toml
alice$ frostfed create --name signers --members 3
bob,carol$ frostfed create
alice,bob,carol$ frostfed run
alice,bob,carol$ frostfed key create oracle --suite ed25519 --majority --wait
alice$ frostfed sign message hello --key oracle &
bob$ frostfed proposal list
oracle alice … "hello"
bob$ frostfed proposal approve REQUEST
alice$ wait
`

// Another user on Alice's machine tries every way to get her approval, even with a token that can propose.
const otherUser = `
alice$ (umask 077; frostfed admin token create shop --access propose --key oracle > shop.token)
alice$ install -m 600 -o 65534 shop.token shop/; install -m 644 ~/.frostfed/api.crt .; chmod 755 ~
shop$ ! frostfed sign message evil --key oracle --no-wait --dir alice/.frostfed
permission denied
shop$ ! frostfed sign message evil --key oracle --no-wait --api 127.0.0.1:9472 --api-cert api.crt
token
shop$ frostfed sign message evil --key oracle --no-wait --api 127.0.0.1:9472 --api-cert api.crt \
    --token-file ~/shop.token
shop$ frostfed proposal list --api 127.0.0.1:9472 --api-cert api.crt --token-file ~/shop.token
oracle alice … "evil"
shop$ ! frostfed proposal approve REQUEST --api 127.0.0.1:9472 --api-cert api.crt --token-file ~/shop.token
error: … requires approve access
alice,bob$ frostfed proposal list
oracle alice - … "evil"
bob$ frostfed proposal approve REQUEST
alice$ frostfed proposal list
oracle alice bob … "evil"
alice$ frostfed sign cancel REQUEST
state canceled
`

// TestSigningWithoutABitcoinNode checks rules signer-18 and signer-21 with real daemons and separate users.
func TestSigningWithoutABitcoinNode(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	r := newReading(t)
	run := func(script string) { r.execute(t.Name(), "```"+script+"```") }
	run(majoritySetup)

	asNobody := []string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"}
	if err := exec.CommandContext(t.Context(), asNobody[0], append(asNobody[1:], "true")...).Run(); err != nil {
		t.Skipf("needs root and setpriv: %v", err)
	}
	r.named("shop")[0].asUser = asNobody
	run("\nalice$ chown 65534 shop; chmod 755 . .. ../frostfed\n")
	run(otherUser)
}
