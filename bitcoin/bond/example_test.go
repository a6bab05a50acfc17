package bond_test

import (
	"encoding/hex"
	"fmt"
	"log"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin/bond"
)

// This script lets the owner spend a bond alone once the bond is 100 blocks old. The delay is printed in hexadecimal.
func ExampleOwnerLeaf() {
	owner, _ := hex.DecodeString("f9308a019258c31049344f85f89d5229b531c845836f99b08601f113bce036f9")
	leaf, err := bond.OwnerLeaf([32]byte(owner), 100)
	if err != nil {
		log.Fatal(err)
	}
	text, err := txscript.DisasmString(leaf)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(text)
	// Output:
	// f9308a019258c31049344f85f89d5229b531c845836f99b08601f113bce036f9 OP_CHECKSIGVERIFY 64 OP_CHECKSEQUENCEVERIFY
}
