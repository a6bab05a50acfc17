package wan

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
	"github.com/frostfed/frostfed/protocols"
)

// pollEvery is the timing resolution for states that the API has no event for.
const pollEvery = 10 * time.Millisecond

// joiner is the site and name of the member that joins later.
const joiner = "new"

// A federation is a set of daemons with public addresses and default network settings.
type federation struct {
	*daemons.Federation // members are in leader order
	lab                 *natlab.Lab
	results             *table
	scratch, rpc        string // the directory for all data, and the address of the Bitcoin node

	started   time.Time // when the first daemon was started
	threshold int
	key       *pb.Key // the latest application key
	serial    int     // makes names and messages unique
}

// newFederation creates a federation. It returns once all members are connected directly and the log is advancing.
func newFederation(t *testing.T, n int, results *table) *federation {
	f := &federation{Federation: &daemons.Federation{T: t}, results: results}
	sites := []natlab.Site{{Name: joiner, V4: natlab.Public}}
	for i := range n {
		sites = append(sites, natlab.Site{Name: fmt.Sprint("m", i), V4: natlab.Public})
	}

	scratch, err := os.MkdirTemp(os.Getenv(scratchEnv), "")
	must.Do(f.T, err)
	oneWay := rtt / 2
	if *noDelay {
		oneWay = 0
	}
	f.lab, err = natlab.New(filepath.Base(scratch)[:4], oneWay, sites...)
	must.Do(f.T, err)
	t.Cleanup(func() { must.Do(f.T, f.lab.Close()) })

	f.scratch = scratch
	f.rpc = f.startNode(filepath.Join(scratch, "bitcoin"))
	for _, site := range sites[1:] {
		f.Members = append(f.Members, f.enroll(site.Name))
	}
	f.CreateByFiles()

	f.started = time.Now()
	for _, m := range f.Members { // one after the other, as their operators would start them
		m.Start()
		kit.Eventually(t, m.Name+" answers", func(ctx context.Context) error {
			_, err := m.API.ListMembers(ctx, new(pb.ListMembersRequest))
			return err
		})
	}
	f.awaitConnections()
	f.poll("the first member is healthy", func(ctx context.Context) (bool, error) {
		f.rest() // polling often would add to the load
		health, err := f.Members[0].API.CheckHealth(ctx, new(pb.CheckHealthRequest))
		return health.GetHealthy(), err
	})
	f.AwaitHealth()

	status, err := f.Members[0].API.GetStatus(t.Context(), new(pb.GetStatusRequest))
	must.Do(f.T, err)
	f.threshold = int(status.Committee.Threshold)
	f.Members = xslices.Map(status.Committee.Members, func(ref *pb.MemberRef) *daemons.Member {
		return f.Members[slices.IndexFunc(f.Members, func(m *daemons.Member) bool { return m.Name == ref.DisplayName })]
	})
	return f
}

// enroll creates the data directory for the member at a site.
func (f *federation) enroll(name string) *daemons.Member {
	echo, err := exec.LookPath("echo") // a validator that takes almost no time
	must.Do(f.T, err)
	program := filepath.Join(os.Getenv(scratchEnv), "frostfed")
	m := daemons.NewMember(f.T, program, name, filepath.Join(f.scratch, name))
	host := f.lab.Host(name)
	m.StartBy = func(cmd *exec.Cmd) error { return startOrdinary(host, cmd) }

	address := fmt.Sprintf("/ip4/%s/tcp/9470", host.V4)
	m.Init(f.Node, f.rpc, "--listen", address, "--announce", address) // This runs outside the member's namespace.
	m.Configure("policy.validator", fmt.Sprintf(`['%s', '{"allow":true}']`, echo))
	return m
}

// startNode starts the Bitcoin node on the backbone, where its traffic is neither delayed nor counted. It returns the
// address that members reach it at, which is a proxy because the node only serves its own machine.
func (f *federation) startNode(dir string) string {
	backbone := f.lab.Backbone
	f.Node = &kit.Bitcoin{
		Binary:  os.Getenv(bitcoinEnv),
		Dir:     dir,
		Addr:    "127.0.0.1:18443",
		StartBy: backbone.Start,
		Dial:    backbone.DialContext,
		Conf:    []string{"rpcworkqueue=256"},
	}
	f.Node.Prepare(f.T)
	f.StartNode()
	address := net.JoinHostPort(backbone.V4.String(), "18443")
	backbone.Forward(f.T, address, backbone, f.Node.Addr)
	return address
}

// waitTimeout limits one operation. It grows with the federation, because all daemons share this machine's CPUs.
func (f *federation) waitTimeout() time.Duration {
	return kit.WaitTimeout * time.Duration(1+len(f.Members)/6)
}

// context limits one operation.
func (f *federation) context() context.Context {
	ctx, cancel := context.WithTimeout(f.T.Context(), f.waitTimeout())
	f.T.Cleanup(cancel)
	return ctx
}

// checkConnections returns an error unless a member is connected directly to the other running members, and only to
// them.
func (f *federation) checkConnections(ctx context.Context, m *daemons.Member) error {
	list, err := m.API.ListMembers(ctx, &pb.ListMembersRequest{PageSize: protocols.MaxMembers})
	direct := 0
	for _, other := range list.GetMembers() {
		if other.Reachability == pb.Member_REACHABILITY_DIRECT {
			direct++
		}
	}
	if want := len(f.Running()) - 1; err == nil && direct != want {
		err = fmt.Errorf("got %d direct connections, want %d", direct, want)
	}
	return err
}

func (f *federation) awaitConnections() {
	f.T.Helper()
	f.Await("the member is connected", f.checkConnections)
}

// sent returns the bytes that the running members have sent so far.
func (f *federation) sent() int64 {
	var bytes int64
	for _, m := range f.Running() {
		bytes += f.lab.Sent(m.Name)
	}
	return bytes
}

// poll returns the time at which a condition first holds.
func (f *federation) poll(what string, holds func(context.Context) (bool, error)) time.Time {
	f.T.Helper()
	ctx := f.context()
	tick := time.Tick(pollEvery)
	for {
		ok, err := holds(ctx)
		if ok {
			return time.Now()
		}
		if ctx.Err() != nil {
			f.T.Fatalf("timed out after %v waiting until %s: %v", f.waitTimeout(), what, err)
		}
		<-tick
	}
}

// A ballot is an open proposal that needs one more vote.
type ballot struct {
	proposal *pb.Proposal
	last     *daemons.Member // the member that hasn't voted yet
}

// open has the first t members open proposals and cast all votes but one. They take turns voting last.
func (f *federation) open(proposals ...*pb.Proposal) []ballot {
	f.T.Helper()
	ctx := f.context()
	t := f.threshold
	ballots := make([]ballot, len(proposals))
	errs := make([]error, len(proposals)*t)

	var wg sync.WaitGroup
	for i, p := range proposals {
		voter := func(j int) *daemons.Member { return f.Members[(i+j)%t] }
		wg.Go(func() {
			p, err := voter(1).API.Approve(ctx, &pb.ApproveRequest{Proposal: p})
			ballots[i] = ballot{p, voter(0)}
			errs[i*t] = err
			for j := 2; j < t && err == nil; j++ {
				wg.Go(func() { errs[i*t+j] = vote(ctx, voter(j), p) })
			}
		})
	}
	wg.Wait()

	must.Do(f.T, errors.Join(errs...))
	f.rest()
	return ballots
}

// vote waits for a proposal to reach a member, and returns once the member's vote for it is in the log.
func vote(ctx context.Context, m *daemons.Member, p *pb.Proposal) error {
	tick := time.Tick(rtt)
	for {
		_, err := m.API.GetProposal(ctx, &pb.GetProposalRequest{Name: p.Name})
		if err == nil || ctx.Err() != nil {
			break
		}
		<-tick
	}

	_, err := m.API.Approve(ctx, &pb.ApproveRequest{Name: p.Name, Kind: p.Kind})
	return err
}

// rest lets the last messages of an operation arrive, so that the next operation finds the log idle.
func (f *federation) rest() { <-time.After(2 * rtt) }

// newKey generates an application key, with double-sign protection if isProtected is set. Both times start when the
// last voter applies the approval, which is when it deals. They end when that member has the certified key in its log,
// and when the key is usable there.
func (f *federation) newKey(isProtected bool) (recorded, usable time.Duration) {
	f.T.Helper()
	return f.newKeyOf(pb.Suite_SUITE_BITCOIN, isProtected)
}

func (f *federation) newKeyOf(suite pb.Suite, isProtected bool) (recorded, usable time.Duration) {
	f.T.Helper()
	f.serial++
	id := fmt.Sprint("key", f.serial)
	create := &pb.Proposal_CreateKey{KeyId: id, Suite: suite, DoubleSignProtection: isProtected}
	b := f.open(&pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: create}})[0]

	must.Do(f.T, vote(f.context(), b.last, b.proposal))
	begin := time.Now()

	await := func(m *daemons.Member, state pb.Key_State) time.Duration {
		end := f.poll(fmt.Sprint(m.Name, " has the key in ", state), func(ctx context.Context) (bool, error) {
			key, err := m.API.GetKey(ctx, &pb.GetKeyRequest{Name: "keys/" + id})
			f.key = key
			return key.GetState() >= state, err
		})
		return end.Sub(begin)
	}
	recorded = await(b.last, pb.Key_STATE_PROVING)
	usable = await(b.last, pb.Key_STATE_USABLE)

	for _, m := range f.Members {
		await(m, pb.Key_STATE_USABLE)
	}
	f.rest()
	return recorded, usable
}

// sign returns the time from an application's request until it has the signature. The first t members take turns
// proposing.
func (f *federation) sign() time.Duration {
	f.T.Helper()
	f.serial++
	took, err := f.signAt(f.Members[f.serial%f.threshold], f.serial)
	must.Do(f.T, err)
	return took
}

// openPayouts opens payouts that each need one more approval.
func (f *federation) openPayouts(count int) []ballot {
	f.T.Helper()
	proposals := make([]*pb.Proposal, count)
	for i := range proposals {
		f.serial++
		id := fmt.Sprint("payout", f.serial)
		order := &pb.PayoutOrder{Payees: []*pb.Payee{{Address: daemons.Payee(id), AmountSat: daemons.PayeeAmount}}}
		create := &pb.Proposal_CreatePayout{PayoutId: id, Order: order}
		proposals[i] = &pb.Proposal{Change: &pb.Proposal_CreatePayout_{CreatePayout: create}}
	}
	return f.open(proposals...)
}

// pay returns the time from a payout's final approval until the approving member has the signed transaction.
func (f *federation) pay(b ballot) time.Duration {
	f.T.Helper()
	api := b.last.API
	name := "payouts/" + b.proposal.GetCreatePayout().PayoutId

	begin := time.Now()
	must.Do(f.T, vote(f.context(), b.last, b.proposal))
	end := f.poll(name+" is signed", func(ctx context.Context) (bool, error) {
		payout, err := api.GetPayout(ctx, &pb.GetPayoutRequest{Name: name})
		if err != nil || len(payout.Parts) == 0 {
			return false, err
		}
		payment, err := api.GetPayment(ctx, &pb.GetPaymentRequest{Name: payout.Parts[0].Payment})
		return payment.GetSigned(), err
	})
	f.rest()
	return end.Sub(begin)
}
