// Package bounds defines the maximum memory and CPU time that other nodes can make a member use. Tests in the packages
// that enforce the limits generate the worst-case load, measure it, and fail if it exceeds these bounds.
//
// CPU time is measured in Ed25519 signature verifications, so that the bounds hold on any machine. One verification
// takes 0.04 ms on a 2024 CPU.
package bounds

import (
	"fmt"
	"strings"
	"time"

	"github.com/frostfed/frostfed/internal/server/httpd"
)

const (
	// MemberConnection is how much memory one member can make another use for frames, in bytes.
	MemberConnection = 64 << 20
	// MemberInbox is the part of that memory that is queued for the event loop (spec timing-7).
	MemberInbox = 6 << 20
	// MemberFrames is the sustained work that one member can cause on the overlay, in signature verifications per
	// second.
	MemberFrames = 1_300

	// NonMembersMemory and NonMembersWork bound the combined load that all non-member peers can put on a member of a
	// five-member federation.
	NonMembersMemory = 160 << 20
	NonMembersWork   = 20_000

	// HTTPMemory is how much memory one HTTP listener's anonymous connections can use, in bytes, excluding large
	// responses.
	HTTPMemory = 96 << 20
	// HTTPConnectionWork is the CPU time for one anonymous HTTP connection, excluding rate-limited work.
	HTTPConnectionWork = 2 * time.Millisecond
)

// Table returns the bounds in Markdown.
func Table() string {
	var b strings.Builder
	b.WriteString("| who | what | at most | measured by |\n|---|---|--:|---|\n")
	row := func(who, what string, most int, unit, test string) {
		fmt.Fprintf(&b, "| %s | %s | %d %s | %s |\n", who, what, most, unit, test)
	}
	row("one member", "memory for its connections and its unread frames",
		MemberConnection>>20, "MiB", "p2p: TestMemoryOfOneMember")
	row("one member", "work for the frames that it sends on the overlay",
		MemberFrames, "checks/s", "internal/protocols/overlay: TestWorkOfOneMember")
	row("all non-members", "memory", NonMembersMemory>>20, "MiB", "p2p: TestMemoryOfNonMembers")
	row("all non-members", "work", NonMembersWork, "checks/s", "p2p: TestWorkOfNonMembers")
	return b.String()
}

// HTTPTable returns the bounds for one HTTP listener's anonymous clients in Markdown.
func HTTPTable() string {
	var b strings.Builder
	b.WriteString("| what | one address | all addresses | measured by |\n|---|--:|--:|---|\n")
	row := func(what, one, all, test string) { fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", what, one, all, test) }
	mib := func(n int) string { return fmt.Sprintf("%d MiB", n>>20) }
	one, all := fmt.Sprintf("1/%d of a core", httpd.ClientDivisor), fmt.Sprintf("1/%d of a core", httpd.AllDivisor)
	const fair = "what other addresses leave free"
	row("connections", fair, fmt.Sprintf("2 × %d", httpd.MaxAnonymous),
		"internal/server/httpd: TestOneAddressOnlyDisplacesItsOwnConnections")
	row("memory for connections and requests", fair, mib(HTTPMemory),
		"internal/server/access: TestMemoryOfAnonymousClients")
	row("memory for unread responses, in each queue", fair, mib(httpd.MaxUnread),
		"internal/server/httpd: TestUnreadResponsesAreBounded")
	row("time for TLS handshakes and HTTP/2 frames", one, "2 × "+all,
		"internal/server/access: TestWorkOfAnonymousClients")
	row("time for handlers, in each queue", one, all, "internal/server/httpd: TestPacedWorkKeepsToItsFractionOfTheTime")
	each := fmt.Sprintf("%d ms each", HTTPConnectionWork.Milliseconds())
	row("other time for a connection", each, each, "internal/server/access: TestWorkOfOneConnection")
	return b.String()
}

// An idle member of a 16-member federation sends at most this many bytes a day, including TCP and IP headers.
const (
	Idle           = 50_000_000
	IdleWithAbsent = 60_000_000 // while five members are down
	IdleCore       = 4_000_000  // the part of either bound that the core's frames may use
)
