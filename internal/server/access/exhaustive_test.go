package access

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// shop returns the newest token with that name.
func (m *model) shop() *issuedSecret { return m.current["shop"] }

// session returns the newest session's latest secret.
func (m *model) session() *issuedSecret {
	for _, s := range slices.Backward(m.secrets) {
		if s.isSession {
			return s
		}
	}
	return nil
}

func (m *model) useAll() {
	for _, s := range m.secrets {
		m.use(s)
	}
}

// summary returns the state of the model and the server, without the random names and secrets.
func (m *model) summary() any {
	var parts []any
	for _, s := range m.secrets {
		isCurrent := m.current[s.name] == s
		parts = append(parts, s.access, s.state(), time.Until(s.expires), s.isFromDisk, isCurrent, len(s.calls) > 0,
			m.approving[s.name] != nil, s.isRevocationUnsaved)
	}
	for _, token := range m.server.tokens.list() {
		parts = append(parts, token.AccessLevel, token.State)
	}
	return parts
}

// TestEverySequenceOfCredentials checks Access in docs/library/api.md: a credential works at its own level until it
// ends and never again, and a revocation only succeeds once its approvals have been taken back (rule signer-18).
func TestEverySequenceOfCredentials(t *testing.T) { synctest.Test(t, testEverySequenceOfCredentials) }

func testEverySequenceOfCredentials(t *testing.T) {
	type world = *model
	var steps []exhaust.Step[world]
	add := func(name string, when func(world) bool, do func(world)) {
		steps = append(steps, exhaust.Step[world]{Name: name, When: when, Do: func(m world) {
			do(m)
			m.check()
		}})
	}

	// The operator can replace the shop's token with a weaker one.
	replaceShop := func(m world) { m.create("shop", propose, 2*time.Hour) }
	add("replace shop", nil, replaceShop)
	add("replace shop on a broken disk", nil, func(m world) { m.withBrokenDisk(func() { replaceShop(m) }) })
	add("log in", nil, func(m world) { m.redeem(m.session()) })
	add("use everything", nil, world.useAll)
	add("restart", nil, world.restart)

	credentials := []struct {
		name     string
		secret   func(world) *issuedSecret
		approval func() connect.AnyRequest
	}{
		{"shop", world.shop, func() connect.AnyRequest { return connect.NewRequest(new(pb.CreateProposalRequest)) }},
		{"the session", world.session, func() connect.AnyRequest {
			return connect.NewRequest(&pb.AnswerSigningRequestRequest{Answer: pb.Verdict_ANSWER_APPROVE})
		}},
	}
	for _, c := range credentials {
		revoke := func(m world) { m.revoke(c.secret(m).name) }
		isKnown := func(m world) bool { return m.refusal(c.secret(m)) != errUnknown.text }
		isValid := func(m world) bool { return m.refusal(c.secret(m)) == "" }
		canApprove := func(m world) bool { return isKnown(m) && m.approving[c.secret(m).name] == nil }

		add(c.name+" starts to approve", canApprove, func(m world) { m.beginApproval(c.secret(m), c.approval()) })
		add(c.name+" logs out", isValid, func(m world) { m.logOut(c.secret(m)) })
		add(c.name+" expires", nil, func(m world) { m.waitUntil(c.secret(m).expires) })
		add("revoke "+c.name, nil, revoke)
		add("revoke "+c.name+" on a broken disk", nil, func(m world) { m.withBrokenDisk(func() { revoke(m) }) })
		add("revoke "+c.name+" with a slow log", nil, func(m world) {
			m.isLogSlow = true
			revoke(m)
			m.isLogSlow = false
		})
	}

	dir := t.TempDir()
	stopLast := func() {}
	defer func() { stopLast() }()
	search := exhaust.Search[world]{
		Start: func(fatalf exhaust.Fatalf) world {
			stopLast()
			m := &model{t: t, fatalf: fatalf, dir: dir, current: make(map[string]*issuedSecret)}
			m.must(os.RemoveAll(filepath.Join(dir, TokenFile)))
			m.start()
			stopLast = m.stop

			m.create("shop2", approve, 24*time.Hour, "keys/ca")
			m.create("shop", admin, time.Hour)
			m.openSession(approve)
			return m
		},
		Steps: steps,
		Probes: []exhaust.Step[world]{
			{Name: "try everything before and after a restart", Do: func(m world) {
				m.tryAllSecrets()
				m.restart()
				m.tryAllSecrets()
			}},
			{Name: "revoke shop and the session during a call", Do: func(m world) {
				m.useAll()
				m.revoke("shop")
				m.revoke(m.session().name)
				m.check()
				m.restart()
				m.use(m.shop())
			}},
			{Name: "replace shop when it expires during a call", Do: func(m world) {
				m.useAll()
				m.waitUntil(m.shop().expires)
				m.check()
				replaceShop(m)
				m.restart()
				m.tryAllSecrets()
			}},
		},
		State: world.summary,
	}
	search.Run(t, level.Pick(2, 3, 4))
}
