package members

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/funds/service"
	"github.com/frostfed/frostfed/internal/base/opaque"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/virtualnet"
	"github.com/frostfed/frostfed/server"
)

// A node is one operator's machine.
type node struct {
	name    string
	address netip.AddrPort
	local   *virtualnet.Internet // carries the API's connections, which network faults don't affect

	member   *frostfed.Member // nil while the machine is off
	operator *client.Client   // has no token, and therefore full access
	token    *token           // used by the operator's application; nil until the first start

	isCutOff      bool
	savedDatabase string // while the disk is failing, the file to put back; otherwise ""
	hasHadBadDisk bool
	backup        string // an old copy of the data directory, or ""

	// The member's goroutines use these too.
	isBitcoinDown  atomic.Bool
	failingSubmits atomic.Int32 // the number of broadcasts that a gateway will still fail
	hasRejected    atomic.Bool  // the Bitcoin node has really rejected a transaction
}

// A token is a client with ACCESS_LEVEL_APPROVE.
type token struct {
	name string
	*client.Client
}

var apiAddress = netip.MustParseAddrPort("127.0.0.1:1")

func newNode(i, port int) *node {
	ip := netip.AddrFrom4([4]byte{127, byte(i + 1), 0, 1})
	n := &node{
		name:    fmt.Sprint("member", i+1),
		address: netip.AddrPortFrom(ip, uint16(port)),
		local:   virtualnet.New(0),
	}
	n.operator = n.client("")
	return n
}

func (n *node) String() string { return n.name }

// client returns a client for the operator socket. It sends secret as a bearer token, unless it's empty.
func (n *node) client(secret string) *client.Client {
	transport := &http.Transport{DisableKeepAlives: true}
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return n.local.From(apiAddress.Addr()).DialContext(ctx, network, apiAddress.String())
	}

	const url = "http://frostfed"
	c := bearer{transport, secret}
	return &client.Client{
		MemberServiceClient: frostfedv1connect.NewMemberServiceClient(c, url),
		FundsServiceClient:  frostfedv1connect.NewFundsServiceClient(c, url),
		AdminServiceClient:  frostfedv1connect.NewAdminServiceClient(c, url),
	}
}

type bearer struct {
	transport *http.Transport
	secret    string
}

func (b bearer) Do(r *http.Request) (*http.Response, error) {
	if b.secret != "" {
		r.Header.Set("Authorization", "Bearer "+b.secret)
	}
	return b.transport.RoundTrip(r)
}

func (w *world) configure(n *node, cfg *frostfed.Config, socket net.Listener) {
	cfg.Listen = []string{fmt.Sprintf("/ip4/%v/tcp/%d", n.address.Addr(), n.address.Port())}
	cfg.Seeds = nil
	cfg.Validator = nil
	network := peering.Overrides{Transport: w.internet.Transport()}
	opaque.Set(cfg, member.Overrides{Network: network, APISocket: socket})
}

func (w *world) dir(n *node) string { return w.cluster.Config(n.name).Dir }

func database(dir string) string { return filepath.Join(dir, "state", store.File) }

func (w *world) start(n *node) {
	w.note("%v starts", n)
	w.internet.SetCutOff(n.address.Addr(), n.isCutOff)
	n.isBitcoinDown.Store(false)

	cfg := w.cluster.Config(n.name)
	w.configure(n, &cfg, must.Get(n.local.Listen(apiAddress)))
	n.member = must.Get(frostfed.Open(w.Context(), cfg))
	must.Get(server.Start(n.member, server.Config{Socket: true, Funds: service.New()}))
	if n.token == nil {
		w.createToken(n)
	}
}

func (w *world) createToken(n *node) {
	created, err := n.operator.CreateToken(w.limit(), &pb.CreateTokenRequest{
		Name:        fmt.Sprint("app", w.random.Uint32()),
		AccessLevel: pb.AccessLevel_ACCESS_LEVEL_APPROVE,
		Ttl:         durationpb.New(24 * time.Hour),
	})
	must.Do(w, err)
	n.token = &token{name: created.Token.Name, Client: n.client(created.Secret)}
}

func (w *world) stopAll() {
	for _, n := range w.running() {
		w.stop(n)
	}
}

func (w *world) stop(n *node) {
	err := n.member.Close()
	n.member = nil
	w.require(err == nil || n.savedDatabase != "", "%v failed to stop: %v", n, err)
}

// copyDir copies a data directory while every goroutine is blocked, so it lacks whatever the member hasn't written yet.
func (w *world) copyDir(n *node) string {
	synctest.Wait()
	dir := filepath.Join(w.TempDir(), "copy")
	must.Do(w, os.CopyFS(dir, os.DirFS(w.dir(n))))
	must.Do(w, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return os.Chmod(path, 0o700)
		}
		return os.Chmod(path, 0o600)
	}))
	return dir
}

// powerOff stops a member without a word to anyone, and replaces its data directory with a copy.
func (w *world) powerOff(n *node, copied string) {
	w.internet.SetCutOff(n.address.Addr(), true)
	n.isBitcoinDown.Store(true)
	w.stop(n)
	w.replaceDir(n, copied)
}

func (w *world) replaceDir(n *node, copied string) {
	must.Do(w, errors.Join(os.RemoveAll(w.dir(n)), os.Rename(copied, w.dir(n))))
}

// crash cuts the power. If the disk was failing, it works again afterward.
func (w *world) crash(n *node) {
	w.note("%v loses power", n)
	w.powerOff(n, w.copyDir(n))
	if n.savedDatabase != "" {
		must.Do(w, os.Rename(n.savedDatabase, database(w.dir(n))))
		n.savedDatabase = ""
	}
}

// failDisk moves the database away, which makes the next commit fail. That commit may or may not survive.
func (w *world) failDisk(n *node) {
	if n.savedDatabase != "" {
		return
	}
	n.hasHadBadDisk = true
	losesCommit := w.chance(2)
	w.note("%v's disk fails (loses the commit: %t)", n, losesCommit)

	before := database(w.copyDir(n))
	n.savedDatabase = filepath.Join(w.TempDir(), store.File)
	must.Do(w, os.Rename(database(w.dir(n)), n.savedDatabase))
	if losesCommit {
		n.savedDatabase = before
	}
}

// restore copies the fragile member's directory, or puts that copy back and rejoins with an invitation from inviter.
func (w *world) restore(inviter *node) {
	n := w.fragile
	if n.member == nil || n.savedDatabase != "" || n == inviter {
		return
	}
	if n.backup == "" {
		w.note("%v is backed up", n)
		n.backup = w.copyDir(n)
		return
	}

	status, err := inviter.member.Status(w.limit())
	if err != nil || status.Committee < w.committee {
		return
	}
	invitation, err := inviter.member.Invite(w.limit())
	if err != nil {
		return
	}

	losesDatabase := w.chance(3)
	w.note("%v is restored (without a database: %t), invited by %v", n, losesDatabase, inviter)
	if losesDatabase {
		must.Do(w, os.RemoveAll(filepath.Dir(database(n.backup))))
	}
	current := w.copyDir(n)
	w.powerOff(n, n.backup)
	n.backup = ""

	// The member may have reached a new committee before its inviter did. That leaves a mere power cut.
	cfg := w.cluster.Config(n.name)
	err = frostfed.Rejoin(cfg, invitation)
	if errors.Is(err, frostfed.ErrStaleInvitation) {
		known := must.Get(recovery.Parse(must.Get(os.ReadFile(cfg.RecoveryCopy))))
		w.require(known.Committee > status.Committee, "%v refused a current invitation: %v", n, err)
		w.note("%v isn't restored after all: %v", n, err)
		w.replaceDir(n, current)
		return
	}
	must.Do(w, err)
	n.token = nil
	w.noteRestore(n)
}

// stall briefly holds back traffic from a node, to it, or both.
func (w *world) stall(n *node) {
	d := pick(w, []time.Duration{time.Second, 5 * time.Second, 25 * time.Second})
	direction := pick(w, []string{"out", "in", "both"})
	w.note("%v stalls for %v (%s)", n, d, direction)

	for _, other := range w.nodes {
		if direction != "in" && !w.chance(6) {
			w.internet.Stall(n.address.Addr(), other.address.Addr(), time.Now().Add(d))
		}
		if direction != "out" && !w.chance(6) {
			w.internet.Stall(other.address.Addr(), n.address.Addr(), time.Now().Add(d))
		}
	}
}

func (w *world) toggleConnection(n *node) {
	n.isCutOff = !n.isCutOff
	w.note("%v is cut off: %t", n, n.isCutOff)
	w.internet.SetCutOff(n.address.Addr(), n.isCutOff)
}

// repair ends all of a node's faults.
func (w *world) repair(n *node) {
	if n.savedDatabase != "" {
		w.crash(n)
	}
	if n.member == nil {
		w.start(n)
	}
	if n.isCutOff {
		w.toggleConnection(n)
	}
	if n.isBitcoinDown.Load() {
		w.toggleBitcoinNode(n)
	}
	n.failingSubmits.Store(0)
}
