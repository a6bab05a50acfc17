package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/test/kit"
)

// book is the file in which the service keeps what it knows.
type book struct {
	Lists map[string]struct {
		Request, Txid string
		Height        uint32
	}
}

// TestPayouts has the service of examples/payouts pay lists, while it and the member are killed.
func TestPayouts(t *testing.T) {
	m := newMember(t, "")
	if err := kit.DependOn([]string{"../../examples/payouts/main.go"}); err != nil {
		t.Fatal(err)
	}
	program, log := filepath.Join(m.root, "payouts"), filepath.Join(m.root, "payouts.log")
	if out, err := exec.Command("go", "build", "-o", program, "github.com/frostfed/frostfed/examples/payouts").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	start := func() *kit.Process {
		return kit.Start(t, log, exec.Command(program, "-dir", m.dir, "-lists", filepath.Join(m.root, "lists")), nil)
	}
	read := func() (b book) {
		text, err := os.ReadFile(filepath.Join(m.root, "lists", "book.json"))
		if err == nil {
			err = json.Unmarshal(text, &b)
		}
		if err != nil {
			t.Error(err)
		}
		return b
	}
	paid := func(name string) func() error {
		return func() error {
			if p := read().Lists[name]; p.Txid == "" || p.Height == 0 {
				return fmt.Errorf("%s: %+v", name, p)
			}
			return nil
		}
	}

	m.list("lists/a.csv", "week 1")
	m.write("lists/book.json", "{}")
	service := start()
	m.mineUntil("the first list is paid", paid("a.csv"))

	// The second one is paid while the service is down, and the member is killed after that.
	m.list("lists/b.csv", "week 2")
	m.node.Mine(t, 1)
	kit.Eventually(t, "the service has added the second list", func(context.Context) error {
		if read().Lists["b.csv"].Request == "" {
			return errors.New("not yet")
		}
		return nil
	})
	service.Kill(t)
	if paid("b.csv")() == nil {
		t.Fatal("the second list is paid too early")
	}
	request := read().Lists["b.csv"].Request
	m.mineUntil("the second list is paid", func() error {
		var r struct{ State string }
		if err := json.Unmarshal([]byte(m.run("request", request, "--json")), &r); err != nil || r.State != "REQUEST_STATE_CONFIRMED" {
			return fmt.Errorf("%v: %s", err, r.State)
		}
		return nil
	})
	m.daemon.Kill(t)
	m.start()
	service = start()
	kit.Eventually(t, "the service learns that the second list was paid", func(context.Context) error { return paid("b.csv")() })
	if said, err := os.ReadFile(log); err != nil || bytes.Count(said, []byte("none was missed: false")) != 1 || !bytes.Contains(said, []byte("none was missed: true")) {
		t.Errorf("it did not go on from its cursor: %v\n%s", err, said)
	}

	// The member is killed under the running service.
	m.daemon.Kill(t)
	m.list("lists/c.csv", "week 3")
	m.start()
	m.mineUntil("the third list is paid", paid("c.csv"))
	if !service.Running() {
		t.Error("the service has ended")
	}

	// The member says the same.
	var all struct {
		Lists []struct {
			RequestID, Txid string
			Height          uint32
		}
	}
	if err := json.Unmarshal([]byte(m.run("payouts", "list", "--json")), &all); err != nil || len(all.Lists) != 3 {
		t.Fatalf("%v: %+v", err, all)
	}
	for name, p := range read().Lists {
		found := false
		for _, l := range all.Lists {
			found = found || l.RequestID == p.Request && l.Txid == p.Txid && l.Height == p.Height
		}
		if !found {
			t.Errorf("%s: the service says %+v, the member %+v", name, p, all.Lists)
		}
	}
}
