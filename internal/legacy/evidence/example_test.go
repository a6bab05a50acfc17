//go:build legacy

package evidence_test

import (
	"fmt"
	"log"
	"os"

	"github.com/frostfed/frostfed/internal/legacy/evidence"
)

// A stranger verifies a file, and compares the federation ID with the one that it knows.
func Example() {
	file, err := os.ReadFile("testdata/bad_share.pem")
	if err != nil {
		log.Fatal(err)
	}
	e, err := evidence.Parse(file)
	if err != nil {
		log.Fatal(err)
	}
	verdict, err := e.Verify()
	if err != nil {
		log.Fatal(err) // it convicts nobody
	}
	fmt.Println("federation", verdict.Federation)
	fmt.Println(verdict.Name, verdict.Words)
	// Output:
	// federation 8bac54abc54dc7041ff684386e48deb62890113f728857566946fec18e6596c5
	// dave dealt a share that does not fit its commitments, in session fac74df082e334d13143810f24fe9d5a181ee911da7b191527fe77a085a80688 of a key generation
}
