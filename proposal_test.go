package frostfed_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
)

var errEmpty = errors.New("empty")

// A diary is a module that appends each decided request and each statement to a text. It panics on the statement "!",
// and emits a statement that is a proof of cheating. It is also its own reactor, which refuses the request "no".
type diary struct {
	text   []byte
	wanted []byte // a statement that the reactor makes until the text ends with it
}

type written string

func blankDiary() module.Module { return new(diary) }

func (*diary) Name() string                           { return "diary" }
func (*diary) EndEntry(module.Env)                    {}
func (d *diary) Snapshot() []byte                     { return slices.Clone(d.text) }
func (d *diary) Restore(snapshot []byte) error        { d.text = slices.Clone(snapshot); return nil }
func (*diary) Check(module.View, module.Motion) error { return nil }

func (d *diary) Decide(env module.Env, p module.Motion) error { return d.Apply(env, "", p.Body) }

func (d *diary) Apply(env module.Env, _ module.MemberID, statement []byte) error {
	switch string(statement) {
	case "":
		return errEmpty
	case "!":
		panic("a bug")
	}
	if proof, err := evidence.Parse(statement); err == nil {
		env.Emit(proof)
	}
	d.text = append(d.text, statement...)
	env.Emit(written(d.text))
	return nil
}

func (d *diary) Desired(module.Local) (statements, findings [][]byte) {
	if d.wanted != nil && !bytes.HasSuffix(d.text, d.wanted) {
		statements = append(statements, d.wanted)
	}
	return statements, nil
}

func (*diary) Review(_ module.Local, p module.Motion) error {
	if string(p.Body) == "no" {
		return errors.New("not that")
	}
	return nil
}

func TestApplicationsModuleIsReplicated(t *testing.T) {
	t.Parallel()
	diaries := make(map[string]*diary)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		diaries[name] = new(diary)
		cfg.Modules = []module.Instance{{Module: diaries[name], Reactor: diaries[name], Blank: blankDiary}}
	}))
	ctx, m := patient(t), c.Member("member1")
	events := c.Member("member2").Events(ctx)

	must(t, "Propose", m.Propose(ctx, "diary", []byte("a")))
	must(t, "the same Propose again", m.Propose(ctx, "diary", []byte("a")))
	must(t, "Submit", m.Submit(ctx, "diary", []byte("b")))
	wantError(t, "Propose that the reactors refuse", m.Propose(ctx, "diary", []byte("no")), frostfed.ErrRefused)
	wantError(t, "Propose that the module refuses", m.Propose(ctx, "diary", nil), errEmpty)
	wantError(t, "Submit that the module refuses", m.Submit(ctx, "diary", nil), errEmpty)
	must(t, "Update", m.Update(ctx, func() { diaries["member1"].wanted = []byte("c") }))

	var got []written
	for event := range events {
		if text, ok := event.Value.(written); ok {
			if got = append(got, text); text == "aabc" {
				break
			}
		}
	}
	if want := []written{"a", "aa", "aab", "aabc"}; !slices.Equal(got, want) {
		t.Errorf("events at the other member = %q, want %q", got, want)
	}

	// The statement is made only after the first look, so ViewUntil must look again.
	submit := sync.OnceFunc(func() { go func() { _ = m.Submit(ctx, "diary", []byte("d")) }() })
	must(t, "ViewUntil", c.Member("member2").ViewUntil(ctx, func() bool {
		submit()
		return string(diaries["member2"].text) == "aabcd"
	}))

	c.Stop("member2")
	without := c.Config("member2")
	without.Modules = nil
	_, err := frostfed.Open(ctx, without)
	wantError(t, "Open without the module", err, frostfed.ErrModules)
	var text string
	must(t, "View", c.Start("member2").View(ctx, func() { text = string(diaries["member2"].text) }))
	if text != "aabcd" {
		t.Errorf("the diary after a restart = %q, want aabcd", text)
	}

	wantUnknown(t, "Submit that makes the module panic", m.Submit(ctx, "diary", []byte("!")), frostfed.ErrHalted)
	<-m.Done()
	wantError(t, "Err", m.Err(), frostfed.ErrHalted)
	if !strings.Contains(m.Err().Error(), `module "diary"`) {
		t.Errorf("Err = %v, want the module's name", m.Err())
	}
}

// A unicodeDiary loses invalid UTF-8, as package json does.
type unicodeDiary struct{ diary }

func (d *unicodeDiary) Restore(snapshot []byte) error {
	return d.diary.Restore(bytes.ToValidUTF8(snapshot, nil))
}

func TestClusterFailsItsTestAtTheFirstBadSnapshot(t *testing.T) {
	t.Parallel()
	err := frostfedtest.Run(t.Context(), 2, func(c *frostfedtest.Cluster) error {
		return c.Member("member1").Submit(patient(t), "diary", []byte("Jos\xe9"))
	}, frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) {
		d, blank := new(unicodeDiary), func() module.Module { return new(unicodeDiary) }
		cfg.Modules = []module.Instance{{Module: d, Reactor: d, Blank: blank}}
	}))
	if err == nil || !strings.Contains(err.Error(), `module "diary" after entry`) {
		t.Errorf("Run = %v, want an error that names the module", err)
	}
}

// TestModuleIsAddedToARunningFederation follows the steps of the guide.
func TestModuleIsAddedToARunningFederation(t *testing.T) {
	t.Parallel()
	var isDeployed bool
	diaries := make(map[string]*diary)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		if isDeployed {
			diaries[name] = new(diary)
			cfg.Modules = []module.Instance{{Module: diaries[name], Reactor: diaries[name], Blank: blankDiary}}
		}
	}))
	isDeployed = true
	for _, name := range c.Names() {
		c.Stop(name)
		c.Start(name)
	}
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		add := &pb.Proposal_UpgradeModule_{UpgradeModule: &pb.Proposal_UpgradeModule{Module: "diary", Version: 1}}
		for {
			_, err := m.Client().Approve(ctx, &pb.ApproveRequest{Proposal: &pb.Proposal{Change: add}, Wait: true})
			if connect.CodeOf(err) != connect.CodeFailedPrecondition || !repeat.Pause(ctx, 20*time.Millisecond) {
				return err
			}
		}
	})
	ctx := patient(t)
	must(t, "Submit", c.Member("member1").Submit(ctx, "diary", []byte("a")))
	isWritten := func() bool { return string(diaries["member2"].text) == "a" }
	must(t, "ViewUntil", c.Member("member2").ViewUntil(ctx, isWritten))
}

func TestProofOfCheatingIsSavedOnceInTheDataFolder(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) {
		d := new(diary)
		cfg.Modules = []module.Instance{{Module: d, Reactor: d, Blank: blankDiary}}
	}))
	proof, err := os.ReadFile("testdata/evidence.pem")
	must(t, "read the proof", err)
	for range 2 {
		must(t, "Submit", c.Member("member1").Submit(patient(t), "diary", proof))
	}
	c.Stop("member1") // waits for the files

	files, err := filepath.Glob(filepath.Join(c.Config("member1").Dir, "evidence", "*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files of evidence = %q, %v; want one", files, err)
	}
	if saved, err := os.ReadFile(files[0]); !bytes.Equal(saved, proof) {
		t.Errorf("saved proof = %q, %v; want %q", saved, err, proof)
	}
}
