package commands

// Operators reach for the emergency controls when something else is already wrong. This file runs every control under
// every adversity. The control must either take effect, or say that it didn't and give advice that works.

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/server/access"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A control is something that Alice does or checks in an emergency.
type control struct {
	name    string
	line    string // the command line, or "" for /readyz
	answer  string // what she types if it asks
	success string // matches the output when it works

	// verify waits for the control's effect. It's nil for a check, which has none.
	verify func(*incident)

	// isImmediate is true if the effect must not depend on the disk, and yet survive a restart once it's reported.
	isImmediate bool
}

// rejected matches a proposal that has Alice's vote against it, or no longer needs it.
const rejected = "^(no +alice|state +refused)"

// controls run in this order.
var controls = []control{
	{name: "status", line: "status", success: "^health "},
	{name: "doctor", line: "doctor", success: "^ok +daemon"},
	{name: "preflight", line: "doctor --preflight", success: "^ok +database"},
	{name: "readyz", success: `^\[\]`},
	{name: "backup", line: "backup create --work-factor 10 $BACKUP", success: "^Backup saved",
		verify: func(in *incident) { in.run("backup check $BACKUP").want(in.t, cli.ExitOK, "share verified") }},
	{name: "revoke", line: "admin token revoke shop", success: "^In force", isImmediate: true,
		verify: func(in *incident) {
			in.wantTokenRefused()
			in.operator("bob").until(in.expand("proposal show $TOKENS_PROPOSAL"), rejected)
		}},
	{name: "pause", line: "admin pause --reason incident", success: "^In force", isImmediate: true,
		verify: func(in *incident) { in.wantPaused(true) }},
	{name: "reject", line: "proposal reject $PROPOSAL", success: "^(Pending|In force)",
		verify: func(in *incident) { in.operator("bob").until(in.expand("proposal show $PROPOSAL"), rejected) }},
	{name: "cancel", line: "payout cancel theft", success: "^(Pending|In force)",
		verify: func(in *incident) {
			for _, name := range []string{"bob", "carol"} { // one short of a quorum
				in.operator(name).run("payout cancel theft", cli.ExitOK)
			}
			in.operator("bob").until("payout show theft", `^state +canceled`)
		}},
	{name: "resume", line: "admin resume", answer: "y\n", success: "has been lifted",
		verify: func(in *incident) { in.wantPaused(false) }},
	{name: "stop", line: "admin stop", success: "^stopped$",
		verify: func(in *incident) {
			if in.dir.IsInUse() {
				in.t.Fatal("the member is still using its database")
			}
		}},
}

// A cell is what a control does under an adversity.
type cell struct {
	code    int
	pattern string // matches the output; "" for the control's usual success
	or      []cell // other acceptable results, if the adversity can strike at any moment

	meanwhile func(*incident) // checks what already holds after the command has failed; may be nil
	unrelated string          // why the adversity can't affect the control, which then isn't run
}

var works = cell{}

func says(code int, pattern string) cell { return cell{code: code, pattern: pattern} }

func unrelated(why string) cell { return cell{unrelated: why} }

func (c cell) but(meanwhile func(*incident)) cell {
	c.meanwhile = meanwhile
	return c
}

func oneOf(first cell, others ...cell) cell {
	first.or = append(first.or, others...)
	return first
}

// An adversity is one row of the table.
type adversity struct {
	name      string
	needsDisk bool // whether Alice needs a file system of her own
	isSudden  bool // whether it strikes a healthy daemon just before each control that has an effect

	// begin starts the adversity. The function that it returns does what the failed commands advise.
	begin func(*incident) (repair func())

	cells map[string]cell // by control
}

func adversities() []adversity {
	const (
		notPaused    = "error: NOT paused: .*\n.*hint: .*don't start it until this command succeeds"
		mayNotLast   = "hint: repeat this command until it succeeds, because .* a restart may undo it"
		diskHalt     = "no daemon is running .* halted: disk write failed"
		lostDatabase = "no daemon is running .*\n.*hint: .*put the database back"
		repeat       = "hint: .*repeat the same command"
	)
	unsent := says(cli.ExitUnknown, "approvals haven't been withdrawn yet").but((*incident).wantTokenRefused)
	oldBackup := says(cli.ExitOK, "(?s)Backup saved.*may be out of date")
	undatedBackup := says(cli.ExitOK, "(?s)Backup saved.*recording its date failed")
	unwritable := says(cli.ExitError, "^problem +directory: .*cannot write to")
	noSpace := says(cli.ExitError, `^problem +disk: 0 MiB free\n +-> free up disk space`)
	const blocking = "disk is keeping it from approving(?s:.*)free up disk space"
	blocked := says(cli.ExitError, blocking)
	blockedStatus := says(cli.ExitNotReady, blocking)
	halted := says(cli.ExitHalted, diskHalt)
	lost := says(cli.ExitConfig, lostDatabase)
	noListener := says(noResponse, "connection refused")
	onlyFiles := unrelated("it reads local files, and only asks the daemon for its status")

	// The daemon halts at its next write, which may be the control's own or one that came just before it.
	orHalted := func(c cell) cell {
		return oneOf(c, says(cli.ExitHalted, "hint: "), says(cli.ExitNotReady, "hint: ")).but((*incident).awaitHalt)
	}
	lastWrite := orHalted(says(cli.ExitUnknown, repeat))
	lastPause := oneOf(says(cli.ExitUnknown, mayNotLast), says(anyFailure, notPaused))

	flooded := map[string]cell{
		"status": works, "doctor": works, "preflight": works, "readyz": works, "backup": works,
		"revoke": works, "pause": works, "reject": works, "cancel": works, "resume": works, "stop": works,
	}
	withoutQuorum := map[string]cell{
		"status":    says(cli.ExitNotReady, "^health +halted"),
		"doctor":    says(cli.ExitError, "^problem +health"),
		"preflight": says(cli.ExitError, "^problem +quorum"),
		"readyz":    says(http.StatusServiceUnavailable, `"check":"log"`),
		"backup":    oldBackup,
		"revoke":    unsent,
		"pause":     works,
		"reject":    says(cli.ExitUnknown, repeat),
		"cancel":    says(cli.ExitUnknown, repeat),
		"resume":    works,
		"stop":      works,
	}

	return []adversity{
		{name: "nearly full disk", needsDisk: true, begin: leaveFree(200 << 20), cells: map[string]cell{
			"status": blockedStatus, "doctor": blocked, "preflight": works, "readyz": works, "backup": works,
			"revoke": works, "pause": works, "reject": works, "cancel": works, "resume": works, "stop": works,
		}},
		{name: "full disk", needsDisk: true, begin: leaveFree(0), cells: map[string]cell{
			"status": blockedStatus, "doctor": noSpace, "preflight": noSpace, "readyz": works,
			"backup": undatedBackup,
			"revoke": works, "pause": works, "reject": works, "cancel": works, "resume": works, "stop": works,
		}},
		{name: "full disk that halted the daemon", needsDisk: true, begin: haltOnFullDisk, cells: map[string]cell{
			"status": halted, "doctor": noSpace, "preflight": noSpace, "readyz": noListener, "backup": oldBackup,
			"revoke": halted.but(restartWithoutTokens),
			"pause":  works, "reject": halted, "cancel": halted, "resume": halted,
			"stop": says(cli.ExitNotReady, "already stopped"),
		}},
		{name: "no inodes", needsDisk: true, begin: useUpInodes, cells: map[string]cell{
			"status": works, // It still signs and votes, because the files that it needs exist.
			"doctor": says(cli.ExitError, "^problem +disk: only 0 inodes free"), "preflight": unwritable,
			"readyz": works, "backup": undatedBackup,
			"revoke": works, "pause": works, "reject": works, "cancel": works, "resume": works, "stop": works,
		}},
		{name: "read-only disk", needsDisk: true, begin: makeReadOnly, isSudden: true, cells: map[string]cell{
			"status":    says(cli.ExitHalted, "no daemon is running .*disk is read-only or failing"),
			"doctor":    says(cli.ExitError, "^problem +disk speed: .*read-only file system\n.*remount"),
			"preflight": unwritable,
			"readyz":    noListener,
			"backup":    undatedBackup,
			"revoke":    orHalted(says(cli.ExitUnknown, mayNotLast)),
			"pause":     lastPause.but((*incident).awaitHalt),
			"reject":    lastWrite,
			"cancel":    lastWrite,
			"resume":    lastWrite,
			"stop":      orHalted(oneOf(works, says(cli.ExitUnknown, repeat))),
		}},
		{name: "missing database", begin: moveDatabase, cells: map[string]cell{
			"status": lost, "doctor": says(cli.ExitError, "^problem +database"),
			"preflight": says(cli.ExitError, "^problem +directory: .*put .* back(?s:.*)^skipped +database"),
			"readyz":    noListener, "backup": oldBackup,
			"revoke": lost, "pause": says(cli.ExitConfig, notPaused), "reject": lost, "cancel": lost, "resume": lost,
			"stop": says(cli.ExitNotReady, "already stopped"),
		}},
		{name: "flood of proposals", begin: floodWithProposals, cells: flooded},
		{name: "flood of signing requests", begin: floodWithRequests, cells: flooded},
		{name: "slow API client", begin: stallCall, cells: map[string]cell{
			"status": works, "doctor": works, "preflight": onlyFiles, "backup": onlyFiles,
			"readyz": unrelated("it has its own listener, and answers from the last sample"),
			"revoke": works, "pause": works, "reject": works, "cancel": works, "resume": works, "stop": works,
		}},
		{name: "Bitcoin node down", begin: stopBitcoinNode, cells: map[string]cell{
			"status": says(cli.ExitNotReady, "your Bitcoin node is not ready"),
			"doctor": says(cli.ExitError, "^problem +bitcoin node"), "preflight": onlyFiles,
			"readyz": says(http.StatusServiceUnavailable, `"check":"chain"`), "backup": onlyFiles,
			"revoke": works, "pause": works, "reject": works, "cancel": works, "resume": works, "stop": works,
		}},
		{name: "cut off", begin: stopMembers("bob", "carol", "dave"), cells: withoutQuorum},
		{name: "federation halted", begin: stopMembers("carol", "dave"), cells: withoutQuorum},
		{name: "others already did it", begin: letOthersGoFirst, cells: map[string]cell{
			"status": says(cli.ExitOK, "too few members can sign"), // It isn't a local fault.
			"doctor": says(cli.ExitError, "too few members can sign"), "preflight": works, "readyz": works,
			"backup": unrelated("each member has its own backup"),
			"revoke": works, // Another operator of Alice's node has revoked it.
			"pause":  says(cli.ExitOK, "^In force.*Too few unpaused members remain"),
			"reject": says(cli.ExitOK, "^In force"), "cancel": says(cli.ExitOK, "^In force"), "resume": works,
			"stop": unrelated("other members that have stopped are in the rows above, as is stopping a second time"),
		}},
	}
}

// Results that aren't exit codes. /readyz also has its HTTP status, with cli.ExitOK in place of 200.
const (
	anyFailure = -1
	noResponse = -2
)

func TestEveryControlUnderEveryAdversity(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()

	// The rows spend most of their time waiting for the members' timers, so don't let -parallel limit them.
	var wg sync.WaitGroup
	for _, a := range adversities() {
		wg.Go(func() { t.Run(a.name, a.test) })
	}
	wg.Wait()
}

func (a adversity) test(t *testing.T) {
	if a.needsDisk && !isInMountNamespace() {
		rerunInMountNamespace(t)
		return
	}

	in := newIncident(t, a)
	for _, c := range controls {
		want, isListed := a.cells[c.name]
		if !isListed {
			t.Fatalf("the table doesn't say what %s does", c.name)
		}
		if want.unrelated == "" {
			in.try(c, want)
		}
	}
}

// restartWithoutTokens follows "If the disk is full" in docs/operations/emergencies.md for a daemon that has halted.
// Then it undoes those steps, so that the rest of the row starts from the usual state.
func restartWithoutTokens(in *incident) {
	tokens := must.Get(os.ReadFile(in.path(access.TokenFile)))
	in.run("admin token revoke shop").want(in.t, cli.ExitHalted, "NOT revoked.*\n.*admin pause.*delete tokens.json")
	in.run("admin pause").want(in.t, cli.ExitOK, "^In force")
	must.Do(in.t, os.Remove(in.path(access.TokenFile)))
	in.repair()

	in.wantTokenRefused()
	in.wantPaused(true)
	in.run("admin token revoke shop").want(in.t, cli.ExitError, "its approvals have been withdrawn")
	in.operator("bob").until(in.expand("proposal show $TOKENS_PROPOSAL"), rejected)

	in.run("admin resume --yes").want(in.t, cli.ExitOK)
	in.stopDaemon()
	must.Do(in.t, os.WriteFile(in.path(access.TokenFile), tokens, 0o600))
}

// try runs one cell of the table.
func (in *incident) try(c control, want cell) {
	in.t.Log(c.name)
	if in.adversity.isSudden && c.verify != nil {
		in.repair()
	}
	in.begin()
	if c.verify == nil {
		// The member takes a moment to notice a fault, and a busy machine can cause extra findings for a while.
		kit.Eventually(in.t, c.name+" gives the expected result", func(context.Context) error {
			return want.check(c, in.use(c))
		})
		return
	}

	got := in.use(c)
	must.Do(in.t, want.check(c, got))
	if want.meanwhile != nil {
		want.meanwhile(in)
	}
	if got.code != cli.ExitOK && c.name != "stop" {
		in.repair()
		in.use(c).want(in.t, cli.ExitOK, c.success)
	}

	if c.isImmediate && in.adversity.needsDisk {
		in.stopDaemon()
		in.repair()
	}
	c.verify(in)
}

func (want cell) check(c control, got outcome) error {
	pattern := cmp.Or(want.pattern, c.success)
	hasCode := got.code == want.code || (want.code == anyFailure && got.code != cli.ExitOK)
	if hasCode && regexp.MustCompile("(?m)"+pattern).MatchString(got.stdout+got.stderr) {
		return nil
	}
	if slices.ContainsFunc(want.or, func(other cell) bool { return other.check(c, got) == nil }) {
		return nil
	}
	return fmt.Errorf("%s gave %d, want %d and %q:\n%s%s", c.name, got.code, want.code, pattern, got.stdout, got.stderr)
}

// use runs a control as Alice.
func (in *incident) use(c control) outcome {
	if c.line == "" {
		return in.getReadyz()
	}
	if in.lacksQuorum && (c.name == "reject" || c.name == "cancel") {
		return in.alice().timesOut(in.expand(c.line), "")
	}
	return executeWithEnv(in.t, in.vars, c.answer, expandLine(c.line, in.vars)...)
}

func (in *incident) getReadyz() outcome {
	request := must.Get(http.NewRequestWithContext(in.t.Context(), "GET", "http://"+in.metrics+"/readyz", nil))
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return outcome{code: noResponse, stderr: err.Error()}
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		return outcome{code: noResponse, stderr: err.Error()}
	}
	if response.StatusCode == http.StatusOK {
		return outcome{code: cli.ExitOK, stdout: string(body)}
	}
	return outcome{code: response.StatusCode, stdout: string(body)}
}
