package keys

import "github.com/frostfed/frostfed/protocols/module"

// This file defines the module's events. In addition, the module and the reactor emit an *evidence.Evidence whenever
// they find proof of misbehavior.

// CeremonyStarted reports a new ceremony, which replaces any that was already running.
type CeremonyStarted struct {
	Number uint64

	// Key describes the key being generated.
	Key KeygenRequest

	// Participants are the nodes that receive shares.
	Participants []module.MemberID

	// Skipped lists the participants that the ceremony doesn't wait for (spec keys-12).
	Skipped []module.MemberID

	// Inherited is the number of keys being reshared to the participants.
	Inherited int
}

// DealerConvicted reports that a complaint proved a dealing to be invalid (spec keys-4).
type DealerConvicted struct {
	Ceremony uint64
	Dealer   module.MemberID
}

// KeyCreated reports that a key has become live. It isn't usable yet.
type KeyCreated struct{ Key Key }

// KeyUsable reports that the committee has signed with a new key (spec keys-6).
type KeyUsable struct{ Key Key }

// KeyRetired reports that the operators have retired a key (spec keys-8).
type KeyRetired struct{ Key Key }
