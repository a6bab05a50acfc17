// Package p2p carries frames between the members of a federation over libp2p:
// TCP, Noise and yamux, and QUIC where the operator asks for it.
//
// A frame is an opaque body on a protocol of package protocols. Delivery is best
// effort and in order per stream; frames are lost when a connection breaks or a
// queue is full. Reliability is the business of protocols/acked, above.
//
// # What runs
//
//   - For each member one keeper goroutine: it dials with back-off while there
//     is no connection and sends heartbeats while there is one (keeper.go, absence.go, heartbeat.go).
//   - For each member and protocol one writer with a bounded queue and one
//     long-lived outbound stream, and one reader on the stream that the member
//     opened (writer.go, reader.go). Nobody writes on a stream opened by the
//     other side, so no tie-break is needed and a lost direction is visible.
//   - One dispatcher that takes events from the members in turn, so that a
//     member that floods delays only itself (events.go).
//
// Package find knows where a member is: one seed address is enough to find every one.
// Its answers are hints: the Noise handshake proves the peer ID, and the member list
// decides what it may do. Package reach makes the way there: directly, through a relay,
// or through a hole in the NATs between. With Config.PublicNetwork the DHT and the relays are those of IPFS
// (public.go).
//
// # On the wire
//
// Stream protocol IDs are "/frostfed/" + protocol, for example
// /frostfed/echo/3. A frame is a 4-byte big-endian length, then that many bytes,
// 1 to MaxFrame. The heartbeat is described in heartbeat.go.
//
// # Who may do what
//
// Anyone with an Ed25519 identity may connect, identify, use the DHT, relay a
// little through us and ask us to dial it back.
// Streams of member protocols opened by anyone else are reset with code
// StreamGated before one byte of them is read. Anyone may ask what the federation
// publishes, and apply to join it, under limits of their own (strangers.go).
// Members and seeds have connections, streams and memory that strangers cannot use up
// (quotas.go). Founders, who do not know each other yet, have a lobby instead (lobby.go),
// and so has a seed, to which everybody is a stranger (seed.go).
//
// # On the application's own host
//
// With Config.Host this package adds its stream handlers to that host, all under /frostfed/, and protects the
// connections to members and seeds in the host's connection manager. Close undoes both and leaves the host running.
// A connection is closed only if the member at its other end has stopped answering or has restarted.
//
// These protections still hold: streams of non-members are refused, each member has a bounded rate and queue, and
// questions of strangers are limited. These are the application's job:
//
//   - Listening, transports and encryption. Members that use our host speak TCP, Noise and yamux.
//   - Limits on connections, streams and memory. Under libp2p's default resource manager, strangers can use up the
//     limits and keep members out. Put the members on its allow list. Each member needs about 16 streams.
//   - Refusing expensive identities, such as large RSA keys, and refusing to dial private addresses that the DHT names.
//   - Getting through NATs: port mapping, AutoNAT, relays and hole punching.
//
// # Not guaranteed
//
// That PeerUp precedes the first Frame of a peer, that a peer which is up for less
// than a round trip is reported, that two frames on different protocols keep their
// order, that a frame accepted by Send arrives.
package p2p
