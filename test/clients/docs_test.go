package clients

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/test/kit"
)

const page = "../../docs/run/integrating.md"

// section returns what stands below a heading of the page.
func section(t *testing.T, heading string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(text), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	rest, _, _ = strings.Cut(rest, "\n## ")
	return rest
}

var (
	fence  = regexp.MustCompile("(?s)\n```(\\w+)\n(.*?)```")
	named  = regexp.MustCompile("`([a-z]+\\.[a-z]+)`[^`]*$")
	socket = regexp.MustCompile("`(channel = [^`]*)`")
)

// typist does what a section says: it saves programs, and runs the commands of consoles.
type typist struct {
	*member
	folder string
	env    []string
	names  *strings.Replacer // of the docs, as they are here
	paid   int               // lists
}

// follow runs all commands of a section. Commands that install packages may fail, where there is no network: then the
// test is skipped.
func (p *typist) follow(text string) {
	p.Helper()
	for _, block := range fence.FindAllStringSubmatchIndex(text, -1) {
		before, language, body := text[:block[0]], text[block[2]:block[3]], text[block[4]:block[5]]
		if language != "console" {
			name := named.FindStringSubmatch(before)
			if name == nil {
				p.Fatalf("the docs do not say how this program is called:\n%s", body)
			}
			if err := os.WriteFile(filepath.Join(p.folder, name[1]), []byte(p.names.Replace(body)), 0o600); err != nil {
				p.Fatal(err)
			}
			continue
		}
		for _, line := range strings.Split(body, "\n") {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				p.command(command)
			}
		}
	}
}

func (p *typist) command(line string) {
	p.Helper()
	cmd := exec.CommandContext(p.Context(), "bash", "-c", line)
	cmd.Dir, cmd.Env = p.folder, p.env
	if strings.Contains(line, "pay.") {
		p.pay(cmd)
	} else if out, err := cmd.CombinedOutput(); err != nil && strings.Contains(line, " install ") {
		p.Skipf("%s: %v\n%s", line, err, out)
	} else if err != nil {
		p.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// pay runs a program that ends when a block holds the payment of the list.
func (p *typist) pay(cmd *exec.Cmd) {
	p.Helper()
	p.paid++
	p.list("work/week48.csv", fmt.Sprintf("week 48 part %d", p.paid))
	program := kit.Start(p.T, filepath.Join(p.folder, fmt.Sprintf("pay.%d.log", p.paid)), cmd, nil)
	p.mineUntil("the program says that the list is paid, and ends", func() error {
		if program.Running() {
			return errors.New("it goes on")
		}
		return nil
	})
	said, err := os.ReadFile(program.Log)
	if code := cmd.ProcessState.ExitCode(); err != nil || code != 0 || !strings.Contains(string(said), "paid by ") {
		p.Fatalf("exit code %d, %v: %s", code, err, said)
	}
}

// newTypist has a folder with the files that the docs name, and calls the member over TLS.
func newTypist(t *testing.T, program string) *typist {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(err)
	}
	_, port, _ := strings.Cut(kit.FreeAddress(t), ":")
	m := newMember(t, "0.0.0.0:"+port) // on a loopback address it would have no TLS
	p := &typist{member: m, folder: filepath.Join(m.root, "work"), env: m.env,
		names: strings.NewReplacer("192.0.2.1:9472", "127.0.0.1:"+port, "/var/lib/frostfed", m.dir)}
	for name, from := range map[string]string{"frostfed.proto": "../../api/v1/frostfed.proto", "api.crt": filepath.Join(m.dir, "api.crt")} {
		text, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		m.write("work/"+name, string(text))
	}
	return p
}

// TestPython does what the docs say, and then the same over the socket.
func TestPython(t *testing.T) {
	p := newTypist(t, "python3")
	venv := filepath.Join(p.root, "venv")
	if out, err := exec.Command("python3", "-m", "venv", venv).CombinedOutput(); err != nil {
		t.Skipf("python3 -m venv: %v\n%s", err, out)
	}
	p.env = append(p.env, "PATH="+filepath.Join(venv, "bin")+":"+p.root+":"+os.Getenv("PATH"))
	text := section(t, "In Python")
	p.follow(text)

	over := socket.FindStringSubmatch(text)
	file := filepath.Join(p.folder, "pay.py")
	program, err := os.ReadFile(file)
	if err != nil || over == nil {
		t.Fatalf("the docs do not say how to use the socket, or %v", err)
	}
	changed := regexp.MustCompile(`(?m)^channel = .*$`).ReplaceAllLiteral(program, []byte(p.names.Replace(over[1])))
	if err := errors.Join(os.WriteFile(file, changed, 0o600), os.Remove(filepath.Join(p.folder, "service.token"))); err != nil {
		t.Fatal(err)
	}
	p.write("work/service.token", "none")
	p.command("python3 pay.py")
}

// TestTypeScript does what the docs say.
func TestTypeScript(t *testing.T) {
	p := newTypist(t, "npm")
	p.command("(umask 077; frostfed token new service --read --pay > service.token)")
	p.follow(section(t, "In TypeScript"))
}
