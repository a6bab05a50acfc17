package deploy

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

// TestCompose checks that the services, the setup step and the monitoring configuration in compose.yaml all list the
// same members, and that the mounted files exist.
func TestCompose(t *testing.T) {
	read := func(name string, into any) {
		t.Helper()
		text, err := os.ReadFile(name)
		if err == nil {
			err = yaml.Unmarshal(text, into)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	var compose struct {
		Services map[string]struct {
			Image       string
			Command     any
			Environment map[string]string
			Volumes     []string
		}
	}
	read("compose.yaml", &compose)
	var prometheus struct {
		Scrapes []struct {
			Static []struct{ Targets []string } `yaml:"static_configs"`
		} `yaml:"scrape_configs"`
	}
	read("compose/prometheus.yml", &prometheus)

	founders := strings.Fields(compose.Services["setup"].Command.(string))
	parent := founders[1]
	founders = founders[2:slices.IndexFunc(founders, func(s string) bool { return strings.HasPrefix(s, "--") })]

	var members, targets []string
	for name, s := range compose.Services {
		for _, v := range s.Volumes {
			if from, _, _ := strings.Cut(v, ":"); strings.HasPrefix(from, "./") {
				if _, err := os.Stat(from); err != nil {
					t.Errorf("looking for a volume of service %s: %v", name, err)
				}
			}
		}

		if s.Image != "frostfed" || name == "setup" {
			continue
		}
		members = append(members, name)
		targets = append(targets, name+":9471")
		dir := s.Environment["FROSTFED_DIR"]
		if dir != parent+"/"+name || s.Environment["FROSTFED_PASSPHRASE_FILE"] != dir+"/passphrase" {
			t.Errorf("%s: uses another member's directory: %v", name, s.Environment)
		}
	}

	slices.Sort(members)
	slices.Sort(targets)
	if !slices.Equal(members, founders) {
		t.Errorf("the member services are %v, want the founders %v", members, founders)
	}
	if got := prometheus.Scrapes[0].Static[0].Targets; !slices.Equal(targets, got) {
		t.Errorf("Prometheus scrapes %v, want %v", got, targets)
	}
}

// TestComposeRuns follows the compose.yaml instructions in docs/operations/service.md, so it needs a Docker engine.
// Five members generate a key and make a payout, and a restarted member still has both.
func TestComposeRuns(t *testing.T) {
	if out, err := exec.Command("docker", "compose", "ls").CombinedOutput(); err != nil {
		t.Skipf("there is no Docker engine with compose: %v: %.200s", err, out)
	}
	run := func(input string, args ...string) string {
		t.Helper()
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Stdin = strings.NewReader(input)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "SOURCE_DATE_EPOCH=1700000000")
		var log strings.Builder
		cmd.Stderr = &log
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("running %v: %v\n%s%s", args, err, out, log.String())
		}
		return strings.TrimSpace(string(out))
	}
	binary, image := t.TempDir()+"/frostfed", t.TempDir()+"/image.tar"
	run("", "go", "build", "-C", "..", "-o", binary, "./cmd/node")
	run("", "go", "run", "./image", binary, "../LICENSE", runtime.GOARCH, "test", image)
	run("", "docker", "load", "-i", image)

	compose := []string{"docker", "compose", "-p", "frostfed-test"}
	t.Cleanup(func() { run("", append(compose, "down", "-v")...) })
	run("", append(compose, "up", "-d", "miner", "alice", "bob", "carol", "dave", "erin")...)

	in := func(service, input string, args ...string) string {
		t.Helper()
		return run(input, slices.Concat(compose, []string{"exec", "-T", service}, args)...)
	}
	awaitHealth := func() {
		t.Helper()
		status := slices.Concat(compose, []string{"exec", "-T", "alice", "frostfed", "status"})
		deadline := time.Now().Add(2 * time.Minute)
		retry := time.Tick(time.Second)
		for {
			out, err := exec.Command(status[0], status[1:]...).CombinedOutput()
			if err == nil {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("alice is not healthy: %v\n%s", err, out)
			}
			<-retry
		}
	}
	awaitHealth()

	in("miner", "", "bitcoin-cli", "-chain=regtest", "-rpcconnect=bitcoin", "-datadir=/bitcoin",
		"generatetoaddress", "101", in("alice", "", "frostfed", "wallet", "address"))
	const list = "id,first\naddress,sats\nbcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080,250000\n"
	for _, member := range []string{"bob", "carol", "dave"} {
		in(member, list, "frostfed", "payout", "create", "-")
	}
	in("alice", list, "frostfed", "payout", "create", "-", "--wait=confirmed")

	run("", append(compose, "restart", "alice")...)
	awaitHealth()
	if got := in("alice", "", "frostfed", "payout", "show", "first"); !strings.Contains(got, "confirmed") {
		t.Errorf("the payout after a restart is %s, want it confirmed", got)
	}
	got := in("alice", "", "frostfed", "dashboard", "--print")
	if !strings.HasPrefix(got, "https://127.0.0.1:9473/#t=") {
		t.Errorf("dashboard URL = %s, want https://127.0.0.1:9473", got)
	}
}
