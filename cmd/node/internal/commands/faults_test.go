package commands

// A command whose change took effect must never report a definite failure, or a script would make the change again.
// These tests run every command that changes something, and break each step after the change in turn.

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// apiChanges has a command line for each way to change something through the API. Each must succeed against a
// [fakeMember].
var apiChanges = []string{
	"admin force-voting --yes",
	"admin pause",
	"admin reload",
	"admin resume --yes",
	"admin resume --after $ID --yes",
	"admin stop",
	"admin token create shop --access read",
	"admin token revoke shop",
	"bond close $ADDRESS --yes --wait",
	"dashboard --print",
	"key create orders --wait",
	"key create orders --no-vote",
	"key retire orders --yes --wait",
	"key rotate --wait",
	"member admit $CARD --yes --wait",
	"member admit $CARD --yes --wait --spare",
	"member leave --yes --wait",
	"member remove dave --yes",
	"payout bump rent --fee-rate 9 --wait",
	"payout bump --payment 12 --fee-rate 9 --wait",
	"payout cancel rent --wait",
	"payout cancel --payment 12 --wait",
	"payout create --id rent --to $ADDRESS --amount 1btc",
	"payout create --id rent --to $ADDRESS --amount 1btc --wait",
	"pool close --yes --wait",
	"pool correct 100 --remove --yes",
	"pool correct 100 --withdraw",
	"proposal approve 7 --yes",
	"proposal approve $ID --yes",
	"proposal reject 7",
	"proposal reject $ID",
	"proposal withdraw 7",
	"sign bitcoind --key orders --state-dir $STATE signtx $PSBT",
	"sign cancel $ID",
	"sign message hello --key orders --no-wait",
	"sign message hello --key orders --out $OUT",
	"sign psbt $PSBT_FILE --key orders --partial --out $OUT",
	"wallet abandon 12 --yes --wait",
	"wallet address",
	"wallet import $ID:0 --index 1 --wait",
	"wallet watch --gap-limit 5000 --wait",
}

// localChanges has a command line for each way to change something without the API. They run in this order.
var localChanges = []string{
	"init --dir $NEWCOMER --name erin --network regtest --listen 127.0.0.1:9470 --lan --work-factor 10",
	"admin card --dir $NEWCOMER --refund-address $ADDRESS",
	"join --dir $NEWCOMER $INVITATION",
	"create --dir $FOUNDER --name test --yes --cards $CARD --passphrase-file $FOUNDER_PHRASE",
	"backup create --dir $MEMBER --work-factor 10 $BACKUP",
	"backup restore --dir $RESTORED --work-factor 10 $BACKUP",
	"join --dir $RESTORED --restored --yes $INVITATION",
	"admin pause --dir $MEMBER",
	"bond exit --dir $MEMBER --to $ADDRESS --fee-rate 2 --chain-url $CHAIN --send",
	"admin passphrase --dir $MEMBER --work-factor 10 --new-passphrase-file $NEW_PASSPHRASE",
	"localnet $LOCALNET alice bob --chain-url $CHAIN",
	"rescue sign $LOST/plans --yes --backup $LOST/bob --recovery $LOST/recovery.json " +
		"--passphrase-file $LOST/passphrase",
}

// withoutOutcome lists the commands that have no change to report.
var withoutOutcome = []string{
	// These only read.
	"admin charter", "admin config", "admin events", "admin token list", "backup check", "doctor", "key list",
	"key show", "member history", "member invite", "member list", "payout list", "payout show", "pool address",
	"pool miner", "pool rewards", "pool status", "proposal list", "proposal show", "rescue bond descriptors",
	"rescue descriptors", "sign bitcoind displayaddress", "sign bitcoind enumerate", "sign bitcoind getdescriptors",
	"sign list", "sign show", "status", "verify balance", "verify evidence", "verify federation", "verify signature",
	"version", "wallet balance", "wallet descriptor", "wallet history", "wallet limits", "wallet utxos",

	// These only write their result to files.
	"bond status", "member evidence", "rescue bond exit", "rescue bond plan", "rescue finish", "rescue plan",

	// These are daemons and demos.
	"demo byzantine", "demo local", "demo member", "demo multihop", "demo network", "demo pool", "demo scale",
	"pool track-shares", "pool watchtower", "relay", "run",
}

func TestEveryCommandIsTestedWithFaults(t *testing.T) {
	root := rootCmd(new(cli.App))
	listed := make(map[string]bool)
	for _, line := range slices.Concat(apiChanges, localChanges, withoutOutcome) {
		c, _, err := root.Find(strings.Fields(line))
		if err != nil || c.HasSubCommands() {
			t.Fatalf("%q is not a command: %v", line, err)
		}
		listed[c.CommandPath()] = true
	}

	for _, c := range allCommands(root) {
		if !c.HasSubCommands() && !listed[c.CommandPath()] {
			t.Errorf("add '%s' to apiChanges, localChanges or withoutOutcome", c.CommandPath())
		}
	}
}

func TestFaultAfterAChangeIsNeverADefiniteFailure(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	inputs := newCommandInputs(t)

	for _, line := range apiChanges {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			healthy := inputs.run(t, line, faultPlan{})
			if healthy.code != cli.ExitOK || len(healthy.calls) == 0 {
				t.Fatalf("without a fault: %v, want success after a change", healthy)
			}

			for i, method := range healthy.calls {
				faults := lostResponses
				if i > 0 {
					faults = slices.Concat(lostResponses, refusals)
				}
				for _, fault := range faults {
					got := inputs.run(t, line, faultPlan{call: i + 1, fault: fault})
					if got.code != cli.ExitOK && got.code != cli.ExitUnknown {
						t.Errorf("%s in call %d (%s): %v, want success or an unknown outcome",
							fault.name, i+1, method, got)
					}
				}
			}

			for i := range healthy.stdoutWrites {
				if got := inputs.run(t, line, faultPlan{stdoutWrite: i + 1}); got.code != cli.ExitUnknown {
					t.Errorf("write %d to stdout failed: %v, want an unknown outcome", i+1, got)
				}
			}
			for i := range healthy.stderrWrites {
				got := inputs.run(t, line, faultPlan{stderrWrite: i + 1})
				if len(got.calls) > 0 && got.code != cli.ExitOK && got.code != cli.ExitUnknown {
					t.Errorf("write %d to stderr failed: %v, want success or an unknown outcome", i+1, got)
				}
			}
			if strings.Contains(line, "$OUT") {
				if got := inputs.run(t, line, faultPlan{call: 1, fault: lostDirectory}); got.code != cli.ExitUnknown {
					t.Errorf("the output file couldn't be written: %v, want an unknown outcome", got)
				}
			}
		})
	}
}

func TestRefusedChangeIsADefiniteFailure(t *testing.T) {
	t.Parallel()
	inputs := newCommandInputs(t)
	plan := faultPlan{call: 1, fault: memberError(pb.ErrorInfo_REASON_INVALID_ARGUMENT)}

	for _, line := range apiChanges {
		if strings.HasPrefix(line, "sign bitcoind") {
			continue // Bitcoin Core may have submitted the same transaction in an earlier call.
		}
		if got := inputs.run(t, line, plan); got.code != cli.ExitError {
			t.Errorf("%s: %v, want exit code %d", line, got, cli.ExitError)
		}
	}
}

func TestProposalThatEndedWithoutEffectIsADefiniteFailure(t *testing.T) {
	want := map[pb.Proposal_State]int{
		pb.Proposal_STATE_UNSPECIFIED: cli.ExitUnknown,
		pb.Proposal_STATE_UNKNOWN:     cli.ExitUnknown,
		9999:                          cli.ExitUnknown, // from a later release
		pb.Proposal_STATE_FAILED:      cli.ExitError,
		pb.Proposal_STATE_REFUSED:     cli.ExitRefused,
		pb.Proposal_STATE_WITHDRAWN:   cli.ExitRefused,
		pb.Proposal_STATE_ORPHANED:    cli.ExitRefused,
		pb.Proposal_STATE_LAPSED:      cli.ExitRefused,
	}
	for state, code := range want {
		p := &pb.Proposal{Name: "proposals/7", State: state}
		member := responses{"GetStatus": &pb.Status{Network: "regtest"}, "Approve": p, "GetProposal": p}
		for _, line := range []string{"key create a", "payout create --id a --amount 1btc --to " + rescueAddress} {
			if o := member.execute(t, "", line+" --wait"); o.code != code {
				t.Errorf("%s with %v: exit code %d, want %d\n%s", line, state, o.code, code, o.stderr)
			}
		}
	}
}

func TestLocalChangeWithBrokenOutputIsAnUnknownOutcome(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	vars := newLocalInputs(t)
	env := func(name string) string { return vars[name] }

	for _, line := range localChanges {
		closed := must.Get(os.Open(os.DevNull))
		must.Do(t, closed.Close())
		var stderr bytes.Buffer

		code := runInProcess(t.Context(), expandLine(line, vars), env, strings.NewReader(""), closed, &stderr)

		if code != cli.ExitUnknown || !strings.Contains(stderr.String(), os.ErrClosed.Error()) {
			t.Errorf("%s: exit code %d, want an unknown outcome because of stdout\n%s", line, code, &stderr)
		}
	}
}

// newLocalInputs returns the variables for localChanges. They also serve as the environment.
func newLocalInputs(t *testing.T) map[string]string {
	terms := funds.DefaultBondTerms(1_000_000)
	terms.Delay = 40
	terms.DepositDelay = 40
	terms.Renewal = 30
	c := newCluster(t, 2, frostfedtest.WithBonds(terms))
	all := terminalsOf(t, c)
	invitation := all[1].until("member invite", ".").stdout
	all[0].run("bond status", cli.ExitOK, "^member1 +locked")
	c.Stop("member1")
	c.Stop("member2")
	must.Do(t, os.WriteFile(config.Path(all[0].dir), []byte("network = \"regtest\"\n"), 0o600))
	must.Get(c.Regtest().Mine(int(terms.Delay), []byte{0x51})) // OP_TRUE

	lost, _ := newLostFederation(t)
	lost.run("", "plan @plans --scan @scan.json --signers alice,bob --fee-rate 10 --to "+rescueAddress).
		want(t, cli.ExitOK)
	lost.start("sign @plans --backup @alice", "waiting for bob")

	passphrase := writeInput(t, string(c.Config("member1").Passphrase))
	dir := t.TempDir()
	return map[string]string{
		"FROSTFED_PASSPHRASE_FILE": passphrase,

		"ADDRESS":        rescueAddress,
		"BACKUP":         filepath.Join(dir, "backup"),
		"CARD":           newNode(t, "frank", 9471).cardFile(),
		"CHAIN":          chaintest.Serve(t, c.Regtest()),
		"FOUNDER":        newNode(t, "grace", 9472).dir,
		"FOUNDER_PHRASE": writeInput(t, "a long enough passphrase"),
		"INVITATION":     writeInput(t, invitation),
		"LOCALNET":       filepath.Join(dir, "localnet"),
		"LOST":           lost.dir,
		"MEMBER":         all[0].dir,
		"NEWCOMER":       filepath.Join(dir, "newcomer"),
		"NEW_PASSPHRASE": writeInput(t, "another long passphrase"),
		"RESTORED":       filepath.Join(dir, "restored"),
	}
}

// newNode initializes a signing-only node that isn't in a federation.
func newNode(t *testing.T, name string, port int) terminal {
	node := terminal{t, filepath.Join(t.TempDir(), name)}
	node.run(fmt.Sprintf("init --name %s --listen 127.0.0.1:%d --lan --work-factor 10 --passphrase-file %s",
		name, port, node.file("a long enough passphrase")), cli.ExitOK)
	return node
}

func (term terminal) cardFile() string {
	return writeInput(term.t, term.run("admin card", cli.ExitOK).stdout)
}

// writeInput writes a file and returns its path.
func writeInput(t *testing.T, content string) string {
	file := filepath.Join(t.TempDir(), "input")
	must.Do(t, os.WriteFile(file, []byte(content), 0o600))
	return file
}

// expandLine splits a command line into arguments, and replaces the variables in each.
func expandLine(line string, vars map[string]string) []string {
	args := strings.Fields(line)
	for i, arg := range args {
		args[i] = os.Expand(arg, func(name string) string { return vars[name] })
	}
	return args
}

// A callFault replaces the member's response to one call.
type callFault struct {
	name     string
	needsTLS bool
	respond  func(m *fakeMember, w http.ResponseWriter, req *http.Request)
}

// lostResponses are the faults that don't tell the caller whether its call took effect.
var lostResponses = []callFault{
	{name: "a dropped connection", respond: func(*fakeMember, http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}},
	{name: "a truncated response", respond: func(_ *fakeMember, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/proto")
		w.Header().Set("Content-Length", "100")
	}},
	{name: "a corrupt TLS record", needsTLS: true, respond: sendCorruptRecord},
	{name: "an interrupt", respond: func(m *fakeMember, _ http.ResponseWriter, req *http.Request) {
		m.interrupt()
		<-req.Context().Done()
	}},
	{name: "a daemon that exits", respond: func(m *fakeMember, w http.ResponseWriter, req *http.Request) {
		_ = m.server.Listener.Close()
		m.respond(w, req)
		time.AfterFunc(100*time.Millisecond, m.interrupt) // for commands that wait for it to come back
	}},
	rawResponse("an undecodable response", http.StatusOK, "application/proto", "\xff"),
	rawResponse("a proxy's refusal", http.StatusForbidden, "application/json", `{"code": "permission_denied"}`),
	memberError(pb.ErrorInfo_REASON_OUTCOME_UNKNOWN),
	memberError(pb.ErrorInfo_REASON_INTERNAL),
}

// refusals say that one call had no effect, which doesn't undo an earlier call. There's one for each exit code.
var refusals = []callFault{
	memberError(pb.ErrorInfo_REASON_NOT_FOUND),
	memberError(pb.ErrorInfo_REASON_TIMEOUT),
	memberError(pb.ErrorInfo_REASON_ALREADY_REFUSED),
	memberError(pb.ErrorInfo_REASON_HALTED),
	memberError(pb.ErrorInfo_REASON_INVALID_CONFIG),
}

// lostDirectory removes the directory of $OUT during a call that succeeds.
var lostDirectory = callFault{respond: func(m *fakeMember, w http.ResponseWriter, req *http.Request) {
	_ = os.Remove(m.outDir) // the command would succeed, which fails the test
	m.respond(w, req)
}}

// sendCorruptRecord flips one bit in the version of the response's TLS record.
func sendCorruptRecord(_ *fakeMember, w http.ResponseWriter, _ *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if tlsConn, ok := conn.(*tls.Conn); ok && err == nil {
		_, _ = tlsConn.NetConn().Write([]byte{23, 3, 3 ^ 4, 0, 1, 0}) // the command reports a broken connection
		_ = conn.Close()
	}
}

func rawResponse(name string, status int, contentType, body string) callFault {
	return callFault{name: name, respond: func(_ *fakeMember, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}}
}

func memberError(reason pb.ErrorInfo_Reason) callFault {
	return callFault{name: reason.String(), respond: func(_ *fakeMember, w http.ResponseWriter, req *http.Request) {
		writeMemberError(w, req, reason)
	}}
}

func writeMemberError(w http.ResponseWriter, req *http.Request, reason pb.ErrorInfo_Reason) {
	status := connect.NewError(connect.CodeFailedPrecondition, errors.New("injected error"))
	status.AddDetail(must.Get(connect.NewErrorDetail(&pb.ErrorInfo{Reason: reason})))
	_ = connect.NewErrorWriter().Write(w, req, status) // the command reports a broken connection
}

// A faultPlan selects the step that fails in one run of a command. Steps are numbered from 1, and 0 selects none.
type faultPlan struct {
	call  int // the first change is call 1
	fault callFault

	stdoutWrite, stderrWrite int
}

// A faultyRun describes one run of a command.
type faultyRun struct {
	code   int
	stderr string
	calls  []string // the methods called, starting with the first change

	stdoutWrites, stderrWrites int
}

func (r faultyRun) String() string {
	return fmt.Sprintf("exit code %d after %v with %q", r.code, r.calls, r.stderr)
}

// commandInputs holds the variables for apiChanges, and the member's responses before and after the change.
type commandInputs struct {
	vars          map[string]string
	before, after responses
}

func newCommandInputs(t *testing.T) commandInputs {
	outputs := []*wire.TxOut{wire.NewTxOut(900, []byte{0x51})} // OP_TRUE
	packet := must.Get(psbt.New([]*wire.OutPoint{{Hash: [32]byte{1}}}, outputs, 2, 0, []uint32{0}))
	packet.Inputs[0].WitnessUtxo = wire.NewTxOut(1000, []byte{0x51})
	psbtText := must.Get(packet.B64Encode())
	node := newNode(t, "frank", 9471)
	id := strings.Repeat("ab", 32)

	_, public := btcec.PrivKeyFromBytes([]byte{1})
	key := must.Get(bitcoin.NewKey(bitcoin.Regtest, bitcoin.PublicKey(public.SerializeCompressed()), [32]byte{}))
	proposal := &pb.Proposal{
		Name:   "proposals/7",
		State:  pb.Proposal_STATE_OPEN,
		Change: &pb.Proposal_ClosePool_{ClosePool: new(pb.Proposal_ClosePool)},
	}
	request := &pb.SigningRequest{
		Name:    "signingRequests/" + id,
		State:   pb.SigningRequest_STATE_OPEN,
		Preview: new(pb.Preview),
	}
	attempts := []*pb.Payment_Attempt{{Txid: id, FeeSat: 100, Weight: 400}}
	parts := []*pb.Payout_Part{{State: pb.Payout_STATE_PAYING, Payment: "payments/12"}}
	before := responses{
		"CreateProposal":    proposal,
		"GetKey":            &pb.Key{State: pb.Key_STATE_USABLE, OutputDescriptor: key.Descriptor()},
		"GetPayment":        &pb.Payment{Attempts: attempts},
		"GetPayout":         &pb.Payout{State: pb.Payout_STATE_PAYING, Parts: parts},
		"GetProposal":       proposal,
		"GetSigningRequest": request,
		"GetStatus":         &pb.Status{Network: "regtest"},
		"GetWalletStatus":   &pb.WalletStatus{AddressQuota: new(pb.AddressQuota)},
		"Leave":             &pb.LeaveResponse{Departure: new(pb.Departure)},
		"ListMembers":       &pb.ListMembersResponse{Members: []*pb.Member{{DisplayName: "dave"}}},
		"ListRewards": &pb.ListRewardsResponse{
			Rewards: []*pb.Reward{{Height: 100, State: pb.Reward_STATE_UNDECIDED}},
		},
	}

	mayStop := &pb.Departure{MayStop: true}
	after := maps.Clone(before)
	maps.Copy(after, responses{
		"Approve":              proposal,
		"CreateSigningRequest": request,
		"CreateToken":          &pb.CreateTokenResponse{Token: new(pb.Token)},
		"GetBondStatus":        &pb.BondStatus{Closed: true},
		"GetMember":            &pb.Member{Role: pb.Role_ROLE_MEMBER},
		"GetPayment":           &pb.Payment{State: pb.Payment_STATE_CONFIRMED, Attempts: attempts},
		"GetPayout":            &pb.Payout{State: pb.Payout_STATE_CONFIRMED},
		"GetProposal":          &pb.Proposal{Name: proposal.Name, State: pb.Proposal_STATE_APPROVED},
		"GetStatus":            &pb.Status{Departure: mayStop, Committee: &pb.Committee{Number: 2}},
		"RejectProposal":       proposal,
		"WaitSigningRequest":   &pb.SigningRequest{Name: request.Name, State: pb.SigningRequest_STATE_SIGNED},
	})

	vars := map[string]string{
		"ADDRESS":   rescueAddress,
		"CARD":      node.cardFile(),
		"ID":        id,
		"PSBT":      psbtText,
		"PSBT_FILE": writeInput(t, psbtText),
		"STATE":     t.TempDir(),
	}
	return commandInputs{vars: vars, before: before, after: after}
}

// run runs a command line against a new fake member.
func (in commandInputs) run(t *testing.T, line string, plan faultPlan) faultyRun {
	dir := must.Get(os.MkdirTemp("", "faults")) // t.TempDir is too long for a socket path
	defer os.RemoveAll(dir)
	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	defer interrupt()

	m := &fakeMember{inputs: in, plan: plan, interrupt: interrupt, outDir: filepath.Join(dir, "out")}
	must.Do(t, os.Mkdir(m.outDir, 0o700))
	flags := m.start(t, dir)

	vars := maps.Clone(in.vars)
	vars["OUT"] = filepath.Join(m.outDir, "result")
	stdout := &faultyWriter{failing: plan.stdoutWrite}
	stderr := &faultyWriter{failing: plan.stderrWrite}
	code := runInProcess(ctx, append(expandLine(line, vars), flags...), noEnv, strings.NewReader(""), stdout, stderr)
	m.server.Close()

	m.mu.Lock()
	defer m.mu.Unlock()
	return faultyRun{
		code:         code,
		stderr:       stderr.text.String(),
		calls:        m.calls,
		stdoutWrites: stdout.writes,
		stderrWrites: stderr.writes,
	}
}

// A faultyWriter fails one of its writes, counting from 1.
type faultyWriter struct {
	failing, writes int
	text            bytes.Buffer
}

func (w *faultyWriter) Write(p []byte) (int, error) {
	w.writes++
	if w.writes == w.failing {
		return 0, errors.New("disk full")
	}
	return w.text.Write(p)
}

// A fakeMember serves the API for one run of a command. Every change takes effect as soon as it arrives.
type fakeMember struct {
	inputs    commandInputs
	plan      faultPlan
	interrupt func() // cancels the command
	outDir    string
	server    *httptest.Server

	mu    sync.Mutex
	calls []string // the methods called, starting with the first change
}

// start returns the flags that select the member. It prefers a Unix socket to a port, which another test could take
// over once the member has exited.
func (m *fakeMember) start(t *testing.T, dir string) []string {
	if m.plan.fault.needsTLS {
		m.server = httptest.NewUnstartedServer(m)
		m.server.StartTLS()
		cert := filepath.Join(dir, "api.crt")
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: m.server.Certificate().Raw})
		must.Do(t, os.WriteFile(cert, text, 0o600))
		return []string{"--api", m.server.URL, "--api-cert", cert}
	}

	socket := filepath.Join(dir, "api.sock")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	must.Do(t, err)
	m.server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: m, ReadHeaderTimeout: time.Minute}}
	m.server.Start()
	return []string{"--api", socket}
}

func (m *fakeMember) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return // the command was interrupted
	}
	method := path.Base(req.URL.Path)

	m.mu.Lock()
	if len(m.calls) > 0 || isChange(method, body) {
		m.calls = append(m.calls, method)
	}
	isFaulty := m.plan.call > 0 && len(m.calls) == m.plan.call
	m.mu.Unlock()

	if isFaulty {
		m.plan.fault.respond(m, w, req)
	} else {
		m.respond(w, req)
	}
}

// respond answers a call as a healthy member would.
func (m *fakeMember) respond(w http.ResponseWriter, req *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.inputs.before
	if len(m.calls) > 0 {
		r = m.inputs.after
	}

	method := path.Base(req.URL.Path)
	if method == "Stop" {
		_ = m.server.Listener.Close() // a fault may have closed it already
	}
	w.Header().Set("Content-Type", "application/proto")
	_, _ = w.Write(must.Get(proto.Marshal(r[method]))) // the command reports a broken connection
}

// isChange reports whether a call has side effects, according to the API's definition.
func isChange(name string, body []byte) bool {
	methods := allMethods()
	method := methods[slices.IndexFunc(methods, func(m protoreflect.MethodDescriptor) bool {
		return string(m.Name()) == name
	})]
	options, _ := method.Options().(*descriptorpb.MethodOptions)
	if options.GetIdempotencyLevel() == descriptorpb.MethodOptions_NO_SIDE_EFFECTS {
		return false
	}

	preview := method.Input().Fields().ByName("preview_only")
	request := dynamicpb.NewMessage(method.Input())
	return preview == nil || proto.Unmarshal(body, request) != nil || !request.Get(preview).Bool()
}
