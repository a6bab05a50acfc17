package setupcode_test

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/protocols/setupcode"
	"github.com/frostfed/frostfed/protocols"
)

// ParseCode tolerates lower case, spaces and look-alike letters, and its checksum detects a mistyped character.
func ExampleParseCode() {
	// A real code contains the session host's fingerprint and a random password.
	code := setupcode.Code{Host: protocols.Fingerprint{1, 2, 3, 4, 5, 6, 7, 8}, Password: "\x09\x0a\x0b\x0c\x0d"}
	fmt.Println(code)

	parsed, err := setupcode.ParseCode("o4lo 6io5 0r3g g28a 1c60 vyep")
	fmt.Println("same code:", err == nil && parsed == code)

	_, err = setupcode.ParseCode("0410-6105-0R3G-G28A-1C60-VYFP")
	fmt.Println("typo detected:", errors.Is(err, setupcode.ErrCode))
	// Output:
	// 0410-6105-0R3G-G28A-1C60-VYEP
	// same code: true
	// typo detected: true
}
