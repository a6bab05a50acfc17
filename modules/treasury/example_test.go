package treasury_test

import (
	"fmt"
	"log"

	"github.com/frostfed/frostfed/modules/treasury"
)

// A member cancels a payout by putting a request into the log. The other members decode it before they vote.
func ExampleDropRequest() {
	body, err := treasury.DropRequest("invoice-42")
	if err != nil {
		log.Fatal(err)
	}
	request, err := treasury.ParseRequest(body)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(request.Action == treasury.Drop, request.Reference)
	// Output: true invoice-42
}
