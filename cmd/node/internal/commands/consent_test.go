package commands

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/consent"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// A consentWalk takes random steps as Bob, using only CLI commands and the IDs they print. Signing needs both him and
// Alice, who only approves at the end of a round.
type consentWalk struct {
	t          *testing.T
	cluster    *frostfedtest.Cluster
	rng        *rand.Rand
	alice, bob terminal
	model      consent.Model
	hers, his  []consent.Request // Alice's and Bob's requests in this round
}

func (w *consentWalk) open(at terminal, content, flags string) consent.Request {
	o := at.run("sign message "+content+" --key k --no-wait"+flags, cli.ExitOK)
	return consent.Request{ID: at.capture(o.stdout, `^request +(\w+)`), Content: content}
}

func (w *consentWalk) pick(requests []consent.Request) consent.Request {
	return requests[w.rng.IntN(len(requests))]
}

// step takes a step if the model allows it, then compares Bob's list with the model.
func (w *consentWalk) step(name string) {
	r := w.pick(w.hers)
	w.t.Log(name)

	switch name {
	case "approve":
		w.approve(r)
	case "open":
		if !w.model.IsBarred(r) {
			r = w.open(w.bob, r.Content, "")
			w.his = append(w.his, r)
			w.model.Approve(consent.Approval{Request: r})
		}
	case "cancel":
		if len(w.his) > 0 {
			r = w.pick(w.his)
			w.bob.run("sign cancel "+cli.Short(r.ID), cli.ExitOK, "^state +canceled", "may already exist")
			w.model.Cancel(r)
		}
	case "reject":
		w.reject(slices.Concat(w.hers, w.his))
	case "reject-withheld":
		w.cluster.Stop("alice")
		w.cluster.Restart("bob")
		w.checkList()
		w.reject(w.hers)
		w.cluster.Start("alice")
	case "pause":
		w.bob.run("admin pause", cli.ExitOK)
		w.model.SetPaused(true)
	case "resume":
		w.bob.run("admin resume --yes", cli.ExitOK)
		w.model.SetPaused(false)
	}

	w.checkList()
}

// approve has Bob approve r, which must fail if he's paused or has rejected its content.
func (w *consentWalk) approve(r consent.Request) {
	w.bob.until("sign show "+r.ID, "^digest ")
	result := w.bob.exec("y\n", "proposal approve "+cli.Short(r.ID))

	switch {
	case w.model.IsRejected(r):
		result.want(w.t, cli.ExitRefused, "already refused")
	case w.model.IsPaused():
		result.want(w.t, cli.ExitError, "is paused")
	default:
		result.want(w.t, cli.ExitOK)
		w.model.Approve(consent.Approval{Request: r})
	}
}

// reject rejects the first request that has a listed approval, and sometimes lifts the rejection again.
func (w *consentWalk) reject(requests []consent.Request) {
	i := slices.IndexFunc(requests, func(r consent.Request) bool { return slices.Contains(w.model.IDs(), r.ID) })
	if i < 0 {
		return
	}

	r := requests[i]
	if slices.Contains(w.hers, r) {
		w.bob.run("sign cancel "+cli.Short(r.ID), cli.ExitError, "hint: .*proposal reject "+r.ID+".*admin pause")
	}
	w.bob.run("proposal reject "+cli.Short(r.ID), cli.ExitOK, `may\salready\sexist`)
	w.model.Reject(r)

	if w.rng.IntN(2) == 0 {
		w.bob.run("proposal approve --override --yes "+r.ID, cli.ExitOK)
		w.model.Override(r)
	}
}

var countingApproval = regexp.MustCompile(`(?m)^\w+ .* active until`)

func (w *consentWalk) checkList() {
	list := w.bob.run("sign list", cli.ExitOK).stdout
	got := xslices.Map(countingApproval.FindAllString(list, -1), cli.Short)
	slices.Sort(got)
	if want := xslices.Map(w.model.IDs(), cli.Short); !slices.Equal(got, want) {
		w.t.Fatalf("active approvals = %v, want %v:\n%s", got, want, list)
	}
}

// finish has Alice approve her requests, and checks that exactly those the model allows are signed. If bobPausesOffline
// is set, she approves while Bob's node is stopped, and he pauses it before restarting it.
func (w *consentWalk) finish(bobPausesOffline bool) {
	for _, r := range w.hers {
		w.alice.until("sign show "+r.ID, "^digest ")
	}

	if bobPausesOffline {
		w.cluster.Stop("bob")
		noDaemon := w.bob.run("proposal reject "+w.hers[0].ID, cli.ExitNotReady)
		w.bob.followHint(noDaemon)
		w.model.SetPaused(true)
	}
	for _, r := range w.hers {
		w.alice.run("proposal approve --yes "+r.ID, cli.ExitOK)
	}
	if bobPausesOffline {
		w.cluster.Start("bob")
	}

	for _, r := range w.hers {
		w.alice.until("sign show "+r.ID, w.outcome(r))
	}
	for _, r := range w.hers {
		o := w.alice.run("sign cancel "+r.ID+" --json", cli.ExitOK)
		if isSigned := strings.Contains(o.stdout, "STATE_SIGNED"); isSigned != w.model.Allows(r) {
			w.t.Fatalf("request %.12s: signed = %t, want %t", r.ID, isSigned, w.model.Allows(r))
		}
	}
}

// outcome returns the pattern that Alice's request should match once Bob has decided.
func (w *consentWalk) outcome(r consent.Request) string {
	switch {
	case w.model.Allows(r):
		return "^state +signed"
	case w.model.IsPaused():
		return "^state +signed|^bob +(refuse|retry later .*(pause|resume))"
	}
	return "^state +signed|^bob +(refuse|retry later +waiting for the operator)"
}

// TestCommandsSignAndListExactlyWhatHasConsent compares approvals, rejections, cancellations and pauses with a model.
// It checks rules signer-17, signer-18, signer-20 and signer-21.
func TestCommandsSignAndListExactlyWhatHasConsent(t *testing.T) {
	level.Need(t, level.CI)
	// Carol never answers, so that Bob's rejection alone does not end a request.
	c := newCluster(t, 3, frostfedtest.WithValidator(nil), frostfedtest.WithNames("alice", "bob", "carol"))
	c.EnsureKey("k", frostfed.WithSuite(frostfed.Ed25519))
	all := terminalsOf(t, c)
	w := &consentWalk{t: t, cluster: c, rng: rand.New(rand.NewPCG(1, 0)), alice: all[0], bob: all[1]}
	token := w.alice.run("admin token create a --access propose", cli.ExitOK).stdout
	asProposer := " --token-file " + w.alice.file(token)

	// Listing a step several times makes it more likely.
	steps := strings.Fields("approve approve open open cancel cancel cancel reject reject-withheld pause resume")
	for round := range level.Pick(0, 16, 100) {
		w.hers, w.his = nil, nil
		for _, content := range []string{"a", "a", "b"} {
			w.hers = append(w.hers, w.open(w.alice, fmt.Sprint(content, round), asProposer))
		}

		w.step("resume")
		w.step("approve")
		for range 5 {
			w.step(steps[w.rng.IntN(len(steps))])
		}
		w.finish(round%4 == 3)
	}
}

// A proposer can find two requests with the same short ID and withhold the approved one.
func TestShortIDCollisionDoesNotDivertARejection(t *testing.T) {
	short := strings.Repeat("a", 12)
	approved, twin := short+strings.Repeat("1", 52), short+strings.Repeat("2", 52)
	member := responses{"ListSigningRequests": &pb.ListSigningRequestsResponse{
		SigningRequests: []*pb.SigningRequest{{Name: "signingRequests/" + twin}},
		Approvals: []*pb.SigningApproval{
			{SigningRequest: "signingRequests/" + approved, ExpireTime: timestamppb.Now()},
		},
	}}

	member.execute(t, "", "proposal reject "+short).want(t, cli.ExitError, approved+" or "+twin+".*admin pause")
}
