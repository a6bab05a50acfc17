package keys_test

import (
	"fmt"
	"log"

	"github.com/frostfed/frostfed/modules/keys"
)

// A member asks for a new signer key by putting a request into the log. The other members decode it before they vote.
func ExampleNewKeyRequest() {
	const name = "releases"
	if err := keys.CheckName(name); err != nil {
		log.Fatal(err)
	}
	request, err := keys.ParseRequest(keys.NewKeyRequest(name, keys.Bitcoin))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(request.Action == keys.NewKey, request.Name)
	// Output: true releases
}
