// Package setupcode lets founders agree on a charter over the network, without exchanging files.
//
// One founder, the starter, chooses a [membership.Plan] and reads out a short setup [Code], which the others type in.
// Each founder runs a [Founder]. The starter also runs the [Session], which all founders poll.
//
//  1. Each founder sends its card and a commitment to a random nonce.
//  2. Once everyone has joined, the charter is fixed. Each founder waits until it has all the cards and commitments,
//     and only then reveals its nonce.
//  3. Each founder derives an eight-digit verification code from the charter and all the nonces. The operators compare
//     it over a trusted channel, such as a phone call.
//  4. Once every operator has confirmed the verification code, each founder adopts the charter.
//
// The setup code keeps outsiders out. The verification code is a short authentication string, as in ZRTP (RFC 6189),
// and protects the founders from each other and from anyone who has learned the setup code. A man in the middle has to
// commit to what it shows each founder before learning that founder's nonce, so two founders' verification codes match
// with probability 10^-8 per round, regardless of the attacker's computing power. Comparing eight digits of the
// federation ID wouldn't be safe, because a malicious founder could grind cards until two different charters had the
// same digits.
//
// Session and Founder are pure state machines. The caller must carry their messages over connections that authenticate
// the peer IDs of both ends.
package setupcode
