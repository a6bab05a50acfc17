package e2e

import (
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/frostfed/frostfed/api/v1"
	fed "github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/kit"
	"github.com/frostfed/frostfed/test/wiretap"
)

// TestM4KillMinus9 kills the subject at chosen moments of a key generation and of
// payouts that need its signature. Each ends when the subject is back, every payout
// is made once, and no pair of nonces signs twice.
func TestM4KillMinus9(t *testing.T) {
	o := newObserved(t)
	o.connected("key", "chain", "tip")
	dead := o.killWhen(fromSubject, protocols.Echo, 0)
	o.subject.run(t.Context(), "key", "new", label)
	o.awaitKill("key generation", dead)
	o.subject.start()
	o.key()
	o.rest(o.observers[2]) // from now on the subject is needed

	moments := []struct {
		what     string
		way      way
		protocol protocols.Protocol
		kind     byte
	}{
		{"it hears that another member consents", toSubject, protocols.Treasury, 0},
		{"it is sent a vote", toSubject, protocols.Log, 0},
		{"it votes", fromSubject, protocols.Log, 0},
		// The coordinator is drawn from the request.
		{"it hands out nonces, or gets some", eitherWay, protocols.Sign, wiretap.Ready}, // which die with it
		{"it is asked to sign, or asks", eitherWay, protocols.Sign, wiretap.Sign},
		{"it answers with partial signatures, or is answered", eitherWay, protocols.Sign, wiretap.PSig},
		{"it is told the signatures, or tells them", eitherWay, protocols.Sign, wiretap.Done},
	}
	week := 0
	for _, m := range moments {
		week++
		file, _ := o.listOf(week)
		o.subject.ok(&v1.AddPayoutListResponse{}, "payouts", "add", file)
		t.Logf("to be killed as %s", m.what)
		dead := o.killWhen(m.way, m.protocol, m.kind)
		id := o.payAfterSubject(week)
		o.awaitKill(m.what, dead)
		o.subject.start()
		o.settle(id)
	}

	for range *kills {
		week++
		o.killSomewhere(week)
	}

	var weeks []int
	for w := 1; w <= week; w++ {
		weeks = append(weeks, w)
	}
	o.paidOnce(weeks...)
}

var kills = flag.Int("kills", 2, "how often TestM4KillMinus9 kills at a random frame")

// killSomewhere has the subject add a week's list after the others, kills it at a random frame, if
// so many come, and has its operator repeat what was not answered.
func (o *observed) killSomewhere(week int) {
	o.Helper()
	o.connected()
	id := o.payAfterSubject(week)
	file, _ := o.listOf(week)
	frames := rand.IntN(60)
	o.Logf("to be killed at frame %d of its own payout", frames)
	dead := o.killAfter(eitherWay, "", 0, frames)
	answered := o.subject.run(o.Context(), "payouts", "add", file).code == exitOK
	kit.Eventually(o.T, "the payout is signed, or the subject dead", func(context.Context) error {
		select {
		case <-dead:
			return nil
		default:
		}
		if r := view(o, o.observers[0], func(core *fed.Core) (v fed.RequestView) { v, _ = core.Request(id); return v }); r.Tx == nil {
			return errors.New("it is not signed")
		}
		return nil
	})
	o.setHook(nil)
	select {
	case <-dead:
		o.subject.process = nil
		o.subject.start()
		if !answered {
			o.connected() // before that it takes no command
			o.subject.ok(&v1.AddPayoutListResponse{}, "payouts", "add", file)
		}
	default:
	}
	o.settle(id)
}

// awaitKill waits for the moment that was armed.
func (o *observed) awaitKill(what string, dead <-chan struct{}) {
	o.Helper()
	select {
	case <-dead:
		o.subject.process = nil
	case <-time.After(kit.Patience):
		o.Fatalf("it never comes to this: %s", what)
	}
}

// TestM5OlderDataFolder puts back a copy of the subject's folder from before two payouts. The
// subject gets the state from the others, and signs the next payout that needs it.
func TestM5OlderDataFolder(t *testing.T) {
	o := newObserved(t)
	o.connected("key", "chain", "tip")
	o.subject.ok(&v1.Key{}, "key", "new", label)
	o.key()
	o.settle(o.pay(1))

	if code := o.subject.process.Terminate(t); code != exitOK {
		t.Fatalf("exit code %d", code)
	}
	older := filepath.Join(o.dir, "older")
	copyFolder(t, o.subject.dir, older)
	o.subject.start()
	o.connected()
	o.settle(o.pay(2))
	forgotten := o.pay(3)
	o.signed(forgotten)

	o.subject.kill()
	state := filepath.Join(o.subject.dir, "state")
	if err := errors.Join(os.RemoveAll(state), os.Rename(filepath.Join(older, "state"), state)); err != nil {
		t.Fatal(err)
	}
	o.subject.start("--restored")
	o.connected()
	o.settle(forgotten)
	next := o.pay(4) // it votes from the next entry on
	o.settle(next)
	o.rest(o.observers[2]) // now the others cannot decide or sign without it
	o.settle(o.pay(5))
	status := view(o, o.observers[0], (*fed.Core).Status)
	o.subject.await("its log is that of the others", func(s *v1.GetStatusResponse) bool {
		return s.Log.Position == int64(status.Log.Position) && s.Log.State == hex.EncodeToString(status.Log.State[:])
	})
	o.paidOnce(1, 2, 3, 4, 5)
}

// TestM6ClonedDataFolder runs two processes on two copies of one folder. A process
// that is started again, however often and fast, is no clone; nor is one that takes
// over from another that is frozen. When that wakes up, both stop.
func TestM6ClonedDataFolder(t *testing.T) {
	o := newObserved(t)
	o.connected("key", "chain", "tip")
	o.subject.ok(&v1.Key{}, "key", "new", label)
	o.key()
	for range 8 {
		o.subject.kill()
		o.subject.start()
		o.subject.await("it answers", func(*v1.GetStatusResponse) bool { return true })
	}
	o.connected()
	o.notCloned()

	// The subject freezes while a payout is under way that waits for a third consent.
	id := o.payPending(1)
	frozen := o.subject
	if err := frozen.process.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	clone := &member{t: t, name: "clone", dir: filepath.Join(o.dir, "clone"), phrase: frozen.phrase, listen: kit.FreeAddress(t)}
	copyFolder(t, frozen.dir, clone.dir)
	host, port, _ := strings.Cut(clone.listen, ":")
	clone.start("--listen", "/ip4/"+host+"/tcp/"+port)
	o.subject = clone
	o.connected()
	o.notCloned()
	_, list := o.listOf(1)
	o.addList(o.observers[1], list) // the third consent, if the clone's counts
	o.signedAt(id, o.observers[:2]...)
	o.addList(o.observers[2], list)
	o.settle(id)
	o.notCloned()

	second := o.payPending(2) // another payout is under way as the frozen one wakes up
	if err := frozen.process.Cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*member{frozen, clone} {
		said := m.halts()
		for _, want := range []string{"another running process uses this member's identity", `"hint":"find the copy`} {
			if !strings.Contains(said, want) {
				t.Errorf("%s does not say %q:\n%s", m.name, want, said)
			}
		}
	}
	// The folder that ran last is kept, and the federation goes on.
	clone.start("--listen", "/ip4/"+host+"/tcp/"+port)
	o.connected()
	o.payAfterSubject(2)
	o.settle(second)
	o.paidOnce(1, 2)
}

// payPending begins a payout that waits for a third consent: only the first observer and the
// subject have added the list.
func (o *observed) payPending(week int) string {
	o.Helper()
	file, list := o.listOf(week)
	o.subject.ok(&v1.AddPayoutListResponse{}, "payouts", "add", file)
	id := o.addList(o.observers[0], list)
	o.subject.awaitRequest(id, "two consent", func(r *v1.Request) bool { return len(r.Verdicts) == 2 })
	return id
}

// notCloned makes sure that nobody takes the subject for two.
func (o *observed) notCloned() {
	o.Helper()
	for _, x := range o.observers {
		for _, p := range x.Host.Peers() {
			if p.Cloned {
				o.Errorf("%s takes %s for two processes", x.member.name, p.ID)
			}
		}
	}
	if !o.subject.process.Running() {
		o.Fatalf("it has ended:\n%s", kit.Tail(o.subject.process.Log, 15))
	}
}

// TestM19FullDisk takes the disk away from a daemon: it answers nothing that is not
// durable, ends with the exit code that keeps it stopped, and has kept every key
// that it said it has.
func TestM19FullDisk(t *testing.T) {
	dir := folder(t)
	node := kit.NewBitcoin(t, filepath.Join(dir, "bitcoin")) // it never runs
	m := &member{t: t, name: "anna", dir: filepath.Join(dir, "anna"), phrase: filepath.Join(dir, "anna.pass"), listen: kit.FreeAddress(t)}
	card := m.init(node)
	file := filepath.Join(dir, "federation.toml")
	m.ok(&struct{}{}, "charter", "new", "--name", "alone", "-o", file, card)
	m.ok(&struct{}{}, "charter", "adopt", file)
	m.start()
	m.await("it answers", func(*v1.GetStatusResponse) bool { return true })
	m.process.Terminate(t)
	info, err := os.Stat(filepath.Join(m.dir, "state", "state.db"))
	if err != nil {
		t.Fatal(err)
	}
	// No file may grow beyond what the database has already.
	m.startAs(append([]string{"/bin/sh", "-c",
		fmt.Sprintf(`ulimit -f %d && exec "$@"`, info.Size()/512), "sh"}, m.command()...)...)
	m.await("it answers", func(*v1.GetStatusResponse) bool { return true })
	var made []string
	for i := range 128 {
		name := fmt.Sprintf("key%d", i)
		if err := m.try(t.Context(), &v1.NewKeyResponse{}, "key", "new", name); err != nil {
			break
		}
		made = append(made, name)
	}
	said := m.halts()
	if !strings.Contains(said, "a write to the disk failed") || !strings.Contains(said, `"hint":"check the disk`) {
		t.Errorf("it says:\n%s", said)
	}
	m.start()
	m.await("it answers", func(*v1.GetStatusResponse) bool { return true })
	var keys v1.ListKeysResponse
	m.ok(&keys, "key", "list")
	for _, name := range made {
		if !slices.ContainsFunc(keys.Keys, func(k *v1.Key) bool { return k.Label == name }) {
			t.Errorf("%s was acknowledged and is lost", name)
		}
	}
	t.Logf("%d keys were made before the disk was full", len(made))
	m.process.Terminate(t)
}
