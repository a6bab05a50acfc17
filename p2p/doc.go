// Package p2p carries frames between federation members over libp2p. It uses TCP or WebSocket with Noise and yamux,
// plus QUIC if the operator enables it. See docs/development/adr/0015-libp2p-host-and-dht.md for why it assembles its
// own host and DHT server instead of using libp2p's defaults.
//
// A frame is a single opaque message. It's sent on a channel, such as "echo/1", which tells the receiver which protocol
// it belongs to (see [Channels]). Delivery is best effort, and ordered within a stream. Frames are lost if a connection
// breaks or a queue fills up; package protocols/acked adds reliable delivery on top.
//
// Start a node with [New], send with [Host.Send] and receive from [Host.Events]. In this package, a member is any peer
// listed in [Config.Members] or passed to [Host.SetMembers]. A member is "up" while it's connected and has shown that
// it also considers this node a member. This layer and the ones above it are specified in docs/spec/transport.md.
//
// This package is a building block of package frostfed, and its API may change.
//
// # Goroutines
//
//   - Each member has a supervisor, which dials with backoff while the member is disconnected and sends heartbeats
//     while it's connected (supervisor.go, absence.go, heartbeat.go).
//   - For each member and protocol, there's a bounded queue with one long-lived outbound stream, a writer that runs
//     while frames are queued, and a reader for the stream the member opened (writer.go, reader.go). Streams are
//     one-way, so there's no tie to break when two members open them at the same time.
//   - The overlay's writer alternates between frame sources, and keeps their frames from filling the connection's
//     buffers (forward.go).
//   - A single dispatcher delivers the members' events round-robin, so a member that floods this node only delays
//     its own events (events.go).
//
// The node finds members' addresses starting from a single seed node (internal/discovery). Addresses are only hints:
// the Noise handshake authenticates the peer ID, and the member list determines what the peer is allowed to do. It then
// connects directly, through a relay or by hole punching (internal/reach). With Config.PublicNetwork, the node uses the
// IPFS DHT and relays (public.go).
//
// # Wire format
//
// A stream's protocol ID is "/frostfed/" followed by the channel, for example /frostfed/echo/1. A frame is a 4-byte
// big-endian length between 1 and [MaxFrame], followed by that many bytes. See heartbeat.go for the heartbeat format.
//
// # Access control
//
// Any peer with an Ed25519 identity can connect, use identify, the DHT and AutoNAT, and relay a small amount of traffic
// through this node. If a non-member opens a stream on a members-only protocol, it's reset with StreamGated before
// anything is read. However, any peer can send a query, which is a single rate-limited request with one response. Nodes
// use queries to create a federation or to catch up on membership changes they missed (queries.go).
//
// Members and seed nodes have a dedicated quota of connections, streams and memory that other peers can't exhaust
// (quotas.go). Founders don't know each other yet and seed nodes have no members, so both use a lobby instead: a fixed
// number of places for inbound connections, shared fairly among IP ranges (lobby.go, seed.go).
//
// # Running on the application's own host
//
// If Config.Host is set, this package registers its stream handlers on that host, all under /frostfed/, and protects
// connections to members and seed nodes in the host's connection manager. [Host.Close] undoes both and leaves the host
// running. The package only closes a connection if the member on the other end has stopped responding or restarted.
//
// The package still rejects streams from non-members, limits each member's rate and queues, and limits queries from
// non-members. The application is responsible for:
//
//   - Listening, transports and encryption. Members that use the built-in host need TCP, Noise and yamux.
//   - Limiting connections, streams and memory. With libp2p's default resource manager, any peer can exhaust the
//     limits and lock members out, so add the members to its allowlist. Each member needs about 16 streams.
//   - Rejecting expensive identities such as large RSA keys, and not dialing private addresses from the DHT.
//   - NAT traversal: port mapping, AutoNAT, relays and hole punching. By default, libp2p waits a minute for an
//     unresponsive relay before trying another; see DialTimeout in its circuitv2/client package.
//
// # Not guaranteed
//
//   - A frame may be lost even if [Host.Send] accepted it.
//   - Frames on different protocols may be reordered.
//   - A peer's first [Frame] may arrive before its [PeerUp].
//   - A peer that's up for less than a round trip may not be reported.
package p2p
