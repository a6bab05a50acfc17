package cli

import (
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/protocols/membership"
)

// ReadCharterFile reads and verifies the charter in a file.
func ReadCharterFile(a *App, path string) (*membership.Charter, error) {
	text, err := a.ReadText(path, MaxSetupFile)
	if err != nil {
		return nil, err
	}
	charter, err := membership.ParseCharter(text)
	if err != nil {
		return nil, Hinted(fmt.Errorf("%s: %w", path, err), "get an unchanged copy of a member's charter.toml")
	}
	return charter, nil
}

// MaxSetupFile bounds a card, a charter or an invitation.
const MaxSetupFile = 1 << 20

// ReadCardFile reads and verifies the card in a file.
func ReadCardFile(a *App, path string) (*membership.Card, error) {
	text, err := a.ReadText(path, MaxSetupFile)
	if err != nil {
		return nil, err
	}
	card, err := membership.ParseCard(string(text))
	if err != nil {
		return nil, Hinted(fmt.Errorf("%s: %w", path, err), "its owner makes the file with 'frostfed admin card'")
	}
	return card, nil
}

// FingerprintLine gives the fingerprint of an invitation, which its sender and its receiver compare.
func FingerprintLine(invitation *membership.Invitation) string {
	return fmt.Sprintf("Committee %d has the fingerprint %s.", invitation.Number, invitation.Fingerprint())
}

// maxCardText bounds a file that holds one card.
const maxCardText = 64 << 10

// CardArgument reads a card that is given as text, or as the name of a file.
func CardArgument(a *App, arg string) (*membership.Card, error) {
	text := []byte(arg)
	isCardText := strings.HasPrefix(arg, "frostcard") && strings.Contains(arg, ":")
	if !isCardText {
		var err error
		if text, err = a.ReadText(arg, maxCardText); err != nil {
			return nil, err
		}
	}

	card, err := membership.ParseCard(strings.TrimSpace(string(text)))
	if err != nil {
		return nil, Hinted(err, "ask the newcomer for the whole line that 'frostfed admin card' prints")
	}
	return card, nil
}
